#include "fuse/fs/handoff/slots.h"

#include <algorithm>
#include <atomic>
#include <bit>

namespace chordfs::fs {

void publish(std::uint64_t& word, std::uint64_t value) {
  // A process is killed between two instructions, as if by a signal handler: only the compiler could reorder.
  std::atomic_signal_fence(std::memory_order_seq_cst);
  std::atomic_ref(word).store(value, std::memory_order_relaxed);
  std::atomic_signal_fence(std::memory_order_seq_cst);
}

Slots::Slots(std::span<char> memory, const std::function<bool(Slot)>& keep) {
  const auto count = memory.size() / (kSlabBytes + sizeof(Row));
  table_ = {reinterpret_cast<Row*>(memory.data()), count};
  // Counted from the end, slabs begin with a page if the memory ends with one.
  first_ = memory.data() + memory.size() - count * kSlabBytes;
  for (std::size_t slab = 0; slab < count; ++slab)
    if (table_[slab].used > 0) slabs_.resize(slab + 1);
  for (std::size_t slab = 0; slab < slabs_.size(); ++slab) {
    const auto bytes = kSlabBytes >> table_[slab].halvings;
    for (std::size_t i = 0; i < table_[slab].used; ++i) {
      auto* slot = start_of(slab) + i * bytes;
      if (keep({slot, bytes}))
        ++slabs_[slab].taken;
      else
        slabs_[slab].free.push_back(slot);
    }
    if (slabs_[slab].taken == 0)
      end_slab(slab);
    else if (!is_full(slab))
      with_room_.at(table_[slab].halvings).insert(slab);
  }
}

bool Slots::begin_slab(std::size_t halvings) {
  if (empty_.empty()) {
    if (slabs_.size() == table_.size()) return false;
    empty_.push_back(slabs_.size());
    slabs_.emplace_back();
  }
  const auto slab = empty_.back();
  empty_.pop_back();
  publish(table_[slab].halvings, halvings);
  publish(table_[slab].used, 0);
  slabs_[slab] = {};
  with_room_[halvings].insert(slab);
  return true;
}

void Slots::end_slab(std::size_t slab) {
  with_room_.at(table_[slab].halvings).erase(slab);
  // One slot stays counted, which is the same in every size: by it the next process knows that the slab takes memory.
  publish(table_[slab].used, std::min<std::uint64_t>(table_[slab].used, 1));
  slabs_[slab] = {};
  empty_.push_back(slab);
}

Slots::Slot Slots::take(std::size_t bytes) {
  if (bytes > kSlabBytes) return {};
  const auto halvings = std::min<std::size_t>(std::bit_width(kSlabBytes / bytes), kSizes) - 1;
  auto& with_room = with_room_[halvings];
  if (with_room.empty() && !begin_slab(halvings)) return {};
  const auto number = *with_room.begin();
  const auto size = kSlabBytes >> halvings;
  auto& slab = slabs_[number];
  if (slab.free.empty()) {
    auto& used = table_[number].used;
    slab.free.push_back(start_of(number) + used * size);
    publish(*reinterpret_cast<std::uint64_t*>(slab.free.back()), 0);
    publish(used, used + 1);
  }
  const Slot slot(slab.free.back(), size);
  slab.free.pop_back();
  ++slab.taken;
  if (is_full(number)) with_room.erase(number);
  return slot;
}

void Slots::give(Slot slot) {
  const auto number = static_cast<std::size_t>(slot.data() - first_) / kSlabBytes;
  auto& with_room = with_room_[table_[number].halvings];
  auto& slab = slabs_[number];
  if (is_full(number)) with_room.insert(number);
  slab.free.push_back(slot.data());
  // The last slab of a size stays until trim(): most slots are given back before the next is taken.
  if (--slab.taken == 0 && with_room.size() > 1) end_slab(number);
}

void Slots::trim(const std::function<void(std::span<char>)>& release) {
  for (const auto& with_room : with_room_)
    for (auto slab : std::set(with_room))
      if (slabs_[slab].taken == 0) end_slab(slab);
  for (auto slab : empty_) {
    if (table_[slab].used == 0 || ++slabs_[slab].trims < 2) continue;
    release({start_of(slab), kSlabBytes});
    publish(table_[slab].used, 0);
  }
}

}  // namespace chordfs::fs
