#include "proto/wire/names.h"

#include <algorithm>
#include <string>

#include "proto/base/bytes.h"
#include "proto/wire/limits.h"

namespace chordfs {

bool is_name(std::string_view name) {
  return !name.empty() && name.size() <= kNameBytesMax && name != "." && name != ".." &&
         name.find_first_of(std::string_view("/\0", 2)) == std::string_view::npos;
}

std::uint64_t name_hash(std::string_view name) {
  return std::min(Id::hash(name).top() >> 1, kNameHashMax);
}

ArcNumber arc_of_partition(const ArcMap& arcs, std::uint64_t dir, std::uint64_t from) {
  if (from == 0) return arcs.bits() == 0 ? 0 : static_cast<ArcNumber>(dir >> (64 - arcs.bits()));
  std::string key = "partition";
  append_u64(key, dir);
  append_u64(key, from);
  return arcs.arc_of(Id::hash(key));
}

}  // namespace chordfs
