#include "fuse/fs/handoff/written.h"

namespace chordfs::fs {

void WriteRecords::add(Memo memo) {
  bytes_ += memo.bytes();
  if (memo) memos_.push_back(std::move(memo));
}

std::uint64_t WriteRecords::last_before(std::uint64_t end) const {
  std::uint64_t number = 0;
  for (const auto& memo : memos_) {
    if (memo.head().written().offset() + memo.body().size() > end) break;
    number = memo.number();
  }
  return number;
}

void WriteRecords::forget_up_to(std::uint64_t number) {
  while (!memos_.empty() && memos_.front().number() <= number) {
    bytes_ -= memos_.front().bytes();
    memos_.pop_front();
  }
}

void WriteRecords::forget_after(std::uint64_t number) {
  while (!memos_.empty() && memos_.back().number() > number) {
    bytes_ -= memos_.back().bytes();
    memos_.pop_back();
  }
}

std::int64_t WriteRecords::grown() {
  return static_cast<std::int64_t>(bytes_ - std::exchange(counted_, bytes_));
}

}  // namespace chordfs::fs
