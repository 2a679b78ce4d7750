#pragma once
// Slots: divides a piece of memory into slots, so that another process finds all of them again, at whichever
// instruction this one is killed.
//
// The memory is a table, then slabs. Each slab has slots of one size: kSlabBytes, a half of that, a quarter, … The
// table says which size, and how many slots of the slab have ever been used; the first word of a slot is 0 when it is
// counted there. What is free is known only to the process.
//
// Owner: Memos. Thread: the Runtime's. Each call but the constructor and trim() takes a constant time.

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <vector>

namespace chordfs::fs {

/// A sixteenth more than a power of two, because that is what programs write, and each write has a head. It is a
/// multiple of every size of a page.
inline constexpr std::size_t kSlabBytes = 17U << 16;

/// Writes a word after all that was written before, and before all that is written later.
void publish(std::uint64_t& word, std::uint64_t value);

class Slots {
 public:
  using Slot = std::span<char>;

  /// `memory` is zeros, or as another Slots has left it. Of each slot in it, `keep` says whether it stays in use.
  Slots(std::span<char> memory, const std::function<bool(Slot)>& keep);

  /// Empty: there is no room. A slot that was given back still has its contents.
  Slot take(std::size_t bytes);
  void give(Slot slot);
  /// Passes `release` the slabs that were not used since the last call. It may turn them into zeros.
  void trim(const std::function<void(std::span<char>)>& release);

 private:
  static constexpr std::size_t kSizes = 14;
  struct Row {
    std::uint64_t halvings, used;
  };
  struct Slab {
    std::vector<char*> free;
    std::size_t taken = 0;
    int trims = 0;  ///< Since it was last used.
  };

  char* start_of(std::size_t slab) const { return first_ + slab * kSlabBytes; }
  bool is_full(std::size_t slab) const { return slabs_[slab].taken == std::size_t{1} << table_[slab].halvings; }
  bool begin_slab(std::size_t halvings);
  void end_slab(std::size_t slab);

  std::span<Row> table_;
  char* first_ = nullptr;
  std::vector<Slab> slabs_;                              ///< Up to the last one that was ever used.
  std::array<std::set<std::size_t>, kSizes> with_room_;  ///< By halvings.
  std::vector<std::size_t> empty_;
};

}  // namespace chordfs::fs
