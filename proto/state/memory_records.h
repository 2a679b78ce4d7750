#pragma once
// The records of an arc in memory: what a tree runs on where no disk is wanted. Thread: its owner's.

#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <climits>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "proto/state/state_machine.h"

namespace chordfs {

class MemoryRecords final : public MutableRecords {
 public:
  using Map = std::map<std::string, std::string, std::less<>>;

  MemoryRecords() = default;
  MemoryRecords(const MemoryRecords& other) { *this = other; }
  MemoryRecords(MemoryRecords&&) = default;
  MemoryRecords& operator=(MemoryRecords&&) = default;
  MemoryRecords& operator=(const MemoryRecords& other) {
    if (this == &other) return *this;
    map_ = other.map_;
    bytes_ = other.bytes_;
    by_letter_ = other.by_letter_;
    index_.clear();
    for (auto at = map_.begin(); at != map_.end(); ++at) index_.emplace(at->first, at);
    return *this;
  }
  ~MemoryRecords() override = default;

  bool contains(std::string_view key) const { return index_.contains(key); }
  std::optional<std::string> get(std::string_view key) const override {
    const auto found = index_.find(key);
    return found == index_.end() ? std::nullopt : std::optional(found->second->second);
  }
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    if (has_none(from, to)) return;
    for (auto at = map_.lower_bound(from); at != map_.end() && (to.empty() || at->first < to); ++at)
      if (!visit(at->first, at->second)) return;
  }
  void put(std::string_view key, std::string value) override {
    const auto found = index_.find(key);
    const bool is_new = found == index_.end();
    const auto at = is_new ? map_.emplace(key, std::string()).first : found->second;
    if (is_new) {
      index_.emplace(at->first, at);
      ++by_letter_[letter_of(key)];
    }
    bytes_ += (is_new ? key.size() : 0) + value.size() - at->second.size();
    at->second = std::move(value);
  }
  void erase(std::string_view key) override {
    if (const auto found = index_.find(key); found != index_.end()) erase_at(found->second);
  }
  /// All keys in [from, to).
  void erase(std::string_view from, std::string_view to) {
    if (has_none(from, to)) return;
    for (auto at = map_.lower_bound(from); at != map_.end() && at->first < to;) at = erase_at(at);
  }

  const Map& map() const { return map_; }
  /// Of all keys and values, and of the index.
  std::size_t bytes() const { return bytes_ + index_.size() * sizeof(decltype(index_)::value_type); }

 private:
  static unsigned char letter_of(std::string_view key) {
    return key.empty() ? 0 : static_cast<unsigned char>(key.front());
  }
  /// Most scans are for kinds of records of which there is none at all: locks, extents, further names.
  bool has_none(std::string_view from, std::string_view to) const {
    return !to.empty() && letter_of(from) == letter_of(to) && by_letter_[letter_of(from)] == 0;
  }
  Map::iterator erase_at(Map::iterator at) {
    --by_letter_[letter_of(at->first)];
    bytes_ -= at->first.size() + at->second.size();
    index_.erase(at->first);
    return map_.erase(at);
  }

  Map map_;
  /// A change asks for a dozen single records, most of which are not there. The keys are those in map_.
  boost::unordered_flat_map<std::string_view, Map::iterator> index_;
  std::array<std::uint32_t, UCHAR_MAX + 1> by_letter_{};  ///< How many keys begin with each byte.
  std::size_t bytes_ = 0;
};

}  // namespace chordfs
