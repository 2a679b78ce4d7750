// Arcs: drives the replicas: their ticks, and after each event the writes and messages that follow from it.
#include <spdlog/spdlog.h>

#include "daemon/arc/arcs.h"
#include "daemon/arc/keys.h"
#include "daemon/arc/log_reader.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"

namespace chordfs {

namespace {
/// A new leader reports members that were silent for so long: a live one has just answered it.
constexpr Duration kSilentSince = 500ms;
constexpr int kTicksPerNews = 20, kTicksPerTrim = 10;
/// While replies are late by a tick on average, some heartbeats are far later. Election timeouts then grow by this.
constexpr int kOverloadedElectionFactor = 3;

/// True if a flush after this tick would do nothing, as for most arcs that a node only follows. A follower that hears
/// its leader sends nothing by itself, and every other event calls touch().
bool is_quiet(const Arc& arc) {
  const auto& raft = *arc.raft;
  return raft.role() == Raft::Role::follower && raft.leader() && raft.leader()->node == arc.seen.second &&
         raft.view_index() == arc.seen.first && !raft.wants_to_write() && !raft.passive() && !raft.gone() &&
         !raft.fault() && raft.committed_here() <= arc.applied && !arc.fetching && arc.led_term == 0 &&
         arc.confirmed == 0;
}
}  // namespace

awaitable<void> Arcs::tick() {
  for (int ticks = 1;; ++ticks) {
    co_await runtime_.sleep(kRaftTick);
    watch_first_disk();
    if (ticks % kTicksPerNews == 0) tell_news();
    if (messenger_.set_room(room_of(self_))) changer_.nudge();
    // While the disk is full, replicas here cannot acknowledge anything. Empty frames show others that it lives.
    if (is_full()) messenger_.greet_all();
    applier_.set_short_logs(room_.room() > Room::blocks);
    if (ticks % kTicksPerTrim == 0) applier_.trim_logs(arcs_);
    const bool counts_silence = health_.queueing_delay() < kRaftTick || ticks % kOverloadedElectionFactor == 0;
    greets_ = quiescence_.tick(counts_silence);
    if (greets_) queue_.notify_all();
    for (const auto& [number, arc] : arcs_) {
      if (arc->is_quiesced) continue;
      if (ticks % kTicksPerNews == 0) retire_late_blocks(arc);
      if (!arc->raft || arc->replacing) continue;
      arc->raft->tick(counts_silence);
      if (arc->raft->leads()) note_unheard_followers(*arc->raft);
      if (!is_quiet(*arc)) touch(arc);
    }
  }
}

void Arcs::watch_first_disk() {
  stalls_.tick(is_full());
  // The log's syncs also wait for other writes and for a CPU. The disk's own time is measured alone.
  const auto alone = blocks_.disks().first().sync_time();
  messenger_.set_sync_time(
      std::max(std::min(writer_.recent_sync(), alone > 0s ? alone : Duration::max()), stalls_.stall()));
  // Where no other node could take over, reads at least go on.
  const auto is_only_voter = [](const auto& one) {
    return one.second->raft && one.second->raft->view().all_voters().size() == 1 && one.second->leads();
  };
  const bool is_offline = stalls_.is_hung() && (is_offline_ || std::ranges::none_of(arcs_, is_only_voter));
  if (std::exchange(is_offline_, is_offline) == is_offline) return;
  REACHED_IF(is_offline, "node withdraws for a hung disk");
  if (is_offline)
    news_log_.warn(
        "this node's first disk hangs, so the node withdraws from the ring until the disk responds. "
        "Check dmesg and smartctl -a");
  else
    news_log_.inform("this node's first disk responds again");
  hooks_.set_offline(is_offline);
}

void Arcs::note_unheard_followers(const Raft& raft) {
  const auto since = runtime_.now() - kLiveTicks * kRaftTick;
  for (const auto* members : {&raft.view().voters, &raft.view().learners})
    for (const auto& member : *members) {
      if (member.node == self_ || messenger_.last_heard(member.node) >= since) continue;
      if (members == &raft.view().voters) health_.note_unheard(member.node.bytes(), 2 * kRaftTick);
      health_.check(messenger_.address_of(member));
    }
}

void Arcs::touch(const ArcPtr& arc) {
  if (std::exchange(arc->queued, true)) return;
  queued_.push_back(arc);
  queue_.notify_all();
}

/// Flushes arcs after all events that came together, so that these share one write, and one frame for each node.
awaitable<void> Arcs::drive() {
  for (;;) {
    while (queued_.empty() && !greets_) co_await queue_.wait();
    greets_ = false;
    for (const auto& arc : std::exchange(queued_, {})) {
      arc->queued = false;
      if (arc->raft && !arc->replacing) flush(arc);
    }
    messenger_.flush();
  }
}

void Arcs::flush(const ArcPtr& arc) {
  auto& raft = *arc->raft;
  if (auto write = raft.take_write()) writer_.add(arc, std::move(*write));
  auto messages = raft.take_messages();
  quiescence_.update(*arc, messages);
  for (auto& message : messages) messenger_.add(std::move(message));
  if (const auto first = raft.take_wanted_entries(); first != 0 && !std::exchange(arc->reading_log, true))
    tasks_.spawn("read the log for a member", supply_entries(arc, first));
  look_at_role(arc);
  if (raft.fault()) log_fault_ = arc->broken = Error{Errc::corrupt, *raft.fault()};
  // This is found during the start, when the log has only errors.
  if (raft.take_rolled_back() && !std::exchange(rolled_back_at_, runtime_.now()))
    spdlog::error(
        "this node lacks changes that it had acknowledged: its data directory was put back to an older copy, or its "
        "disk has lost synced writes. It is being refilled from the other nodes. Run `chordfs verify` afterwards");
  if (raft.diverged()) {
    REACHED("diverged replica is rolled back");
    tasks_.spawn("roll a replica back", roll_back(arc));
    return;
  }
  if (raft.gone()) {
    REACHED("removed replica is erased");
    tasks_.spawn("remove a replica", remove(arc));
    return;
  }
  auto wanted = raft.take_wanted_snapshot();
  if (!wanted && raft.passive() && raft.leader()) wanted = raft.leader();
  if (wanted && wanted->node != self_) snapshots_.fetch(arc, *wanted);
  if (arc->fetching) arc->changed.notify_all();
  if (!arc->applying && raft.committed_here() > arc->applied) applier_.add(arc);
  if (const auto round = raft.confirmed_round(); round != arc->confirmed) {
    arc->confirmed = round;
    arc->changed.notify_all();
  }
  // Only the former leader knew which blocks a member had missed. So under a new one all compare what they have.
  const std::pair seen(raft.view_index(), raft.leader() ? raft.leader()->node : Uuid());
  if (seen != arc->seen || raft.term() != arc->seen_term) {
    arc->seen_term = raft.term();
    arc->seen = seen;
    if (raft.leader()) hooks_.replica_blocks().changed(arc->number);
  }
}

awaitable<void> Arcs::supply_entries(ArcPtr arc, std::uint64_t first) {
  const AtEnd read([&] { arc->reading_log = false; });
  const auto raft = arc->raft;
  if (!raft) co_return;
  const LogRange range{arc->number, first, std::min(raft->log().evicted(), first + kAppendEntriesMax - 1)};
  auto entries = co_await read_log(disk_, range, kAppendBytesMax);
  if (entries.code() == Errc::corrupt) {
    // These entries are applied, so a snapshot can take their place. The Applier may be writing an older base.
    while (arc->applying) co_await arc->changed.wait_for(runtime_, kRaftTick);
    const auto up_to = std::min({range.last, arc->applied, raft->stable()});
    if (raft != arc->raft || arc->replacing || raft->passive() || up_to <= raft->log().base()) co_return;
    report_damage(
        fmt::format("old log entries of arc {} were found damaged: {}", arc->number, entries.error().context));
    Batch batch;
    compact_log(batch, *arc, up_to);
    // On a full disk the next cut erases them.
    const auto cut = co_await disk_.commit(std::move(batch), Sync::no);
    if (cut.code() == Errc::io_error) hooks_.fatal(cut.error());
    touch(arc);
    co_return;
  }
  if (!entries && entries.code() != Errc::cancelled) hooks_.fatal(entries.error());
  if (!entries || entries->empty()) co_return;
  REACHED("evicted entries are sent to a member");
  raft->supply(first, *std::move(entries));
  touch(arc);
}

void Arcs::look_at_role(const ArcPtr& arc) {
  if (!arc->leads()) {
    if (arc->led_term == 0) return;
    arc->led_term = 0;
    arc->complete.clear();
    fail_waiting(*arc, {Errc::timed_out,
                        fmt::format("this node lost the leadership of arc {} during the request", arc->number)});
    arc->changed.notify_all();
    return;
  }
  if (arc->serves() || !arc->raft->ready() || arc->applied < arc->raft->commit()) return;
  // Proposals that have waited since an earlier term of this leader may have been committed or not.
  fail_waiting(
      *arc, {Errc::timed_out, fmt::format("this node lost the leadership of arc {} during the request", arc->number)});
  arc->led_term = arc->raft->term();
  arc->led_since = runtime_.now();
  ++elections_;
  arc->complete.clear();
  arc->changed.notify_all();
  for (const auto& member : arc->raft->view().everybody())
    if (member.node != self_ && messenger_.last_heard(member.node) + kSilentSince < runtime_.now())
      health_.timed_out(messenger_.address_of(member), runtime_.now() - kSilentSince);
  hooks_.began_to_lead(arc->number);
}

void Arcs::fail_waiting(Arc& arc, const Error& error) {
  REACHED_IF(!arc.waiting.empty(), "leadership ends with proposals in flight");
  for (auto& [index, waiter] : std::exchange(arc.waiting, {})) waiter.done.set(error);
}

}  // namespace chordfs
