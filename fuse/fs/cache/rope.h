#pragma once
// A Rope is a run of bytes that is copied into one piece only when that is needed. It may borrow memory that must be
// given back soon, so join() returns none of that. It is a plain value.

#include <string>
#include <string_view>
#include <vector>

#include "proto/base/bytes.h"

namespace chordfs::fs {

class Rope {
 public:
  Rope() = default;
  explicit Rope(std::string bytes) : tail_(std::move(bytes)) {}
  explicit Rope(Bytes bytes) : runs_bytes_(bytes.size()), runs_{std::move(bytes)} {}

  std::size_t size() const { return runs_bytes_ + tail_.size(); }
  void borrow(Bytes bytes);
  /// Returns all bytes, to be changed in place.
  std::string& text();
  /// Returns the last bytes that are not shared, to be appended to.
  std::string& tail() { return tail_; }
  /// From now on slices and copies share the memory.
  void freeze();

  Bytes slice(std::size_t offset, std::size_t length) const;
  Bytes join() const;

 private:
  std::string copy(std::size_t offset, std::size_t length) const;

  std::size_t runs_bytes_ = 0;
  std::vector<Bytes> runs_;
  std::string tail_;
  bool has_borrowed_ = false;
};

}  // namespace chordfs::fs
