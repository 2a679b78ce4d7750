#include "fuse/fs/data/quotas.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/wire/limits.h"
#include "proto/wire/map_pages.h"
#include "proto/wire/posix/preallocation.h"

namespace chordfs::fs {

namespace {
/// How often an account looks whether other mounts need room. That takes a message only after a recall, or without a
/// lease.
constexpr Duration kAccountLookEvery = 300ms;
constexpr Duration kAccountIdleFor = 10s;
/// After a demand a mount takes only what each call needs, until all mounts have looked and the waiter has asked again.
/// Otherwise busy mounts would take their grants back at once, and a large request would starve.
constexpr Duration kYieldFor = 2 * kAccountLookEvery;
/// Longer than names stay in the journal of another mount that has just removed files.
constexpr Duration kAskRoomAgainAfter = 100ms;
/// For so long after a refusal, a mount does not have the changes of other mounts settled before it refuses again.
constexpr Duration kRefusalKnownFor = 1s;

Error quota_used_up(Ino dir) {
  return {Errc::over_quota, fmt::format("the quota of directory {:x} is exceeded", dir)};
}

std::uint64_t filled_bytes(const Replacement& change) {
  std::uint64_t bytes = 0;
  for (const auto& range : change.filled) bytes += range.length();
  return bytes;
}

/// Inline data has no holes, so the zeros before such a write count too. A file with preallocated ranges gets
/// extents instead (fits_record).
bool pays_for_gap(const InodeState& file, const Replacement& change) {
  return change.kind != Replacement::Kind::other && change.range.to <= kInlineBytesMax &&
         file.contents.layout() != Layout::in_blocks && file.attr.preallocated().empty() && change.range.length() > 0;
}
}  // namespace

struct Quotas::Account {
  Ino dir = 0;
  std::uint64_t tenure = 0;  ///< The grant is from this MountSession::tenure(). 0: nothing was granted yet.
  wire::Amount limit;
  wire::Amount left;                    ///< Granted and not used.
  wire::Amount granted;                 ///< `left` after the last grant.
  wire::Amount unsettled;               ///< Used, and perhaps not in the directory's sum.
  wire::Amount in_calls;                ///< Of that, by calls that have not ended.
  std::map<Ino, std::int64_t> written;  ///< These files may have so many bytes of it unsent.
  std::uint64_t demands = 0;
  /// While the lease with this stamp holds and Quotas::recalls_ has this value, nobody has made a demand.
  std::uint64_t stamp = 0, recalls = 0;
  bool used_since_grant = false;
  Time used{};
  Time refused_until{};
  Time short_until{};  ///< The arc has just had no room for an upper bound.
  Time yields_until{};
  int waiting = 0;
  Semaphore turn{1};
  Signal half_used;
  Memo memo;

  bool is_half_used() const { return !fits(granted - left, left, limit); }
};

Quotas::Charge::Charge(Accounts accounts, wire::Amount amount, Ino file)
    : accounts_(std::move(accounts)), amount_(std::move(amount)), file_(file) {
  for (const auto& account : accounts_) {
    account->left = account->left - amount_;
    account->unsettled = account->unsettled + amount_;
    account->in_calls = account->in_calls + amount_;
    account->used_since_grant = true;
    if (account->is_half_used()) account->half_used.notify_all();
  }
}

Quotas::Charge::~Charge() {
  for (const auto& account : accounts_) {
    account->in_calls = account->in_calls - amount_;
    if (file_ != 0) account->written[file_] += amount_.bytes();
  }
}

// ---- What is charged ----

std::uint64_t added_at_most(const InodeState& file, const Replacement& change) {
  const auto& attr = file.attr;
  std::uint64_t within = 0, beyond = 0;
  for (auto [from, to] : change.filled) {
    // Dirty writes have paid for the gap before them.
    if (pays_for_gap(file, change)) from = std::min(from, std::max(attr.allocated(), file.writing.unsent().end()));
    within += not_preallocated(attr, from, std::min(to, attr.size()));
    beyond += not_preallocated(attr, std::max(from, attr.size()), to);
  }
  // Within the file's size only holes add something. Their sum is unknown while truncated extents still count.
  const auto used_without_holes = attr.size() + preallocated_within(attr, attr.size(), kFileBytesMax);
  if (used_bytes(attr) <= used_without_holes) within = std::min(within, used_without_holes - used_bytes(attr));
  return within + beyond;
}

awaitable<Result<Quotas::MapHoles>> Quotas::read_holes(Ino ino, RangeSet::Range range) {
  MapHoles holes;
  holes.ranges.add(range);
  MapPages pages(ino, {range.from, range.to});
  do {
    CO_TRY(const auto page, co_await core_.metadata.ask(ino, pages.next()));
    pages.advance(page);
    holes.attr = page.inode().attr();
    core_.attrs.update(holes.attr);
    if (page.has_inline()) {
      holes.inline_bytes = page.inode().inline_data().size();
      holes.ranges.remove({0, *holes.inline_bytes});
    }
    for (const auto& extent : page.extents()) holes.ranges.remove({extent.offset(), extent.offset() + extent.length()});
  } while (pages.has_next());
  for (const auto& reserved : holes.attr.preallocated()) holes.ranges.remove({reserved.from(), reserved.to()});
  co_return holes;
}

awaitable<Result<std::uint64_t>> Quotas::added_by(std::shared_ptr<InodeState> file, Replacement change) {
  CO_TRY_VOID(co_await writes_.commit(file));
  CO_TRY(const auto holes, co_await read_holes(file->ino, change.range));
  const auto [begin, end] = change.range;
  auto before = not_preallocated(holes.attr, begin, end);
  for (const auto& [from, to] : holes.ranges.all()) before -= to - from;
  std::uint64_t after = 0;
  if (holes.inline_bytes && pays_for_gap(*file, change))
    after = not_preallocated(holes.attr, *holes.inline_bytes, begin);
  for (const auto& [from, to] : change.filled) after += not_preallocated(holes.attr, from, to);
  co_return after - std::min(after, before);
}

awaitable<Result<Quotas::Charge>> Quotas::charge_name(Ino dir) {
  if (!core_.client.has_quotas()) co_return Charge();
  CO_TRY(auto dirs, co_await core_.ancestors.with_quota(dir));
  co_return co_await charge(std::move(dirs), wire::amount_of(0, 1), 0);
}

awaitable<Result<Quotas::Charge>> Quotas::charge_bytes(std::shared_ptr<InodeState> file,
                                                       std::optional<std::uint64_t> offset, std::uint64_t bytes) {
  const auto from = offset.value_or(file->shown_size());
  // The write itself reports an offset that is too large.
  if (bytes == 0 || from > kFileBytesMax || bytes > kFileBytesMax - from) co_return Charge();
  const auto kind = offset ? Replacement::Kind::write : Replacement::Kind::append;
  const RangeSet::Range range{from, from + bytes};
  co_return co_await charge_change(std::move(file), {.range = range, .filled = {range}, .kind = kind});
}

awaitable<Result<Quotas::Charge>> Quotas::charge_copy(std::shared_ptr<InodeState> file, RangeSet::Range range,
                                                      RangeSet data) {
  return charge_change(std::move(file), {range, data.all()});
}

awaitable<Result<Quotas::Charge>> Quotas::charge_change(std::shared_ptr<InodeState> file, Replacement change) {
  if (!core_.client.has_quotas() || change.filled.empty()) co_return Charge();
  if (file->attr.nlink() == 0) co_return Charge();
  // A file that was opened before an upgrade has learnt its directory since, which is no change of its version.
  if (file->attr.parent() == 0) CO_TRY_VOID(co_await core_.metadata.get_attr(file->ino));
  CO_TRY(auto dirs, co_await core_.ancestors.with_quota(file->attr.parent()));
  if (dirs.empty()) co_return Charge();
  // Another mount may have truncated the file or punched a hole, so that what seems to count already does not.
  // It cannot while it waits for a recall, in which the kernel writes mapped pages back: a query would wait behind it.
  const bool is_current =
      core_.writers.may_write_behind(*file) ||
      (file->locks.is_mapped() && core_.client.holds(core_.client.arc_of_ino(file->ino), file->pages.recalled_lease()));
  if (!is_current && added_at_most(*file, change) < filled_bytes(change))
    CO_TRY_VOID(co_await core_.metadata.get_attr(file->ino));
  const auto bound = added_at_most(*file, change);
  const bool is_at_end =
      change.kind == Replacement::Kind::append || (is_current && change.range.from >= file->shown_size());
  const bool is_exact = is_at_end && !pays_for_gap(*file, change);
  auto charged =
      co_await charge(dirs, wire::amount_of(bound, 0), file->ino, is_exact ? Need::exact : Need::upper_bound);
  if (is_exact || charged.code() != Errc::over_quota) co_return charged;
  CO_TRY(const auto added, co_await added_by(file, std::move(change)));
  REACHED_IF(added < bound, "map lowers a quota charge");
  co_return co_await charge(std::move(dirs), wire::amount_of(added, 0), file->ino);
}

awaitable<Result<Quotas::Charge>> Quotas::charge_move(Ino ino, Ino from, Ino to) {
  if (!core_.client.has_quotas() || from == to) co_return Charge();
  CO_TRY(auto dirs, co_await core_.ancestors.with_quota(to));
  CO_TRY(const auto before, co_await core_.ancestors.with_quota(from));
  std::erase_if(dirs, [&](Ino dir) { return std::ranges::count(before, dir) > 0; });
  if (dirs.empty()) co_return Charge();
  const auto attr = co_await core_.metadata.get_attr(ino);
  if (attr.code() == Errc::bad_handle) co_return Charge();  // The call itself will say so.
  if (!attr) co_return attr.error();
  auto amount = wire::amount_of(used_bytes(*attr), 1);
  WriteBehind::StuckFiles stuck;
  if (attr->type() == wire::FILE_DIRECTORY && attr->nlink() > 0) {
    CO_TRY(stuck, co_await send_all_below(ino));
    for (const auto& [file, bytes] : stuck) amount = amount + wire::amount_of(bytes, 0);
    CO_TRY_VOID(co_await settle_sums(core_.client));
    CO_TRY(const auto below, co_await read_sum(core_.client, ino));
    amount = amount + below.sum();
  }
  CO_TRY(auto charged, co_await charge(dirs, amount, 0));
  for (const auto dir : dirs)
    for (const auto& [file, bytes] : stuck) account_of(dir)->written[file] += static_cast<std::int64_t>(bytes);
  co_return std::move(charged);
}

// ---- Accounts ----

std::shared_ptr<Quotas::Account> Quotas::account_of(Ino dir) {
  auto account = accounts_[dir];
  if (!account) {
    account = accounts_[dir] = std::make_shared<Account>();
    account->dir = dir;
    memo::Head head;
    head.set_quota(dir);
    account->memo = core_.memos.put(head);
    core_.tasks.spawn("look after a quota", watch(account));
  }
  account->used = core_.runtime().now();
  return account;
}

void Quotas::inherit() {
  for (const auto& memo : core_.memos.inherit(memo::Head::kQuota)) account_of(memo.head().quota());
}

bool Quotas::has_room(Account& account, const wire::Amount& amount) const {
  return account.tenure == core_.session.tenure() && !core_.session.has_expired(core_.session.number()) &&
         fits(amount, account.left, account.limit);
}

awaitable<Result<Quotas::Charge>> Quotas::charge(std::vector<Ino> dirs, wire::Amount amount, Ino file, Need need) {
  if (dirs.empty() || is_zero(amount)) co_return Charge();
  for (;;) {
    // A grant ends when its mount is silent, and this one may have been.
    if (!core_.client.is_session_sure()) CO_TRY_VOID(co_await core_.session.confirm());
    Accounts accounts;
    for (const auto dir : dirs) accounts.push_back(account_of(dir));
    const auto lacking = std::ranges::find_if(accounts, [&](const auto& one) { return !has_room(*one, amount); });
    if (lacking == accounts.end()) co_return Charge(std::move(accounts), amount, file);
    CO_TRY_VOID(need == Need::exact ? co_await wait_for_room(*lacking, amount)
                                    : co_await try_for_room(*lacking, amount));
  }
}

awaitable<Result<void>> Quotas::try_for_room(std::shared_ptr<Account> account, wire::Amount amount) {
  ++account->waiting;
  const AtEnd waited([&] { --account->waiting; });
  auto turn = co_await account->turn.acquire();
  if (has_room(*account, amount)) co_return Result<void>();
  if (core_.runtime().now() < account->short_until) co_return quota_used_up(account->dir);
  CO_TRY(const auto grant, co_await ask(*account, {.needs = amount}));
  if (!grant.is_short()) co_return Result<void>();
  account->short_until = core_.runtime().now() + kRefusalKnownFor;
  co_return quota_used_up(account->dir);
}

awaitable<bool> Quotas::is_still_full(Account& account, wire::Amount amount) {
  if (core_.runtime().now() >= account.refused_until || !co_await core_.metadata.settle_own_changes()) co_return false;
  const auto now = co_await read_sum(core_.client, account.dir);
  if (!now) co_return false;
  const auto& limit = now->inode().attr().quota();
  co_return !fits(amount, limit - now->sum(), limit);
}

awaitable<Result<void>> Quotas::wait_for_room(std::shared_ptr<Account> account, wire::Amount amount) {
  ++account->waiting;
  const AtEnd waited([&] { --account->waiting; });
  auto until = core_.runtime().now() + kQuotaWaitMax;
  auto tenure = core_.session.tenure();
  const auto refusal = quota_used_up(account->dir);
  if (co_await is_still_full(*account, amount)) {
    REACHED("quota refuses again without settling");
    co_return refusal;
  }
  for (bool was_full = false, was_short = false;; was_short = true) {
    {
      auto turn = co_await account->turn.acquire();
      if (has_room(*account, amount)) co_return Result<void>();
      const auto asked = core_.runtime().now();
      CO_TRY(const auto grant, co_await ask(*account, {.needs = amount, .settles_ring = was_short}));
      if (!grant.is_short()) co_return Result<void>();
      // An outage of this mount is no reason to give up on the others.
      if (std::exchange(tenure, core_.session.tenure()) != core_.session.tenure())
        until = core_.runtime().now() + kQuotaWaitMax;
      // The answer may come before the renewal that shows the outage.
      if (core_.runtime().now() >= asked + kQuotaWaitMax) until = core_.runtime().now() + kQuotaWaitMax;
      if (grant.is_full() && was_full) account->refused_until = core_.runtime().now() + kRefusalKnownFor;
      REACHED_IF(grant.is_full() && was_full, "quota is full");
      REACHED_IF(!grant.is_full(), "quota waits for the grants of others");
      if ((grant.is_full() && was_full) || core_.runtime().now() >= until) co_return refusal;
      was_full = grant.is_full();
    }
    co_await core_.runtime().sleep(core_.runtime().jitter(kAskRoomAgainAfter));
  }
}

awaitable<Result<WriteBehind::StuckFiles>> Quotas::send_all_below(Ino dir) {
  CO_TRY(const auto stuck, co_await writes_.send_unless_stuck());
  WriteBehind::StuckFiles below;
  for (const auto& [ino, bytes] : stuck) {
    const auto file = core_.inodes.find(ino);
    const Ino parent = file ? file->attr.parent() : 0;
    CO_TRY(const bool is_below, co_await core_.ancestors.is_at_or_below(parent, dir));
    if (is_below) below.emplace(ino, bytes);
  }
  co_return below;
}

/// What is unsent from before the quota, or from an earlier process of this mount, was never charged.
awaitable<Result<void>> Quotas::send_uncharged(Account& account) {
  CO_TRY(const auto stuck, co_await send_all_below(account.dir));
  for (const auto& [ino, bytes] : stuck) {
    if (account.written.contains(ino)) continue;
    const auto amount = wire::amount_of(bytes, 0);
    account.written[ino] = amount.bytes();
    account.unsettled = account.unsettled + amount;
  }
  co_return Result<void>();
}

/// Afterwards the directory's sum has what calls had added that were over before. Dirty data that its storage class
/// does not take stays charged.
awaitable<Result<void>> Quotas::settle(Account& account, bool whole_ring) {
  if (account.tenure == 0) CO_TRY_VOID(co_await send_uncharged(account));
  const auto over = account.unsettled - account.in_calls;
  const auto written = std::exchange(account.written, {});
  const auto keys = std::views::keys(written);
  const std::set<Ino> files(keys.begin(), keys.end());
  const auto stuck =
      account.tenure == 0 && files.empty() ? WriteBehind::StuckFiles() : co_await writes_.send_unless_stuck(&files);
  auto done = stuck ? Result<void>() : stuck.error();
  // It is not known which arcs an earlier process has changed.
  whole_ring = whole_ring || (account.tenure == 0 && core_.memos.generation() > 0);
  if (done && !planted(Defect::ceiling_lowered_unsettled)) {
    if (whole_ring) {
      done = co_await settle_sums(core_.client);
    } else {
      done = co_await core_.metadata.settle_own_changes();
    }
  }
  REACHED_IF(!done, "quota cannot settle");
  if (done) account.unsettled = account.unsettled - over;
  for (const auto& [ino, bytes] : written) {
    if (done && !stuck->contains(ino)) continue;
    // What the file has committed meanwhile is in the sum.
    const auto dirty = done ? std::min(bytes, static_cast<std::int64_t>(stuck->at(ino))) : bytes;
    account.written[ino] += dirty;
    if (done) account.unsettled.set_bytes(account.unsettled.bytes() + dirty);
  }
  co_return done;
}

awaitable<Result<wire::Grant>> Quotas::ask(Account& account, Asking asking) {
  const bool goes_on = asking.keeps_left && account.tenure == core_.session.tenure();
  // Without a limit nothing was granted, and `left` has only counted down.
  const auto kept = [&](std::int64_t left) { return goes_on ? std::max<std::int64_t>(left, 0) : 0; };
  account.left = wire::amount_of(kept(account.left.bytes()), kept(account.left.files()));
  const bool is_fresh = account.tenure == 0 && core_.dirty.bytes() == 0 && core_.memos.generation() == 0;
  if (!is_fresh) CO_TRY_VOID(co_await settle(account, asking.settles_ring));
  wire::Step step;
  auto& ceiling = *step.mutable_set_ceiling();
  ceiling.set_dir(account.dir);
  *ceiling.mutable_holds() =
      account.unsettled + wire::amount_of(kept(account.left.bytes()), kept(account.left.files()));
  *ceiling.mutable_needs() = asking.needs;
  const bool is_in_use = std::exchange(account.used_since_grant, false) || account.waiting > 0;
  ceiling.set_wants_more(is_in_use && core_.runtime().now() >= account.yields_until);
  const auto tenure = core_.session.tenure();
  const auto answer = co_await core_.metadata.transact_step(std::move(step), account.dir);
  // A directory that is gone has no quota.
  if (!answer && answer.code() != Errc::bad_handle) co_return answer.error();
  const auto grant = answer ? answer->grant() : wire::Grant();
  // Where there was no limit until now, `left` is below nothing by what was used since the request.
  account.granted = account.left = account.left + grant.more();
  account.tenure = tenure;
  account.limit = grant.limit();
  account.demands = grant.demands();
  co_return grant;
}

awaitable<bool> Quotas::look_after(Account& account) {
  const auto is_idle = [&] {
    return account.waiting == 0 && is_zero(account.in_calls) && core_.runtime().now() >= account.used + kAccountIdleFor;
  };
  const auto seen = account.demands;
  const auto recalls = recalls_;
  std::optional<Result<wire::QueryAnswer>> sum;
  if (!account.is_half_used() && !is_idle() &&
      (account.recalls != recalls || !core_.client.holds(core_.client.arc_of_ino(account.dir), account.stamp)))
    sum = co_await read_sum(core_.client, account.dir, Watch::yes);
  auto turn = co_await account.turn.acquire();
  if (is_idle()) {
    REACHED("idle quota grant is returned");
    account.used_since_grant = false;
    if (!co_await ask(account, {})) co_return true;
    // What is stuck in a storage class is still held, and must be returned later.
    if (!account.written.empty()) account.used = core_.runtime().now();
    co_return !is_idle();
  }
  const bool demanded = sum && *sum && seen == account.demands &&
                        ((*sum)->demands() != seen || (*sum)->inode().attr().quota() != account.limit);
  if (sum) {
    account.stamp = *sum && seen == account.demands && !demanded ? (*sum)->lease() : 0;
    account.recalls = recalls;
  }
  REACHED_IF(demanded, "quota grant is returned on demand");
  if (demanded && (*sum)->inode().attr().quota() == account.limit)
    account.yields_until = core_.runtime().now() + kYieldFor;
  if (demanded || (account.is_half_used() && account.used_since_grant))
    std::ignore = co_await ask(account, {.needs = {}, .keeps_left = !demanded});
  co_return true;
}

awaitable<void> Quotas::watch(std::shared_ptr<Account> account) {
  do {
    co_await account->half_used.wait_for(core_.runtime(), kAccountLookEvery);
  } while (co_await look_after(*account));
  accounts_.erase(account->dir);
}

awaitable<void> Quotas::stop() {
  for (const auto& [dir, account] : std::map(accounts_)) {
    auto turn = co_await account->turn.acquire();
    account->used_since_grant = false;
    // If this fails, the grant ends with the session.
    if (account->tenure != 0 && !co_await ask(*account, {})) co_return;
  }
}

}  // namespace chordfs::fs
