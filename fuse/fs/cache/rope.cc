#include "fuse/fs/cache/rope.h"

#include <algorithm>
#include <utility>

namespace chordfs::fs {

void Rope::freeze() {
  if (tail_.empty()) return;
  runs_bytes_ += tail_.size();
  runs_.push_back(Bytes::take(std::exchange(tail_, {})));
}

void Rope::borrow(Bytes bytes) {
  freeze();
  runs_bytes_ += bytes.size();
  runs_.push_back(std::move(bytes));
  has_borrowed_ = true;
}

std::string& Rope::text() {
  if (!runs_.empty()) *this = Rope(copy(0, size()));
  return tail_;
}

std::string Rope::copy(std::size_t offset, std::size_t length) const {
  std::string bytes;
  bytes.reserve(length);
  const auto add = [&](std::string_view run) {
    const auto skipped = std::min(offset, run.size());
    bytes += run.substr(skipped, length - bytes.size());
    offset -= skipped;
  };
  for (const auto& run : runs_) add(run.view());
  add(tail_);
  return bytes;
}

Bytes Rope::slice(std::size_t offset, std::size_t length) const {
  const bool is_in_first = !runs_.empty() && offset + length <= runs_.front().size();
  return is_in_first ? runs_.front().slice(offset, length) : Bytes::take(copy(offset, length));
}

Bytes Rope::join() const {
  return has_borrowed_ ? Bytes::take(copy(0, size())) : slice(0, size());
}

}  // namespace chordfs::fs
