#include "daemon/arc/applier.h"

#include <algorithm>

#include "daemon/arc/arc_records.h"
#include "daemon/arc/keys.h"
#include "daemon/arc/log_writer.h"
#include "daemon/store/commit_when_room.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"

namespace chordfs {

namespace {
TUNABLE(std::size_t, kRoundEntriesMax, 4096, 2);
constexpr std::size_t kRoundBytesMax = 16U << 20;
/// A log is cut in steps, for each cut leaves a tombstone; its tail is kept for members that are a little behind.
TUNABLE(std::size_t, kLogEntriesMax, 2048, 16);
constexpr std::size_t kLogBytesMax = 2U << 20;
/// On a full disk: else the logs of all arcs together could fill what is kept for deletions.
TUNABLE(std::size_t, kShortLogEntriesMax, 128, 16);
constexpr std::size_t kShortLogBytesMax = 128U << 10;
/// A leader keeps what a silent member has missed, until all long logs of the node take so much of the disk.
TUNABLE(std::size_t, kKeptLogBytesMax, 1U << 30, 1);
/// An entry takes so much memory after its payload was evicted.
constexpr std::size_t kEvictedEntryBytes = 64;
/// What a follower applies nobody waits for: all of such a while goes together.
constexpr Duration kFollowersWait = 50ms;

struct ToApply {
  ArcNumber arc;
  std::uint64_t index;
  EntryKind kind;
  std::string operation;
};

struct Work {
  std::shared_ptr<const StateMachine> machine;
  std::vector<ToApply> entries;
  Batch cuts;
  // What came of it.
  std::vector<std::string> answers;  ///< One for each entry.
  std::optional<ArcNumber> unreadable;
};

/// Runs on the disk's thread; once more when the disk was full.
Batch apply_all(Work& work, const RecordView& view) {
  work.answers.clear();
  work.unreadable.reset();
  Overlay overlay(view);
  std::map<ArcNumber, std::uint64_t> last;
  for (const auto& entry : work.entries) {
    ArcRecords records(entry.arc, overlay);
    auto& answer = work.answers.emplace_back();
    const auto apply = [&] { answer = work.machine->apply(entry.arc, records, entry.index, entry.operation); };
    if (is_operation(entry.kind) && !ArcRecords::guard(apply)) {
      work.unreadable = entry.arc;
      return {};
    }
    last[entry.arc] = entry.index;
  }
  auto batch = overlay.take();
  for (const auto& [number, index] : last) put_applied(batch, number, index);
  const auto& cuts = work.cuts;
  batch.erased.insert(batch.erased.end(), cuts.erased.begin(), cuts.erased.end());
  batch.changes.insert(batch.changes.end(), cuts.changes.begin(), cuts.changes.end());
  return batch;
}

bool is_long(const RaftLog& log) {
  return log.size() >= kLogEntriesMax || log.bytes() >= kLogBytesMax;
}

void evict_applied(Arc& arc) {
  if (arc.raft && !arc.raft->passive() && !arc.replacing && arc.hashing == 0)
    arc.raft->evict(std::min(arc.applied, arc.raft->log().last()));
}
}  // namespace

Applier::Applier(Runtime& runtime, Disk& disk, std::shared_ptr<const StateMachine> machine, std::size_t log_memory,
                 Hooks hooks)
    : runtime_(runtime),
      disk_(disk),
      machine_(std::move(machine)),
      log_memory_(log_memory),
      hooks_(std::move(hooks)),
      tasks_(runtime) {}

void Applier::start() {
  tasks_.spawn("apply", loop());
}

awaitable<void> Applier::stop() {
  tasks_.stop();
  co_await tasks_.join();
  arcs_.clear();
}

void Applier::add(ArcPtr arc) {
  urgent_ |= arc->raft->role() != Raft::Role::follower;
  if (arcs_.empty() || urgent_) added_.notify_all();
  arcs_[arc->number] = std::move(arc);
}

std::uint64_t Applier::cut_point(const Arc& arc) const {
  const auto& log = arc.raft->log();
  const bool is_too_long = short_logs_ ? log.size() >= kShortLogEntriesMax || log.bytes() >= kShortLogBytesMax
                                       : is_long(log) || (lacks_memory_ && log.size() >= kShortLogEntriesMax);
  if (!is_too_long) return 0;
  // A damaged replica goes on applying while it stages a snapshot, which is useless once the log begins after it.
  if (keeps_for_copies_ && arc.fetching) return 0;
  auto up_to = std::min({arc.applied, arc.raft->stable(), log.base() + log.size() / 2});
  if (keeps_for_copies_ && arc.keep_log_until > runtime_.now()) {
    REACHED_IF(arc.keep_log_from < up_to, "log is kept for a snapshot transfer");
    up_to = std::min(up_to, arc.keep_log_from);
  }
  // Cutting less than half would leave a tombstone for every few entries while a member catches up.
  const bool is_needed = keeps_missed_ && !short_logs_ && arc.raft->needed_after() < up_to;
  REACHED_IF(is_needed, "log is kept for a member that is behind");
  return is_needed || up_to <= log.base() ? 0 : up_to;
}

void Applier::trim_logs(const std::map<ArcNumber, ArcPtr>& arcs) {
  std::size_t memory = 0, kept_bytes = 0;
  for (const auto& [number, arc] : arcs) {
    if (!arc->raft) continue;
    evict_applied(*arc);
    const auto& log = arc->raft->log();
    // A short log is never cut, so it counts among the fixed cost of its arc (MemoryBudget::needed_for).
    memory += (log.size() - std::min(log.size(), kShortLogEntriesMax)) * kEvictedEntryBytes;
    if (arc->leads() && is_long(log)) kept_bytes += log.bytes();
  }
  // What is cheapest to do without goes first: a member that has missed too much gets a snapshot, and one whose
  // snapshot is outrun by the log must begin again.
  lacks_memory_ = memory >= log_memory_ / 4;
  keeps_missed_ = memory < log_memory_ / 4 * 3 && kept_bytes < kKeptLogBytesMax;
  keeps_for_copies_ = memory < log_memory_;
  REACHED_IF(lacks_memory_, "logs are cut for lack of memory");
  for (const auto& [number, arc] : arcs)
    if (arc->raft && !arc->applying && !arc->replacing && cut_point(*arc) != 0) add(arc);
}

awaitable<void> Applier::loop() {
  for (;;) {
    while (arcs_.empty()) co_await added_.wait();
    const auto until = runtime_.now() + kFollowersWait;
    while (!urgent_ && runtime_.now() < until) co_await added_.wait_for(runtime_, until - runtime_.now());
    urgent_ = false;
    if (!co_await round()) co_return;
  }
}

awaitable<bool> Applier::round() {
  struct Part {
    ArcPtr arc;
    std::shared_ptr<Raft> raft;
    std::vector<std::pair<std::uint64_t, std::uint64_t>> entries;  ///< Index and term.
  };
  auto work = std::make_shared<Work>(machine_);  // Shared with a plan that outlives a cancelled wait.
  auto& entries = work->entries;
  std::vector<Part> parts;
  std::size_t bytes = 0;
  while (!arcs_.empty() && entries.size() < kRoundEntriesMax && bytes < kRoundBytesMax) {
    auto arc = arcs_.extract(arcs_.begin()).mapped();
    if (!arc->raft || arc->replacing || arc->raft->passive() || arc->broken) continue;
    const auto& log = arc->raft->log();
    Part part{arc, arc->raft, {}};
    for (auto index = arc->applied + 1; index <= arc->raft->committed_here() && index > log.evicted(); ++index) {
      const auto& entry = log.at(index);
      entries.push_back({arc->number, index, entry.kind, entry.payload});
      part.entries.emplace_back(index, entry.term);
      bytes += entry.payload.size();
    }
    if (part.entries.empty() && cut_point(*arc) == 0) continue;
    arc->applying = true;
    parts.push_back(std::move(part));
  }
  REACHED_IF(entries.size() >= kRoundEntriesMax, "round of applied entries is full");
  if (parts.empty()) co_return true;
  for (auto& part : parts)
    if (const auto up_to = cut_point(*part.arc); up_to != 0) {
      REACHED("log is compacted");
      REACHED_IF(short_logs_, "log is compacted for a full disk");
      compact_log(work->cuts, *part.arc, up_to);
    }

  Result<void> written;
  for (;;) {
    written = co_await when_room(
        runtime_, [&] { return disk_.update([work](const RecordView& view) { return apply_all(*work, view); }); },
        [this](const Error&) { full_ = true; });
    if (!work->unreadable || (!written && written.code() != Errc::corrupt)) break;
    // Nothing was written. The other arcs go on without this one.
    REACHED("entry needs a damaged record");
    auto& part = *std::ranges::find(parts, *work->unreadable, [](const Part& one) { return one.arc->number; });
    part.entries.clear();
    std::erase_if(entries, [&](const ToApply& entry) { return entry.arc == part.arc->number; });
    hooks_.broken(part.arc, written ? ArcRecords::checksum_error() : written.error());
  }
  full_ = false;
  for (auto& part : parts) part.arc->applying = false;
  if (!written) {
    for (auto& part : parts) part.arc->changed.notify_all();
    if (written.code() != Errc::cancelled) hooks_.fatal(written.error());
    co_return false;
  }
  std::size_t answer = 0;
  for (auto& part : parts) {
    auto& arc = *part.arc;
    bool answer_lost = false;
    for (const auto& [index, term] : part.entries) {
      auto& text = work->answers[answer++];
      if (part.raft != arc.raft) continue;
      arc.applied = index;
      auto waiter = arc.waiting.find(index);
      if (waiter == arc.waiting.end()) continue;
      auto waiting = std::move(waiter->second);
      arc.waiting.erase(waiter);
      answer_lost |= waiting.done.abandoned();
      if (waiting.term == term)
        waiting.done.set(std::move(text));
      else
        waiting.done.set(Error{
            Errc::not_owner, fmt::format("the leader of arc {} changed before the request was committed", arc.number)});
    }
    evict_applied(arc);
    arc.changed.notify_all();
    hooks_.applied(part.arc);
    if (answer_lost) hooks_.answer_lost(arc.number);
  }
  co_return true;
}

}  // namespace chordfs
