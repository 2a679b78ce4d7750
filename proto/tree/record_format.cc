#include "proto/tree/record_format.h"

#include "proto/base/bytes.h"
#include "proto/tree/admin/catalog_records.h"
#include "proto/tree/data/cuts.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/lifetime/lock_pages.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/shares.h"
#include "proto/wire/block_id.h"
#include "proto/wire/limits.h"
#include "proto/wire/placement_table.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/rights.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

namespace {
constexpr std::size_t kLetter = 1, kNumber = 8, kArc = 4;
constexpr std::size_t kHolder = kArc + kNumber;
constexpr std::size_t kInviteKeyBytes = 32;

template <class Message>
bool is(std::string_view value, Message message = {}) {
  return message.ParseFromArray(value.data(), static_cast<int>(value.size()));
}

bool is_hashed_name(std::string_view hash_and_name) {
  if (hash_and_name.size() <= kNumber) return false;
  const auto name = hash_and_name.substr(kNumber);
  return name.size() <= kNameBytesMax && name_hash(name) == read_u64(hash_and_name);
}

bool is_inode(std::uint64_t ino, std::string_view value) {
  wire::Inode inode;
  return inode.ParseFromArray(value.data(), static_cast<int>(value.size())) && inode.attr().ino() == ino;
}

bool is_extent(std::uint64_t ino, std::uint64_t end, std::string_view value) {
  const bool loose = value.size() == kNumber;
  if (!loose && (value.size() != kNumber + kBlockIdBytes + 12 || ino_of_block(value.substr(kNumber)) != ino))
    return false;
  const auto length = read_u64(value);
  return length > 0 && length <= end && end <= kFileBytesMax;
}

bool is_placement(std::string_view value) {
  wire::Placement table;
  return table.ParseFromArray(value.data(), static_cast<int>(value.size())) && PlacementTable::parse(table);
}

bool is_prepared(std::string_view value) {
  if (value.empty() || !std::string_view("PCA").contains(value[0])) return false;
  return is<wire::Part>(value.substr(1));
}

bool is_lock(std::string_view key, std::string_view value) {
  if (key == dirmove_lock_key()) return value.size() == kHolder;
  if (key.starts_with("LI")) return key.size() == 2 + kNumber && value.size() == kHolder + 1;
  if (key.starts_with("LS")) return key.size() == 2 + 2 * kNumber && value.size() == kHolder + kNumber;
  return key.starts_with("LE") && key.size() > 2 + kNumber && is_hashed_name(key.substr(2 + kNumber)) &&
         value.size() == kHolder;
}

bool is_key_record(std::string_view key, std::string_view value) {
  if (key.size() < 2) return false;
  const auto rest = key.size() - 2;
  switch (key[1]) {
    case 'M':
      return rest == Uuid::kBytes && is<wire::Member>(value);
    case 'N':
      return is_member_name(key.substr(2)) && value.size() == Uuid::kBytes;
    case 'I':
      return rest == kInviteKeyBytes && is<wire::Invite>(value);
    case 'E':
      return rest == 0 ? value.size() == kNumber : rest == kNumber && is<wire::KeyEvent>(value);
    case 'R':
      return rest == 0 ? value.size() == kNumber : rest == kNumber && value.size() == Uuid::kBytes;
    case 'S':
      return rest == kNumber && value.size() == Uuid::kBytes;
    case 'L':
      return rest == 0 && value.empty();
    default:
      return false;
  }
}

bool is_removals_key(std::string_view key) {
  return key.starts_with('k') && key.size() > kLetter + kNumber && is_hashed_name(key.substr(kLetter + kNumber));
}

bool is_age(std::string_view key, std::string_view value) {
  const auto of = key_in_trash_age(key);
  if (of.empty()) return false;
  if (of.starts_with('I'))
    return of.size() == kLetter + kNumber && (value.size() == kNumber || value.size() == 2 * kNumber);
  return is_removals_key(of) && value.empty();
}

bool is_sum(std::size_t rest, std::string_view value) {
  if (rest == 0) return value.size() == kNumber;
  if (rest == kNumber) return value.size() == 2 * kAmountBytes;
  return rest == kNumber + kArc && value.size() == kAmountBytes + kNumber;
}

bool is_old_value(std::string_view stored_key, std::string_view stored) {
  if (!is_old_value_key(stored_key)) return false;
  const auto value = old_value_of(stored);
  return value ? is_record(old_value_in(stored_key).key, *value) : stored.size() == 1;
}
}  // namespace

bool is_record(std::string_view key, std::string_view value) {
  if (key.empty()) return false;
  const auto rest = key.size() - kLetter;
  switch (key[0]) {
    case 'I':
      return rest == kNumber && is_inode(number_in(key), value);
    case 'c':
      return rest == kNumber && !value.empty() && value.size() <= kInlineBytesMax;
    case 'D':
      return rest > kNumber && is_hashed_name(key.substr(kLetter + kNumber)) && value.size() == kNumber + 1;
    case 'P':
      return rest == 2 * kNumber && is<wire::Partition>(value);
    case 'Y':
      return rest == 2 * kNumber && value.size() == 2 * kNumber;
    case 'M':
      return rest == 2 * kNumber && is_extent(number_in(key), extent_end_in(key), value);
    case 'E':
      return rest == 2 * kNumber && !value.empty() && value.size() <= kLooseExtentBytesMax;
    case 'B':
      return rest == kBlockIdBytes && value.size() == 4;
    case 'X':
      return rest == kNumber && value.size() == kBlockIdBytes;
    case 'x':
      return rest == kNumber ? value.size() == kNumber : rest == kBlockIdBytes && value.empty();
    case 'O':
      return rest == kNumber && Cuts::is_value(value);
    case 'S':
      return rest == kNumber ? value.size() == kNumber : rest == 2 * kNumber && is<wire::Answer>(value);
    case 'N':
      return rest == 0 ? value.size() == kNumber : rest == kNumber;
    case 'T':
      return rest == kNumber && is<wire::QueryAnswer::Coordinated>(value);
    case 'R':
      return rest == kArc + kNumber && is_prepared(value);
    case 'K':
      return is_key_record(key, value);
    case 'L':
      return is_lock(key, value);
    case 'F':
      return is_file_lock(key, value);
    case 'H':
      return LockPages::is_page(key, value);
    case 'G':
      return rest == 2 * kNumber && (value.empty() || value.size() == kNumber);
    case 'V':
      return rest == 2 * kNumber && value.empty();
    case 'r':
      return rest == 2 * kNumber && value.size() == kNumber;
    case 'W':
      return rest == kArc && value.size() == kNumber;
    case 'v':
      return is_catalog_record(key, value);
    case 'w':
      return rest == kArc && is<wire::ClosedSessions>(value);
    case 'U':
      return rest == 0 && value.size() == 5 * kNumber;
    case 'C':
      return rest == 0 && is<wire::Settings>(value);
    case 's':
      return rest == 0 && is<wire::RingSettings>(value);
    case 'g':
      return rest <= 1 && is_placement(value);
    case 'n':
      return rest == 0 && is<wire::Roster>(value);
    case 'a':
      return rest == 3 * kNumber && value.empty();
    case 'k':
      return is_removals_key(key) && is<wire::Removals>(value);
    case 'z':
      return is_age(key, value);
    case 'u':
      return rest <= 1 && (value.size() == kAmountBytes || value.size() == kAmountBytes + kNumber);
    case 'J':
      return is_sum(rest, value);
    case 'j':
      return rest == kNumber && (value.empty() || value.size() == kNumber);
    case 'Q':
      return rest == kNumber ? value.size() == kNumber : rest == 2 * kNumber && value.size() == kAmountBytes;
    case 't':
      return rest == 0 && value.size() == kHistoryBytes;
    case 'h':
      return is_old_value(key, value);
    case 'p':
      return is_pin_key(key) && value.empty();
    case 'b':
      return rest == kBlockIdBytes && value.size() == kNumber;
    default:
      return false;
  }
}

}  // namespace chordfs::tree
