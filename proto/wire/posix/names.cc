#include "proto/wire/posix/names.h"

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>

#include "proto/base/bytes.h"
#include "proto/wire/limits.h"

namespace chordfs {

bool is_name(std::string_view name) {
  return !name.empty() && name.size() <= kNameBytesMax && name != "." && name != ".." &&
         name.find_first_of(std::string_view("/\0", 2)) == std::string_view::npos;
}

std::uint64_t name_hash(std::string_view name) {
  // One change asks a dozen times for the hash of its name, a rename for those of two.
  struct Hashed {
    std::string name;
    std::optional<std::uint64_t> hash;
  };
  thread_local std::array<Hashed, 2> last;
  for (const auto& one : last)
    if (one.hash && one.name == name) return *one.hash;
  const auto hash = std::min(Id::hash(name).top() >> 1, kNameHashMax);
  std::swap(last[0], last[1]);
  last[0].name = name;
  last[0].hash = hash;
  return hash;
}

ArcNumber arc_of_partition(const ArcMap& arcs, std::uint64_t dir, std::uint64_t from) {
  if (from == 0) return arcs.bits() == 0 ? 0 : static_cast<ArcNumber>(dir >> (64 - arcs.bits()));
  std::string key = "partition";
  append_u64(key, dir);
  append_u64(key, from);
  return arcs.arc_of(Id::hash(key));
}

}  // namespace chordfs
