#pragma once
// Each arc has one placement table for each storage class. The number of a table is stored and sent: in the names of
// block files, in the block index and in requests. For the default class it is the number of the arc. Pure; any thread.

#include <fmt/format.h>

#include <array>
#include <bitset>
#include <compare>
#include <cstdint>
#include <string>

#include "proto/id/id.h"

namespace chordfs {

using ClassNumber = std::uint32_t;
inline constexpr ClassNumber kDefaultClass = 0, kClassesMax = 16;
using ClassSet = std::bitset<kClassesMax>;
using BytesByClass = std::array<std::uint64_t, kClassesMax>;

class TableId {
 public:
  constexpr TableId() = default;
  /// An arc stands for its table of the default class. A table never passes for an arc.
  // NOLINTNEXTLINE(google-explicit-constructor)
  constexpr TableId(ArcNumber arc, ClassNumber storage_class = kDefaultClass)
      : number_(storage_class << ArcMap::kBitsMax | arc) {}
  static constexpr TableId from_number(std::uint32_t number) { return {number}; }

  constexpr std::uint32_t number() const { return number_; }
  constexpr ArcNumber arc() const { return number_ & ((1U << ArcMap::kBitsMax) - 1); }
  constexpr ClassNumber storage_class() const { return number_ >> ArcMap::kBitsMax; }
  constexpr bool is_default() const { return storage_class() == kDefaultClass; }
  constexpr bool is_among(ArcNumber arcs) const { return arc() < arcs && storage_class() < kClassesMax; }
  /// Tables are ordered by class, and then by arc.
  constexpr TableId next() const { return from_number(number_ + 1); }

  friend constexpr auto operator<=>(const TableId&, const TableId&) = default;
  friend std::size_t hash_value(const TableId& id) { return id.number_; }

 private:
  std::uint32_t number_ = 0;
};

/// Returns the table that a message names.
template <class Message>
TableId table_in(const Message& message) {
  return TableId::from_number(message.table());
}

}  // namespace chordfs

/// Follows the word "arc" in a message: "7", or "7 (storage class 2)".
template <>
struct fmt::formatter<chordfs::TableId> : fmt::formatter<std::string> {
  auto format(chordfs::TableId id, format_context& context) const {
    return formatter<std::string>::format(
        id.is_default() ? std::to_string(id.arc()) : fmt::format("{} (storage class {})", id.arc(), id.storage_class()),
        context);
  }
};
