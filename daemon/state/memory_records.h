#pragma once
// The records of an arc in a std::map: what a tree runs on where no disk is wanted. Thread: its owner's.

#include <map>
#include <optional>
#include <string>

#include "daemon/state/state_machine.h"

namespace chordfs {

class MemoryRecords final : public MutableRecords {
 public:
  using Map = std::map<std::string, std::string, std::less<>>;

  std::optional<std::string> get(std::string_view key) const override {
    auto at = map_.find(key);
    return at == map_.end() ? std::nullopt : std::optional(at->second);
  }
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    for (auto at = map_.lower_bound(from); at != map_.end() && (to.empty() || at->first < to); ++at)
      if (!visit(at->first, at->second)) return;
  }
  void put(std::string_view key, std::string value) override {
    const auto [at, is_new] = map_.try_emplace(std::string(key));
    bytes_ += (is_new ? key.size() : 0) + value.size() - at->second.size();
    at->second = std::move(value);
  }
  void erase(std::string_view key) override {
    auto at = map_.find(key);
    if (at == map_.end()) return;
    bytes_ -= at->first.size() + at->second.size();
    map_.erase(at);
  }
  /// All keys in [from, to).
  void erase(std::string_view from, std::string_view to) {
    for (auto at = map_.lower_bound(from); at != map_.end() && at->first < to; at = map_.erase(at))
      bytes_ -= at->first.size() + at->second.size();
  }

  const Map& map() const { return map_; }
  /// Of all keys and values.
  std::size_t bytes() const { return bytes_; }

 private:
  Map map_;
  std::size_t bytes_ = 0;
};

}  // namespace chordfs
