#include "daemon/node/blocks/surveyor.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <ranges>

#include "daemon/node/blocks/table_keeper.h"
#include "daemon/node/planner/planner.h"
#include "proto/base/reached.h"
#include "proto/base/text/printable.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/wire/storage_class.h"

namespace chordfs {

namespace {
constexpr std::size_t kSurveysAtOnce = 8;
constexpr Duration kSurveyRetryFirst = 1s, kSurveyRetryMax = 4s, kLookForReturnsEvery = 250ms;
/// A long repair must not spend its time listing, so an arc with many differences is surveyed less often.
constexpr Duration kPausePerListedBlock = 10ms;
/// Arcs wait their turn to be copied, and each copy is announced. So the more of them wait, the less often they are
/// surveyed.
constexpr Duration kPausePerWaitingArc = 100ms;
/// A survey reads last replicas for so long, and leaves the others to the next one, so that repairs need not wait.
constexpr Duration kChecksPerSurveyFor = 30s, kCheckTimeout = 30s;
/// A survey asks every node of the arc's table.
constexpr Duration kOverloadedPausePerNode = 200ms;

bool waits_for_copies(const Findings& findings) {
  return findings.repair_bytes + findings.move_bytes + findings.convert_bytes > 0 || !findings.behind.empty();
}

Buckets awaiting_settling(const PlacementTable& table) {
  Buckets buckets;
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) buckets[bucket] = awaits_settling(table, table.rows.at(bucket));
  return buckets;
}

void merge(std::map<std::string, Buckets>& into, const std::map<std::string, Buckets>& more) {
  for (const auto& [node, buckets] : more) into[node] |= buckets;
}
}  // namespace

Surveyor::Surveyor(RingClient& client, BlockStore& store, TableCache& tables, BlockPeers& peers, BlockFinder& finder,
                   Deleter& deleter, const RosterWatch& roster)
    : runtime_(client.runtime()),
      client_(client),
      store_(store),
      tables_(tables),
      peers_(peers),
      finder_(finder),
      deleter_(deleter),
      places_(kSurveysAtOnce),
      roster_(roster),
      tasks_(runtime_) {}

awaitable<void> Surveyor::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

// ---- When ----

void Surveyor::schedule(TableId id, Duration after) {
  auto& due = states_[id].due;
  due = std::min(due, runtime_.now() + after);
  if (due >= next_due_) return;
  next_due_ = due;
  wake_.notify_all();
}

void Surveyor::table_changed(TableId id, const TablePtr& before) {
  const auto& table = tables_.known(id);
  if (!table) return;
  const auto listed = table->listing(peers_.self_in(*table));
  // A bucket may need settling under the same epoch, when a node that was listed for it is forgotten.
  const bool is_news = !before || before->epoch != table->epoch ||
                       (listed & ~before->listing(peers_.self_in(*before))).any() ||
                       (listed & awaiting_settling(*table) & ~awaiting_settling(*before)).any();
  REACHED_IF(is_news && before && before->epoch == table->epoch && listed == before->listing(peers_.self_in(*before)),
             "bucket needs settling under the same epoch");
  if (!is_news && states_[id].release_delay == 0s) return;
  states_[id].pause = {};
  survey_soon(id);
}

void Surveyor::store_changed(TableId id) {
  auto& state = states_[id];
  state.epoch = 0;
  state.pause = {};
  ++state.doubts;
  survey_soon(id);
}

void Surveyor::missed(const PlacementTable& table, NodeIndex holder, Bucket bucket) {
  const auto& node = table.nodes[holder].peer().node();
  auto& state = states_[table.id];
  state.missed[node].set(bucket);
  if (peers_.is_suspect(table, holder)) {
    awaited_[node].insert(table.id);
    wake_.notify_all();
  } else {
    schedule(table.id, std::max(state.pause, kSurveyRetryFirst / 2));
  }
}

void Surveyor::deletion_missed(TableId id) {
  schedule(id, std::max(states_[id].pause, kSurveyRetryFirst));
}

void Surveyor::set_leave(Leave how) {
  is_leave_forced_ = how == Leave::forced;
  if (std::exchange(leave_obstacle_, {}).empty()) return;
  for (const auto& [id, state] : states_) survey_soon(id);
}

void Surveyor::look_for_returns() {
  for (auto at = awaited_.begin(); at != awaited_.end();) {
    const auto& table = tables_.known(*at->second.begin());
    const auto node = table ? table->index_of(at->first) : PlacementTable::kNobody;
    if (node != PlacementTable::kNobody && peers_.is_suspect(*table, node)) {
      ++at;
      continue;
    }
    for (const auto id : at->second) survey_soon(id);
    at = awaited_.erase(at);
  }
}

awaitable<void> Surveyor::run() {
  for (;;) {
    look_for_returns();
    if (const auto now = runtime_.now(); next_due_ <= now) {
      next_due_ = Time::max();
      for (auto& [id, state] : states_) {
        if (state.is_running) continue;
        if (state.due > now)
          next_due_ = std::min(next_due_, state.due);
        else
          tasks_.spawn("survey an arc", survey_and_reschedule(id));
      }
    }
    const auto wait = next_due_ == Time::max() ? kSurveyEvery : next_due_ - runtime_.now();
    const auto limit = awaited_.empty() ? wait : std::min(wait, kLookForReturnsEvery);
    co_await wake_.wait_for(runtime_, limit);
  }
}

awaitable<void> Surveyor::survey_and_reschedule(TableId id) {
  auto& state = states_[id];
  state.is_running = true;
  const auto place = co_await places_.acquire();
  if (tables_.known(id) && client_.is_overloaded())
    co_await runtime_.sleep(runtime_.jitter(kOverloadedPausePerNode * std::ssize(tables_.known(id)->nodes)));
  state.due = Time::max();
  state.release_delay = {};
  const auto table = tables_.known(id);
  const auto again = table ? co_await survey(table, state) : Result<bool>(false);
  if (!again) spdlog::debug("arc {}: cannot compare its blocks with the other holders: {}", id, again.error().text());
  state.is_running = false;
  state.has_more_to_do = again.value_or(true);
  if (!state.has_more_to_do) {
    state.pause = {};
    state.notify_at = {};
    schedule(id, runtime_.jitter(kSurveyEvery));
    co_return;
  }
  auto by_size = kPausePerListedBlock * static_cast<std::int64_t>(state.findings.listed);
  if (again && waits_for_copies(state.findings))
    by_size +=
        kPausePerWaitingArc * std::ranges::count_if(states_ | std::views::values, waits_for_copies, &State::findings);
  state.pause =
      std::max(std::clamp(2 * state.pause, kSurveyRetryFirst, kSurveyRetryMax), std::min(by_size, kSurveyEvery));
  schedule(id, runtime_.jitter(state.pause) + state.release_delay);
}

// ---- One survey ----

awaitable<Result<bool>> Surveyor::survey(TablePtr table, State& state) {
  const auto self = peers_.self_in(*table);
  const auto doubts = state.doubts;
  merge(state.checking, std::exchange(state.missed, {}));
  auto comparison = peers_.compare(table, table->listing(self));
  CO_TRY(auto findings, co_await compare(table, comparison));

  bool again = waits_for_copies(findings) || (findings.lacking.any() && comparison.silent().empty()) ||
               findings.lost > 0 || findings.has_unreachable_blocks || findings.is_outdated ||
               (!leave_obstacle_.empty() && self != PlacementTable::kNobody && table->is_leaving(self));
  if (state.epoch != table->epoch) state.compared.clear();
  for (std::size_t node = 0; node < table->nodes.size(); ++node)
    if (comparison.has_answered(static_cast<NodeIndex>(node))) state.compared.insert(table->nodes[node].peer().node());
  for (const auto node : comparison.silent()) {
    const auto& identity = table->nodes[node].peer().node();
    // Since it last answered, this node has counted every put that has missed it. Otherwise one node that is cut off
    // would put all others in doubt.
    if (state.compared.contains(identity)) {
      findings.owed.erase(identity);
      if (const auto owed = state.findings.owed.find(identity); owed != state.findings.owed.end())
        findings.owed.insert(*owed);
    }
    if (const auto missed = state.checking.find(identity); missed != state.checking.end())
      findings.owed[identity] |= missed->second;
    if (peers_.is_suspect(*table, node))
      awaited_[identity].insert(table->id);
    else
      again = true;
  }
  wake_.notify_all();
  const bool is_repeated = state.epoch == table->epoch;
  state.checking.clear();
  state.findings = std::move(findings);
  state.epoch = doubts == state.doubts ? table->epoch : 0;
  // At a new epoch the other nodes survey the arc by themselves.
  if (is_repeated) notify(*table, state);
  found_work_.notify_all();
  const bool awaits_table = report(*table, state.findings);
  REACHED_IF(awaits_table && is_repeated, "placement report is repeated");
  if (awaits_table && !again && table == tables_.known(table->id)) state.release_delay = release_delay(*table);
  co_return awaits_table || again;
}

awaitable<Result<Findings>> Surveyor::compare(TablePtr table, BucketComparison& comparison) {
  const auto self = peers_.self_in(*table);
  if (const auto begun = co_await comparison.begin(); !begun) {
    if (begun.code() == Errc::stale) std::ignore = co_await tables_.fetch(table->id);
    co_return begun.error();
  }
  if (std::ranges::count(comparison.silent(), self) > 0)
    co_return Error{Errc::busy,
                    "cannot compare blocks with the other holders: this node did not list its own blocks in time"};
  Findings findings;
  const auto checks_until = runtime_.now() + kChecksPerSurveyFor;
  while (!comparison.is_done()) {
    CO_TRY(auto blocks, co_await comparison.next());
    CO_TRY(const bool is_sifted, co_await deleter_.sift(table, blocks));
    findings.is_outdated = findings.is_outdated || !is_sifted;
    std::vector<BlockName> surplus;
    const auto add_surplus = [&](const BlockShards& block, auto may_go) {
      for (const auto& stored : block.shards)
        if (stored.node == self && may_go(*table, comparison, block, stored))
          surplus.push_back({table->id, block.id, stored.shard});
    };
    const auto unfinished = co_await take_unfinished(table, comparison, blocks, findings);
    for (const auto& block : unfinished) {
      if (!comparison.have_all_answered(block.bucket)) findings.add_unclear(block.bucket);
      add_surplus(block, may_discard);
    }
    REACHED_IF(!surplus.empty(), "shard of an unfinished put is discarded");
    if (!findings.has_unreachable_blocks)
      findings.has_unreachable_blocks = co_await is_any_unreachable(table, comparison, blocks);
    for (bool has_asked_for_verify = false; const auto& block : blocks) {
      findings.add(*table, self, comparison, block);
      if (table->is_leaving(self) && comparison.is_lost(block)) {
        CO_TRY(const bool has_remains, co_await keeps_remains(table->id, self, block));
        if (has_remains) continue;
        // This node may be the only one that counts the block as lost.
        if (!std::exchange(has_asked_for_verify, true))
          if (const auto asked = co_await ask_for_verify(client_); asked.code() != Errc::not_supported)
            CO_TRY_VOID(asked);
      }
      const auto before = surplus.size();
      add_surplus(block, may_release);
      if (surplus.size() > before && awaits_successor(*table, block)) surplus.resize(before);
      if (surplus.size() > before && !co_await is_last_replica_sound(table, block, checks_until)) {
        surplus.resize(before);
        findings.is_outdated = true;
      }
    }
    if (comparison.has_unchecked_shards() && !surplus.empty()) {
      REACHED("release waits for the check of an adopted disk");
      findings.is_outdated = true;
      continue;
    }
    CO_TRY_VOID(co_await release(table, std::move(surplus)));
  }
  findings.finish(*table, self, comparison, store_.buckets(table->id));
  co_return findings;
}

/// A put that is running, or has failed, looks like a lost block if it has left too few fragments or a damaged replica.
awaitable<std::vector<BlockShards>> Surveyor::take_unfinished(TablePtr table, const BucketComparison& comparison,
                                                              std::vector<BlockShards>& blocks, Findings& findings) {
  std::vector<BlockShards> doubtful, unnamed;
  std::vector<std::string> ids;
  for (auto& block : std::exchange(blocks, {})) {
    const bool is_doubtful = comparison.is_lost(block);
    if (is_doubtful) ids.push_back(block.id);
    (is_doubtful ? doubtful : blocks).push_back(std::move(block));
  }
  if (doubtful.empty()) co_return unnamed;
  const auto named = co_await named_among(client_, std::move(ids));
  bool is_any_lost = false;
  for (auto& block : doubtful) {
    if (named && !named->contains(block.id)) {
      unnamed.push_back(std::move(block));
      continue;
    }
    if (named && !is_any_lost)
      is_any_lost = !co_await finder_.find(table, whole_block(table->id, block.id, Priority::user));
    if (named && is_any_lost) {
      blocks.push_back(std::move(block));
    } else {
      const auto is_own_and_bad = [self = peers_.self_in(*table)](const StoredShard& one) {
        return one.node == self && !one.is_sound;
      };
      if (std::ranges::any_of(block.shards, is_own_and_bad)) findings.lacking.set(block.bucket);
      findings.add_unclear(block.bucket);
      findings.is_outdated = true;
    }
  }
  co_return unnamed;
}

awaitable<bool> Surveyor::is_any_unreachable(TablePtr table, const BucketComparison& comparison,
                                             const std::vector<BlockShards>& blocks) {
  std::vector<std::string> ids;
  for (const auto& block : blocks) {
    if (block.margin() >= 0 || comparison.is_lost(block)) continue;
    // With too few answers this node may be cut off, and would ask in vain. Reports see that case from the table.
    const auto answers = std::ranges::count_if(table->rows.at(block.bucket).listed(),
                                               [&](NodeIndex node) { return comparison.has_answered(node); });
    if (std::cmp_greater_equal(answers, table->layout.read_quorum())) ids.push_back(block.id);
  }
  if (ids.empty()) co_return false;
  const auto named = co_await named_among(client_, std::move(ids));
  if (!named || named->empty()) co_return false;
  const auto found = co_await finder_.find(table, whole_block(table->id, *named->begin(), Priority::user));
  co_return !found;
}

bool Surveyor::awaits_successor(const PlacementTable& table, const BlockShards& block) {
  if (is_leave_forced_ || !table.is_leaving(peers_.self_in(table))) return false;
  const auto& roster = roster_.known();
  const auto of_class = listed_class(roster.classes(), table.id.storage_class()).replicas();
  if (!lacks_successor(table, block, of_class != 0 ? of_class : roster.replicas())) return false;
  set_obstacle("too few nodes remain to take its replicas. Start or add a node, or use --cancel or --force");
  return true;
}

void Surveyor::set_obstacle(std::string obstacle) {
  if (leave_obstacle_.empty()) spdlog::warn("this node cannot leave yet: {}", obstacle);
  leave_obstacle_ = std::move(obstacle);
}

awaitable<Result<bool>> Surveyor::keeps_remains(TableId id, NodeIndex self, BlockShards block) {
  for (const auto& stored : block.shards) {
    if (stored.node != self || stored.is_sound) continue;
    const BlockName name{id, block.id, stored.shard};
    CO_TRY(const auto entry, co_await store_.find(name));
    const auto* disk = entry ? store_.disks().find(entry->disk) : nullptr;
    std::string obstacle;
    if (disk != nullptr && !disk->is_readable() && !disk->is_forgotten() && !is_leave_forced_) {
      REACHED("leave waits for a failed disk");
      obstacle = fmt::format(
          "its failed disk {} may have the only replicas of blocks. Mount that disk again, or give "
          "them up with \"chordfs disk forget --force\"",
          printable(disk->record().path()));
    } else {
      CO_TRY(const bool is_readable, co_await store_.may_be_partly_readable(name));
      if (!is_readable) continue;
      obstacle =
          "it holds the last readable data of damaged blocks. Save the files that \"chordfs verify\" lists, then "
          "remove them, also from the trash and from snapshots";
    }
    set_obstacle(std::move(obstacle));
    co_return true;
  }
  co_return false;
}

/// An index lists a rotten replica as sound until somebody reads it. The read marks it, and its node repairs it from
/// here.
awaitable<bool> Surveyor::is_last_replica_sound(TablePtr table, BlockShards block, Time until) {
  const auto self = peers_.self_in(*table);
  if (!block.is_held_by(self)) co_return true;
  std::vector<StoredShard> kept;
  std::ranges::copy_if(block.shards, std::back_inserter(kept), [&](const StoredShard& one) {
    return one.is_sound && one.shard.layout == block.wanted_layout(*table) &&
           table->wants(block.bucket, {one.node, one.shard});
  });
  if (kept.size() != 1 || kept.front().shard.is_fragment()) co_return true;
  if (runtime_.now() >= until) co_return false;
  REACHED("last replica is read before another is released");
  auto get = whole_block(table->id, block.id, Priority::move);
  get.set_here(true);
  get.set_is_check(true);
  co_return (co_await peers_.read(table, kept.front().node, std::move(get), kCheckTimeout)).has_value();
}

awaitable<Result<void>> Surveyor::release(TablePtr table, std::vector<BlockName> shards) {
  if (shards.empty()) co_return Result<void>();
  // Under a later epoch this node may be the holder on whose replicas the others rely.
  const auto& newest = tables_.known(table->id);
  if ((!newest || newest->epoch != table->epoch) && !planted(Defect::deleted_on_old_epoch))
    co_return Error{Errc::stale, "the holders of the blocks have changed"};
  REACHED("node releases surplus shards");
  co_return co_await tables_.under_epoch(table->id, store_.erase_shards(std::move(shards)));
}

void Surveyor::notify(const PlacementTable& table, State& state) {
  if (state.findings.behind.empty() || runtime_.now() < state.notify_at) return;
  // Without this pause, two full nodes that lack each other's blocks would keep each other surveying.
  state.notify_at = runtime_.now() + std::max(state.pause, kSurveyRetryFirst) / 2;
  wire::PlacementNews news;
  news.add_compare(table.id.number());
  for (const auto node : state.findings.behind) peers_.post(table.nodes[node].peer(), news);
}

bool Surveyor::report(const PlacementTable& table, const Findings& findings) {
  const auto self = peers_.self_in(table);
  const auto stored = store_.buckets(table.id), listed = table.listing(self);
  const auto former = listed & ~table.held_by(self);
  wire::PlacementReport report;
  report.set_released(bitmap_of(former & ~stored));
  report.set_settled(bitmap_of(findings.settled & awaiting_settling(table)));
  report.set_strays(bitmap_of(stored & ~listed));
  if (report.ByteSizeLong() == 0) return former.any() && findings.owed.empty() && findings.silent.empty();
  report.set_table(table.id.number());
  report.set_epoch(table.epoch);
  *report.mutable_from() = peers_.self();
  // An earlier report is not waited for, because a lost one ends only when its call times out.
  tasks_.spawn("report to an arc", send_report(std::move(report)));
  return true;
}

awaitable<void> Surveyor::send_report(wire::PlacementReport report) {
  const auto arc = table_in(report).arc();
  Request request;
  *request.header.mutable_placement_report() = std::move(report);
  // The next survey repeats a report that was lost.
  std::ignore = co_await client_.call_arc(arc, std::move(request));
}

// ---- Work for the Fetcher ----

std::optional<Surveyor::Work> Surveyor::take_work(std::span<const Need> needs) {
  for (const auto need : needs)
    for (auto& [id, state] : states_)
      if (auto& buckets = state.findings.wanted(need); buckets.any() && state.taken.insert(need).second)
        return Work{id, need, std::exchange(buckets, {})};
  return std::nullopt;
}

void Surveyor::fetched(TableId id, Need need, std::uint64_t bytes) {
  auto& left = states_[id].findings.bytes_left(need);
  left -= std::min(left, bytes);
}

void Surveyor::end_work(const Work& work, bool made_progress) {
  auto& state = states_[work.table];
  state.taken.erase(work.need);
  state.findings.wanted(work.need).reset();
  const auto& table = tables_.known(work.table);
  if (!made_progress || !table) return;
  state.pause = {};
  survey_soon(work.table);
  std::set<NodeIndex> others;
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket)
    if (const auto listed = table->rows.at(bucket).listed(); work.buckets[bucket])
      others.insert(listed.begin(), listed.end());
  others.erase(peers_.self_in(*table));
  wire::PlacementNews news;
  news.add_compare(work.table.number());
  for (const auto node : others)
    if (!peers_.is_suspect(*table, node)) peers_.post(table->nodes[node].peer(), news);
}

void Surveyor::add_status(wire::BlockStatus& status, ArcRange listed) const {
  std::set<ArcNumber> degraded, at_risk, moving, lacking;
  for (const auto& [id, state] : states_) {
    const auto& table = tables_.known(id);
    if (!table) continue;
    const auto& findings = state.findings;
    status.set_repair_bytes(status.repair_bytes() + findings.repair_bytes);
    status.set_move_bytes(status.move_bytes() + findings.move_bytes);
    status.set_convert_bytes(status.convert_bytes() + findings.convert_bytes);
    if (findings.lacks_fragments) degraded.insert(id.arc());
    if (findings.is_at_risk) at_risk.insert(id.arc());
    status.set_lost(status.lost() + findings.lost);
    if (state.epoch != table->epoch || state.has_more_to_do) moving.insert(id.arc());
    if (state.epoch != table->epoch || findings.lacking.any()) lacking.insert(id.arc());
    if (!listed.contains(id.arc())) continue;
    auto& row = *status.add_surveys();
    row.set_table(id.number());
    row.set_epoch(state.epoch);
    row.set_lacking(bitmap_of(findings.lacking));
    row.set_moving(bitmap_of(findings.moving));
    row.set_has_lost_blocks(findings.lost > 0);
    for (const auto& buckets : findings.margins) row.add_margins(bitmap_of(buckets));
    row.set_has_unreachable_blocks(findings.has_unreachable_blocks);
    if (!findings.margins.empty() || findings.has_unreachable_blocks)
      row.mutable_silent()->Add(findings.silent.begin(), findings.silent.end());
    auto owed = findings.owed;
    merge(owed, state.checking);
    merge(owed, state.missed);
    for (const auto& [node, buckets] : owed) {
      auto& one = *row.add_owed();
      one.set_node(node);
      one.set_buckets(bitmap_of(buckets));
    }
  }
  status.set_arcs_degraded(static_cast<std::uint32_t>(degraded.size()));
  status.set_arcs_at_risk(static_cast<std::uint32_t>(at_risk.size()));
  status.set_arcs_moving(static_cast<std::uint32_t>(moving.size()));
  status.set_arcs_lacking(static_cast<std::uint32_t>(lacking.size()));
}

}  // namespace chordfs
