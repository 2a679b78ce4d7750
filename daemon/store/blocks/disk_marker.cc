#include "daemon/store/blocks/disk_marker.h"

#include <charconv>
#include <cstdint>

#include "proto/base/bytes.h"
#include "proto/wire/storage_class.h"

namespace chordfs {

namespace {

/// Reads the 32 hexadecimal digits that follow `label`.
std::optional<Uuid> uuid_after(std::string_view line, std::string_view label) {
  const auto found = line.find(label);
  if (found == std::string_view::npos) return std::nullopt;
  std::string bytes;
  for (auto rest = line.substr(found + label.size()); bytes.size() < Uuid::kBytes; rest.remove_prefix(2)) {
    std::uint8_t byte = 0;
    if (rest.size() < 2 || std::from_chars(rest.begin(), rest.begin() + 2, byte, 16).ptr != rest.begin() + 2)
      return std::nullopt;
    bytes.push_back(static_cast<char>(byte));
  }
  Uuid uuid;
  return Uuid::parse(bytes, uuid) ? std::optional(uuid) : std::nullopt;
}

constexpr std::string_view kDiskLabel = "ChordFS disk ", kTagLabel = " tag ", kGuessLabel = " (guessed)";

}  // namespace

DiskOwner DiskOwner::parse(std::string_view line) {
  const auto ring = uuid_after(line, "ring "), node = uuid_after(line, " node ");
  return ring && node ? DiskOwner{*ring, *node} : DiskOwner();
}

std::string DiskOwner::text() const {
  return "ring " + ring.hex() + " node " + node.hex();
}

wire::DiskTag tag_in_marker(std::string_view line) {
  wire::DiskTag tag;
  const auto found = line.find(kTagLabel);
  if (found == std::string_view::npos) return tag;
  const auto rest = line.substr(found + kTagLabel.size()), name = rest.substr(0, rest.find(' '));
  if (!check_tag(name)) return tag;
  tag.set_name(std::string(name));
  tag.set_is_guess(rest.ends_with(kGuessLabel));
  return tag;
}

std::string owner_line(const DiskOwner& owner, const wire::DiskTag& tag) {
  if (owner.ring.empty()) return {};
  return owner.text().append(kTagLabel).append(tag.name()).append(tag.is_guess() ? kGuessLabel : "");
}

std::string marker_of(std::string_view identity) {
  return std::string(kDiskLabel) + hex(identity);
}

std::optional<Uuid> identity_in_marker(std::string_view marker) {
  return uuid_after(marker, kDiskLabel);
}

}  // namespace chordfs
