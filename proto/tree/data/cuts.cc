#include "proto/tree/data/cuts.h"

#include <algorithm>

#include "proto/base/bytes.h"
#include "proto/tree/records/keys.h"

namespace chordfs::tree {

namespace {
constexpr std::size_t kRangeBytes = 16;
}

Cuts Cuts::of(const Records& records, std::uint64_t ino) {
  Cuts cuts;
  const auto value = records.get(orphan_key(ino));
  for (std::string_view left = value ? *value : std::string_view(); !left.empty(); left.remove_prefix(kRangeBytes))
    cuts.add({read_u64(left), read_u64(left.substr(8))});
  return cuts;
}

std::string Cuts::value() const {
  std::string value;
  for (auto [from, to] : all()) {
    append_u64(value, from);
    append_u64(value, to);
  }
  return value;
}

bool Cuts::is_value(std::string_view value) {
  if (value.size() % kRangeBytes != 0) return false;
  for (std::uint64_t last = 0; !value.empty(); value.remove_prefix(kRangeBytes)) {
    const auto from = read_u64(value), to = read_u64(value.substr(8));
    if (from >= to || (last != 0 && from <= last)) return false;
    last = to;
  }
  return true;
}

}  // namespace chordfs::tree
