#include "daemon/arc/log_writer.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <numeric>
#include <set>

#include "daemon/arc/arc.pb.h"
#include "daemon/arc/keys.h"
#include "daemon/store/commit_when_room.h"
#include "daemon/store/records/log_record.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

namespace {
/// One sync carries at most this much, so that a flood cannot delay the first of it for long.
TUNABLE(std::size_t, kGroupEntriesMax, 1024, 2);
constexpr std::size_t kGroupBytesMax = 8U << 20;
constexpr std::size_t kTermBytes = 8;
constexpr Duration kMeasureEvery = 250ms;
}  // namespace

std::string encode_entry(ArcNumber arc, std::uint64_t index, const LogEntry& entry) {
  std::string payload;
  payload.reserve(kTermBytes + entry.payload.size());
  append_u64(payload, entry.term);
  payload += entry.payload;
  return encode_log_record(arc, index, static_cast<std::uint8_t>(entry.kind), payload);
}

Result<LogEntry> decode_entry(ArcNumber arc, std::uint64_t index, std::string_view stored) {
  TRY(auto record, decode_log_record(arc, index, stored));
  if (record.payload.size() < kTermBytes || record.kind > static_cast<std::uint8_t>(EntryKind::synced))
    return Error{Errc::corrupt, fmt::format("log entry {} of arc {} is malformed", index, arc)};
  return LogEntry{.term = read_u64(record.payload),
                  .kind = static_cast<EntryKind>(record.kind),
                  .payload = std::string(record.payload.substr(kTermBytes))};
}

void put_base(Batch& batch, ArcNumber arc, const RaftLog& log, std::uint64_t stable, bool installing) {
  disk::LogBase base;
  base.set_index(log.base());
  base.set_term(log.base_term());
  *base.mutable_view() = to_wire(log.view_at(log.base()));
  base.set_view_index(log.view_index_at(log.base()));
  base.set_stable(std::min(stable, log.base()));
  base.set_installing(installing);
  *base.mutable_term_ends() = to_wire(log.term_ends_before(log.base_term()));
  batch.put(keys::log_base(arc), seal_record(keys::log_base(arc), base.SerializeAsString()));
}

void compact_log(Batch& batch, Arc& arc, std::uint64_t up_to) {
  arc.raft->cut(up_to);
  batch.erase_range(keys::log(arc.number, 0), keys::log(arc.number, up_to + 1));
  put_base(batch, arc.number, arc.raft->log(), arc.raft->stable(), false);
}

void put_applied(Batch& batch, ArcNumber arc, std::uint64_t index) {
  std::string value;
  append_u64(value, index);
  batch.put(keys::applied(arc), std::move(value));
}

LogWriter::LogWriter(Runtime& runtime, Disk& disk, DiskWrites& writes, Hooks hooks)
    : runtime_(runtime), disk_(disk), writes_(writes), hooks_(std::move(hooks)), tasks_(runtime) {}

void LogWriter::start() {
  tasks_.spawn("log", write_loop());
  tasks_.spawn("measure the first disk", writes_.keep_measuring([this] { return measure_sync(); }));
}

awaitable<void> LogWriter::stop() {
  tasks_.stop();
  co_await tasks_.join();
  queue_.clear();
}

void LogWriter::add(ArcPtr arc, Raft::Write write) {
  auto raft = arc->raft;
  queue_.push_back({std::move(arc), std::move(raft), std::move(write)});
  added_.notify_all();
}

std::vector<LogWriter::Job> LogWriter::take_group(Batch& batch) {
  std::vector<Job> group;
  std::set<ArcNumber> arcs;
  std::size_t entries = 0, bytes = 0;
  while (!queue_.empty() && entries < kGroupEntriesMax && bytes < kGroupBytesMax) {
    auto& job = queue_.front();
    if (job.raft != job.arc->raft || job.arc->replacing) {
      queue_.pop_front();
      continue;
    }
    const auto number = job.arc->number;
    const auto& write = job.write;
    // A batch erases before it puts: what takes back an entry of this very group goes into the next.
    if ((write.truncate || write.new_base) && arcs.contains(number)) break;
    arcs.insert(number);
    REACHED_IF(write.truncate.has_value(), "log tail is erased on disk");
    if (write.truncate) batch.erase_range(keys::log(number, *write.truncate), keys::end_of_arc('l', number));
    if (write.new_base) {
      REACHED("snapshot replaces the log on disk");
      batch.erase_range(keys::log(number, 0), keys::log(number, job.raft->log().base() + 1));
      put_base(batch, number, job.raft->log(), job.raft->stable(), false);
      put_applied(batch, number, job.raft->log().base());
    }
    if (write.hard) {
      disk::HardState hard;
      hard.set_term(write.hard->term);
      hard.set_doubt(write.hard->doubt);
      if (!write.hard->vote.empty()) hard.set_vote(write.hard->vote.bytes());
      batch.put(keys::hard_state(number), seal_record(keys::hard_state(number), hard.SerializeAsString()));
    }
    for (std::size_t i = 0; i < write.entries.size(); ++i) {
      batch.put(keys::log(number, write.first + i), encode_entry(number, write.first + i, write.entries[i]));
      bytes += write.entries[i].payload.size();
      ++entries;
    }
    group.push_back(std::move(job));
    queue_.pop_front();
  }
  REACHED_IF(entries >= kGroupEntriesMax, "group commit is full");
  return group;
}

awaitable<Result<Duration>> LogWriter::measure_sync() {
  Batch batch;
  batch.put(keys::node("sync"), "");
  const auto begun = runtime_.now();
  const auto noted = writes_.begin();
  const auto written = co_await disk_.commit(std::move(batch), Sync::yes);
  if (written.code() == Errc::io_error) hooks_.fatal(written.error());
  CO_TRY_VOID(written);
  const auto took = runtime_.now() - begun;
  recent_syncs_.add(took);
  if (is_median_stale()) added_.notify_all();
  co_return took;
}

/// Without further syncs an idle node would count as slow for ever, and one that is hardly used as fast.
bool LogWriter::is_median_stale() const {
  const auto median = recent_sync();
  return median > kSyncTooSlowToLead || is_slow_disk(writes_.sync_time(), median);
}

/// Returns a session in the group that streams should yield to, or 0.
std::uint64_t LogWriter::interactive_session(const std::vector<Job>& group) const {
  if (!writes_.throttle().has_streams()) return 0;
  wire::Operation operation;
  for (const auto& job : group)
    for (const auto& entry : job.write.entries)
      if (is_operation(entry.kind) && operation.ParseFromString(entry.payload) &&
          writes_.throttle().is_interactive(operation.identity().session()))
        return operation.identity().session();
  return 0;
}

awaitable<void> LogWriter::write_loop() {
  for (;;) {
    while (queue_.empty()) {
      if (!is_median_stale())
        co_await added_.wait();
      else if (!co_await added_.wait_for(runtime_, kMeasureEvery))
        std::ignore = co_await measure_sync();
    }
    Batch batch;
    auto group = take_group(batch);
    if (group.empty()) continue;
    runtime_.counts().of(kEntriesCount) +=
        std::accumulate(group.begin(), group.end(), std::uint64_t{0},
                        [](auto sum, const Job& job) { return sum + job.write.entries.size(); });
    ++runtime_.counts().of("writes of the log");
    const bool late = relaxed_ && std::ranges::all_of(group, [](const Job& job) { return job.write.may_be_late(); });
    REACHED_IF(late, "log is written without a sync");
    const auto begun = runtime_.now();
    const auto noted = writes_.begin();
    const auto running = writes_.throttle().write_log(late ? 0 : interactive_session(group));
    auto written = co_await commit_when_room(
        runtime_, disk_, std::move(batch), late ? Sync::no : Sync::yes, hooks_.fatal, [this](const Error& error) {
          if (!std::exchange(full_, true))
            spdlog::error("{}: all changes are refused, even deletions, until you free space on this disk",
                          error.text());
        });
    if (!written) co_return;
    if (!late) {
      const auto took = runtime_.now() - begun;
      syncs_.add(took);
      writes_.note_sync(took);
      recent_syncs_.add(took);
    }
    if (std::exchange(full_, false))
      spdlog::info("the disk has free space for the Raft log again; changes are accepted");
    for (auto& job : group) {
      job.raft->persisted(job.write.id);
      if (job.raft == job.arc->raft) hooks_.written(job.arc);
    }
  }
}

}  // namespace chordfs
