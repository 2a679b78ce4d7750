#include "daemon/store/records/real_scan.h"

#include <rocksdb/db.h>
#include <rocksdb/perf_context.h>
#include <rocksdb/perf_level.h>

#include "daemon/store/records/checked_iterator.h"

namespace chordfs {

namespace {

/// What a scan that must not wait steps over between two records, and how many empty ranges it passes there. RocksDB
/// also counts older values, of which a deleted record may have several: what is too short to be noted must fit.
constexpr std::uint64_t kStepsInMemoryMax = 16 * EmptyRanges::kStepsMin;
constexpr int kRangesInMemoryMax = 16;

/// Counts the deleted records that iterators of this thread step over.
class StepCounter {
 public:
  StepCounter() : level_(rocksdb::GetPerfLevel()) { rocksdb::SetPerfLevel(rocksdb::PerfLevel::kEnableCount); }
  ~StepCounter() { rocksdb::SetPerfLevel(level_); }
  StepCounter(const StepCounter&) = delete;

  void restart() { before_ = context_->internal_delete_skipped_count; }
  std::uint64_t steps() const { return context_->internal_delete_skipped_count - before_; }

 private:
  rocksdb::PerfLevel level_;
  const rocksdb::PerfContext* context_ = rocksdb::get_perf_context();
  std::uint64_t before_ = context_->internal_delete_skipped_count;
};

}  // namespace

RealScan::RealScan(rocksdb::DB& db, const rocksdb::ReadOptions& options, SharedRanges& empty,
                   EmptyRanges::Moment moment)
    : db_(db), options_(options), empty_(empty), moment_(moment) {
  if (in_memory()) options_.max_skippable_internal_keys = kStepsInMemoryMax;
}

rocksdb::Status RealScan::run(std::string_view from, std::string_view to, const Visit& visit) {
  gap_.from = from;
  for (std::string begin(from); begin < to;) {
    const auto empty = empty_.locked([&](const auto& ranges) { return ranges.next(begin, to, moment_); });
    if (!empty) {
      if (!run_part(begin, to, visit)) return status_;
      break;
    }
    if (begin < empty->from && !run_part(begin, empty->from, visit)) return status_;
    gap_.passed += empty->steps;
    if (++gap_.ranges > kRangesInMemoryMax && in_memory()) return rocksdb::Status::Incomplete();
    begin = empty->to;
  }
  end_gap(to);
  return status_;
}

bool RealScan::run_part(std::string_view from, std::string_view to, const Visit& visit) {
  const rocksdb::Slice bound(to);
  options_.iterate_upper_bound = &bound;
  StepCounter counter;
  CheckedIterator at(db_, options_, from);
  for (; at.valid(); at.next()) {
    const auto key = at.key().ToStringView();
    gap_.stepped += counter.steps() + at.take_skipped();
    if (gap_.stepped > 0 || gap_.ranges > 0) end_gap(key);
    gap_.from.assign(key).push_back('\0');
    if (!visit(key, at.value().ToStringView())) return false;
    counter.restart();  // `visit` may have read other records.
  }
  gap_.stepped += counter.steps() + at.take_skipped();
  status_ = at.status();
  return status_.ok();
}

/// Notes the gap if that spares the next scan something.
void RealScan::end_gap(std::string_view to) {
  const auto steps = gap_.passed + gap_.stepped;
  // What is said of memory alone is nothing to build on.
  if ((gap_.stepped > 0 || gap_.ranges > 1) && steps >= EmptyRanges::kStepsMin && !in_memory())
    empty_.locked([&](auto& ranges) { ranges.note({gap_.from, std::string(to), steps}, moment_); });
  gap_.passed = gap_.stepped = 0;
  gap_.ranges = 0;
}

}  // namespace chordfs
