#include "fuse/fs/core/partition_times.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "proto/base/at_end.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/wire/posix/ctime.h"

namespace chordfs::fs {

namespace {
/// This outlasts a failover. A time from a clock that is ahead hides later changes for no longer.
constexpr Duration kPartitionTimeKeptFor = 5s;
constexpr Duration kPartitionFlushWaitMax = 1s;
}  // namespace

PartitionTimes::Directory* PartitionTimes::find(Ino dir) {
  auto* known = directories_.find(dir);
  return known != nullptr && client_.runtime().now() < known->expires ? known : nullptr;
}

bool PartitionTimes::note_change(Ino dir, std::int64_t time) {
  auto& runtime = client_.runtime();
  if (time == 0 || time > runtime.wall_now() + static_cast<std::int64_t>(kClocksDiffer)) return false;
  if (find(dir) == nullptr) directories_.put(dir, {});
  auto& known = *directories_.find(dir);
  if (time < known.changed) return false;
  known.expires = runtime.now() + kPartitionTimeKeptFor;
  return std::exchange(known.changed, time) != time;
}

void PartitionTimes::note_own_change(const wire::Transaction& transaction, const wire::Answer& answer) {
  // The inode that has got or lost the name has the time of that by the ring's clock.
  std::int64_t time = answer.attrs().empty() ? client_.runtime().wall_now() : 0;
  for (const auto& attr : answer.attrs()) time = std::max(time, attr.ctime());
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      if (step.set_attr().has_mtime()) directories_.erase(step.set_attr().ino());
      const auto dir = step.has_insert() ? step.insert().dir() : step.remove().dir();
      if (dir == 0 || client_.arc_of_ino(dir) == part.arc()) continue;
      note_change(dir, time);
      if (auto* known = find(dir)) known->unflushed.insert(part.arc());
    }
}

void PartitionTimes::apply_to(wire::Attr& attr) {
  const auto* known = attr.type() == wire::FILE_DIRECTORY ? find(attr.ino()) : nullptr;
  // A later ctime may be that of utimes(2), whose mtime stays.
  if (known == nullptr || known->changed <= attr.ctime()) return;
  attr.set_mtime(known->changed);
  attr.set_ctime(known->changed);
}

awaitable<void> PartitionTimes::send_flush(Ino dir, std::vector<ArcNumber> arcs) {
  REACHED("sync flushes the times of a split directory");
  const AtEnd end([this, flush = flushes_.emplace(dir, ++last_flush_).first] {
    flushes_.erase(flush);
    flushed_.notify_all();
  });
  wire::Query query;
  query.mutable_read_partitions()->set_dir(dir);
  query.mutable_read_partitions()->set_flush_times(true);
  const auto flush_one = [&](std::size_t i) -> awaitable<Result<void>> {
    // Nodes before version 0.5 refuse this.
    std::ignore = co_await client_.query(arcs[i], query);
    co_return Result<void>();
  };
  std::ignore = co_await at_once(client_.runtime(), arcs.size(), arcs.size(), flush_one);
}

awaitable<void> PartitionTimes::flush(Ino dir, TaskGroup& tasks) {
  auto* known = find(dir);
  if (known == nullptr || tasks.stopping()) co_return;
  if (const auto arcs = std::exchange(known->unflushed, {}); !arcs.empty())
    tasks.spawn("flush a directory's times", send_flush(dir, {arcs.begin(), arcs.end()}));
  // An earlier sync of another program may have taken this one's changes along.
  const auto last = last_flush_;
  auto& runtime = client_.runtime();
  const auto until = runtime.now() + kPartitionFlushWaitMax;
  while (flushes_.lower_bound({dir, 0}) != flushes_.upper_bound({dir, last}) && runtime.now() < until)
    co_await flushed_.wait_for(runtime, until - runtime.now());
}

}  // namespace chordfs::fs
