#include "tools/sim/swarm/oracle/failures.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <spdlog/spdlog.h>

#include <algorithm>

namespace chordfs::swarm {

namespace {
/// A replay may be interrupted by a further outage.
constexpr Duration kOneReplayMax = 15s;
}  // namespace

const Incident* Failures::end_of_session() const {
  return mount_.options().has_long_session ? nullptr : incidents_.silence(mount_.id());
}

bool Failures::excuse_after_recovery(Ino ino) {
  if (model_.was_recovered()) incidents_.excuse(clause::kRecovered, mount_.id(), ino, ring_.world().now());
  return model_.was_recovered();
}

// ---- Errors ----

void Failures::check_error(const FailedCall& call, const Error& error) {
  const auto text = fmt::format("mount {}: {} of moment {} fails after {} ms: {}", mount_.id(), call.what, call.begun,
                                (ring_.world().now() - incidents_.time_of(call.begun)) / 1ms, error.text());
  spdlog::debug("{}", text);
  if (!excuse_after_recovery(call.inodes.empty() ? 0 : call.inodes.front()) && !is_allowed(call, error))
    ring_.violation("W4: " + text);
  const bool is_timeout = error.code == Errc::unavailable || error.code == Errc::timed_out;
  if (is_timeout && call.read_to > 0 &&
      ring_.world().now() - incidents_.time_of(call.begun) >= mount_.options().timeout)
    failed_reads_.emplace(ring_.world().now(), call);
}

bool Failures::repeats_failed_read(const FailedCall& call) {
  constexpr Duration kOnASlowClock = 250ms;
  for (auto one = failed_reads_.lower_bound(ring_.world().now() - kOnASlowClock); one != failed_reads_.end(); ++one) {
    const auto& [at, failed] = *one;
    if (failed.inodes != call.inodes || call.read_to == 0 || call.read_from < failed.read_from ||
        call.read_from >= failed.read_to)
      continue;
    incidents_.excuse(clause::kRepeatedRead, mount_.id(), call.inodes.front(), at);
    return true;
  }
  return false;
}

bool Failures::is_allowed(const FailedCall& call, const Error& error) {
  const auto ino = call.inodes.empty() ? 0 : call.inodes.front();
  const auto first = std::min(call.begun, call.reports_since);
  const auto begun = incidents_.time_of(call.begun), since = incidents_.time_of(first);
  // A new worker knows only that the call has failed in the last one.
  const bool is_inherited = mount_.options().has_keeper && error.code == Errc::io_error;
  if (is_inherited && (is_allowed(call, {Errc::unavailable, {}}) || is_allowed(call, {Errc::disk_full, {}}) ||
                       is_allowed(call, {Errc::session_closed, {}})))
    return true;
  if (call.is_killed && error.code == Errc::unavailable) {
    incidents_.excuse(clause::kKilled, mount_.id(), ino, begun);
    return true;
  }
  if (inodes_[0].lost > call.begun ||
      std::ranges::any_of(call.inodes, [&](Ino one) { return inodes_[one].lost > first; })) {
    incidents_.excuse(clause::kLossReported, mount_.id(), ino, since);
    return true;
  }
  const auto timeout = mount_.options().timeout;
  const bool has_waited = ring_.world().now() - begun >= timeout;
  // A call may wait for the recall of another mount. A soft mount also reports the timeouts of its write-back.
  const auto* outage = incidents_.outage(kAnyMount, timeout == 0s ? since : begun);
  switch (error.code) {
    case Errc::unavailable:
    case Errc::timed_out:
      return has_waited ? excuse(outage, clause::kTimeout, ino) : repeats_failed_read(call);
    case Errc::disk_full:
      return excuse(incidents_.find(Cause::no_space, kAnyMount, since), clause::kNoSpace, ino);
    case Errc::session_closed:
      return excuse(end_of_session(), clause::kSessionEnds, ino);
    case Errc::bad_handle:
    case Errc::not_found:
      return std::ranges::any_of(call.inodes, [this](Ino one) { return one != 0 && may_be_purged(one); });
    case Errc::io_error:
    case Errc::corrupt:
      return outage != nullptr &&
             (excuse(incidents_.find(Cause::disk_error, kAnyMount), clause::kDiskError, ino) ||
              (error.code == Errc::io_error && has_waited && timeout > 0s && excuse(outage, clause::kTimeout, ino)));
    default:
      return false;
  }
}

/// The file is open on this mount.
bool Failures::may_be_purged(Ino ino) {
  const auto& inode = model_.inode(ino);
  if (inode.creation && inode.creation->durable == kNever &&
      excuse(incidents_.find(Cause::power_cut, kAnyMount), clause::kPowerCut, ino))
    return true;
  if (inode.removers.empty()) return false;
  return excuse(end_of_session(), clause::kSessionEnds, ino) ||
         (inode.removers != std::set{mount_.id()} && excuse(incidents_.silence(mount_.id()), clause::kUnlinked, ino));
}

// ---- Losses ----

void Failures::check_loss(const Loss& loss) {
  const auto& [inodes, cause, why] = loss;
  const auto text = fmt::format("mount {} loses changes of {:x}: {}", mount_.id(), fmt::join(inodes, ", "), why.text());
  spdlog::debug("{}", text);
  if (!excuse_after_recovery(*inodes.begin()) && !is_allowed(loss)) ring_.violation("W16: " + text);
  model_.changes().reported_lost(mount_.id(), inodes);
  const auto now = inodes_[0].lost = inodes_[0].unreported = model_.now();
  for (const auto ino : inodes) {
    inodes_[ino].lost = now;
    // A file may lose its locks without any data.
    if (cause != LossCause::lock_revoked && cause != LossCause::locks_expired) inodes_[ino].unreported = now;
  }
}

bool Failures::is_allowed(const Loss& loss) {
  const auto& [inodes, cause, why] = loss;
  const auto mount = mount_.id();
  const auto ino = *inodes.begin();
  const auto now = ring_.world().now();
  const auto was_just_lost = [&](Ino one) {
    return inodes_[one].lost != 0 && now < incidents_.time_of(inodes_[one].lost) + kOneReplayMax;
  };
  if (const auto first = std::ranges::find_if(inodes, was_just_lost); first != inodes.end()) {
    incidents_.excuse(clause::kDependent, mount, *first, incidents_.time_of(inodes_[*first].lost));
    return true;
  }
  if (const auto page = pages_.find(ino);
      page != pages_.end() && (why.code == Errc::over_quota || is_allowed(page->second, why))) {
    incidents_.excuse(clause::kPageRefused, mount, ino, incidents_.time_of(page->second.begun));
    return true;
  }

  const auto* outage = incidents_.outage(mount, now);
  const auto* silence = incidents_.silence(mount);
  const bool is_raced = std::ranges::any_of(inodes, [this](Ino one) { return !model_.knows(one); });
  // A replay reports every refusal as a conflict.
  if (cause == LossCause::conflict && why.context.ends_with("the block was deleted") &&
      excuse(incidents_.find(Cause::blocks_dropped, kAnyMount, now), clause::kConflict, ino))
    return true;
  if (cause == LossCause::conflict)
    // A real conflict may come out late, because its commit waits for a recall or for the timeout of an attempt.
    return (model_.changes().have_conflict(mount, inodes) &&
            excuse(incidents_.outage(mount, now - kOneReplayMax), clause::kConflict, ino)) ||
           (is_raced && excuse(outage, clause::kConflict, ino)) ||
           (!supports(ring_.options().level, feature::kChangeCounters) && excuse(outage, clause::kOldConflict, ino)) ||
           excuse(end_of_session(), clause::kSessionEnds, ino);
  if (cause == LossCause::lock_revoked)
    return model_.locks().was_asked_by_others(mount, ino) && excuse(silence, clause::kLockRevoked, ino);
  return excuse(end_of_session(), clause::kSessionEnds, ino) ||
         (cause == LossCause::rollback &&
          excuse(incidents_.find(Cause::power_cut, kAnyMount), clause::kPowerCut, ino)) ||
         excuse(incidents_.find(Cause::no_space, kAnyMount, now), clause::kClosedWithoutSpace, ino) ||
         excuse(incidents_.find(Cause::blocks_dropped, kAnyMount, now), clause::kConflict, ino) ||
         (mount_.options().timeout == 0s && excuse(incidents_.outage(kAnyMount, now), clause::kSoftClose, ino)) ||
         (mount_.is_unmounting() && excuse(silence, clause::kUnmount, ino)) ||
         (removed_meanwhile(why.code) && may_be_purged(ino));
}

void Failures::check_sync(Ino ino, Moment begun, Errc code) {
  auto& state = inodes_[ino];
  if (code != Errc::ok) {
    state.unreported = kNever;
    return;
  }
  if (state.unreported < begun)
    ring_.violation(fmt::format("W16: mount {}: the fsync of {:x} at moment {} hides the loss of moment {}",
                                mount_.id(), ino, begun, state.unreported));
  state.synced = std::max(state.synced, begun);
  model_.changes().synced(mount_.id(), ino, begun);
}

}  // namespace chordfs::swarm
