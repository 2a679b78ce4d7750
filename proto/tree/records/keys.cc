#include "proto/tree/records/keys.h"

#include "proto/base/bytes.h"
#include "proto/wire/block_id.h"
#include "proto/wire/posix/names.h"

namespace chordfs::tree {

namespace {
std::string key_of(std::string_view letters, std::uint64_t number) {
  std::string key(letters);
  append_u64(key, number);
  return key;
}

std::string key_of(std::string_view letters, std::uint64_t number, std::uint64_t second) {
  std::string key = key_of(letters, number);
  append_u64(key, second);
  return key;
}

std::string key_of(std::string_view letters, std::uint64_t dir, std::string_view name) {
  std::string key = key_of(letters, dir, name_hash(name));
  key.append(name);
  return key;
}
}  // namespace

KeyRange keys_with_prefix(std::string prefix) {
  std::string end = prefix;
  while (!end.empty() && static_cast<unsigned char>(end.back()) == 0xff) end.pop_back();
  if (!end.empty()) ++end.back();
  return {std::move(prefix), std::move(end)};
}

std::string inode_key(std::uint64_t ino) {
  return key_of("I", ino);
}
std::string contents_key(std::uint64_t ino) {
  return key_of("c", ino);
}
std::vector<KeyRange> keys_of_inode(std::uint64_t ino) {
  std::vector<KeyRange> ranges;
  for (const auto* letter : {"I", "c", "D", "M", "E", "B", "O", "a"})
    ranges.push_back(keys_with_prefix(key_of(letter, ino)));
  return ranges;
}

std::string entry_key(std::uint64_t dir, std::string_view name) {
  return key_of("D", dir, name);
}
std::string entry_key_from(std::uint64_t dir, std::uint64_t hash) {
  return key_of("D", dir, hash);
}
KeyRange entry_keys(std::uint64_t dir) {
  return keys_with_prefix(key_of("D", dir));
}
std::string extent_key(std::uint64_t ino, std::uint64_t end) {
  return key_of("M", ino, end);
}
std::string loose_key(std::uint64_t ino, std::uint64_t end) {
  return key_of("E", ino, end);
}
std::string block_key(std::string_view block) {
  return std::string("B").append(block);
}
std::string block_mark_key(std::uint64_t session) {
  return key_of("x", session);
}
std::string dead_blocks_key_from(std::uint64_t session, std::uint64_t number) {
  return key_of("x", session, number);
}
std::string dead_block_key(std::string_view block) {
  auto key = dead_blocks_key_from(session_of_block(block), number_in_block(block));
  append_u64(key, ino_of_block(block));
  return key;
}
std::string outbox_key(std::uint64_t seq) {
  return key_of("X", seq);
}
std::string orphan_key(std::uint64_t ino) {
  return key_of("O", ino);
}
std::string session_key(std::uint64_t session) {
  return key_of("S", session);
}
std::string answer_key(std::uint64_t session, std::uint64_t seq) {
  return key_of("S", session, seq);
}
std::string closed_sessions_key(std::uint32_t home) {
  std::string key = "w";
  append_u32(key, home);
  return key;
}
std::string open_session_key(std::uint64_t session) {
  return key_of("N", session);
}
std::string session_counter_key() {
  return "N";
}
std::string coordinated_key(std::uint64_t number) {
  return key_of("T", number);
}
std::string prepared_key(std::uint32_t arc, std::uint64_t number) {
  std::string key = "R";
  append_u32(key, arc);
  append_u64(key, number);
  return key;
}
std::string entry_lock_key(std::uint64_t dir, std::string_view name) {
  return key_of("LE", dir, name);
}
std::string entry_lock_key_from(std::uint64_t dir, std::uint64_t hash) {
  return key_of("LE", dir, hash);
}
KeyRange entry_lock_keys(std::uint64_t dir) {
  return keys_with_prefix(key_of("LE", dir));
}
std::string partition_key(std::uint64_t dir, std::uint64_t end) {
  return key_of("P", dir, end);
}
KeyRange partition_keys(std::uint64_t dir, std::uint64_t end) {
  return {partition_key(dir, end), keys_with_prefix(key_of("P", dir)).to};
}
std::string partition_lock_key(std::uint64_t dir, std::uint64_t end) {
  return key_of("LS", dir, end);
}
KeyRange partition_lock_keys(std::uint64_t dir, std::uint64_t end) {
  return {partition_lock_key(dir, end), keys_with_prefix(key_of("LS", dir)).to};
}
std::string noted_partition_key(std::uint64_t dir, std::uint64_t from) {
  return key_of("Y", dir, from);
}
KeyRange noted_partition_keys(std::uint64_t dir) {
  return keys_with_prefix(key_of("Y", dir));
}
std::string inode_lock_key(std::uint64_t ino) {
  return key_of("LI", ino);
}
std::string dirmove_lock_key() {
  return "LD";
}
std::string file_locks_key(std::uint64_t ino) {
  return key_of("F", ino);
}
std::string file_locks_key(std::uint64_t ino, int kind) {
  auto key = file_locks_key(ino);
  key.push_back(static_cast<char>(kind));
  return key;
}
std::string file_locks_key(std::uint64_t ino, int kind, std::uint64_t session) {
  auto key = file_locks_key(ino, kind);
  append_u64(key, session);
  return key;
}
std::string file_lock_key(std::uint64_t ino, int kind, std::uint64_t session, std::uint64_t owner,
                          std::uint64_t start) {
  auto key = file_locks_key(ino, kind, session);
  append_u64(key, owner);
  append_u64(key, start);
  return key;
}
std::string lock_pages_key(std::uint64_t ino) {
  return key_of("H", ino);
}
std::string lock_pages_key(std::uint64_t ino, int kind) {
  auto key = lock_pages_key(ino);
  key.push_back(static_cast<char>(kind));
  return key;
}
std::string lock_page_key(std::uint64_t ino, int kind, std::uint64_t end, std::uint64_t session, std::uint64_t owner) {
  auto key = lock_pages_key(ino, kind);
  for (auto number : {end, session, owner}) append_u64(key, number);
  return key;
}
std::string locking_session_key(std::uint64_t session, std::uint64_t ino) {
  return key_of("G", session, ino);
}
std::string locking_session_key(std::uint64_t session) {
  return key_of("G", session);
}
std::string writing_session_key(std::uint64_t session, std::uint64_t ino) {
  return key_of("V", session, ino);
}
std::string writing_session_key(std::uint64_t session) {
  return key_of("V", session);
}
std::string revocations_key(std::uint64_t session, std::uint64_t ino) {
  return key_of("r", session, ino);
}
std::string revocations_key(std::uint64_t session) {
  return key_of("r", session);
}
std::string low_water_key(std::uint32_t arc) {
  std::string key = "W";
  append_u32(key, arc);
  return key;
}
std::string usage_key() {
  return "U";
}
std::string session_owner_key(std::uint64_t session) {
  return key_of("KS", session);
}
std::string member_key(std::string_view key) {
  return std::string("KM").append(key);
}
std::string member_name_key(std::string_view name) {
  return std::string("KN").append(name);
}
std::string invite_key(std::string_view hash) {
  return std::string("KI").append(hash);
}
std::string key_event_key(std::uint64_t number) {
  return key_of("KE", number);
}
std::string key_event_counter_key() {
  return "KE";
}
std::string revoked_key(std::uint64_t number) {
  return key_of("KR", number);
}
std::string revoked_counter_key() {
  return "KR";
}
std::string listed_only_key() {
  return "KL";
}
std::string settings_key() {
  return "C";
}
std::string ring_settings_key() {
  return "s";
}
static std::string with_class(std::string key, ClassNumber storage_class) {
  if (storage_class != kDefaultClass) key.push_back(static_cast<char>(0x80U | storage_class));
  return key;
}
std::string placement_key(ClassNumber storage_class) {
  return with_class("g", storage_class);
}
std::string roster_key() {
  return "n";
}
std::string further_names_key(std::uint64_t ino) {
  return key_of("a", ino);
}
std::string further_name_key(std::uint64_t ino, std::uint64_t dir, std::uint64_t hash) {
  auto key = key_of("a", ino, dir);
  append_u64(key, hash);
  return key;
}
std::string removals_key(std::uint64_t dir) {
  return key_of("k", dir);
}
std::string removals_key(std::uint64_t dir, std::string_view name) {
  return key_of("k", dir, name);
}
std::string trash_age_key(std::int64_t at, std::string_view key, ClassNumber storage_class) {
  return key_of(with_class("z", storage_class), static_cast<std::uint64_t>(at)).append(key);
}
std::string_view key_in_trash_age(std::string_view age_key) {
  // No time since 1970 has its top bit set.
  const bool has_class = age_key.size() > 1 && (static_cast<unsigned char>(age_key[1]) & 0xe0U) == 0x80U;
  return age_key.substr(std::min(age_key.size(), 1 + sizeof(std::int64_t) + (has_class ? 1 : 0)));
}
std::string trash_usage_key(ClassNumber storage_class) {
  return with_class("u", storage_class);
}
std::string sum_key(std::uint64_t dir) {
  return key_of("J", dir);
}
std::string told_sum_key(std::uint64_t dir, std::uint32_t arc) {
  auto key = sum_key(dir);
  append_u32(key, arc);
  return key;
}
std::string sum_news_key(std::uint64_t dir) {
  return key_of("j", dir);
}
std::string sum_version_key() {
  return "J";
}
std::string quota_key(std::uint64_t dir) {
  return key_of("Q", dir);
}
std::string ceiling_key(std::uint64_t dir, std::uint64_t session) {
  return key_of("Q", dir, session);
}
std::string history_key() {
  return "t";
}
std::string old_value_key(std::string_view key, std::uint64_t cut) {
  // Names have no zero byte. So with one behind the key, old values stand in the order of their records.
  auto old = std::string("h").append(key);
  old.push_back('\0');
  append_u64(old, cut);
  return old;
}
std::string pin_key(std::uint64_t dir, std::uint64_t cut, std::string_view old_key) {
  return key_of("p", dir, ~cut).append(old_key);
}
std::string old_block_key(std::string_view block) {
  return std::string("b").append(block);
}

std::uint64_t number_in(std::string_view key) {
  return read_u64(key.substr(1));
}
EntryName entry_name_in(std::string_view key) {
  return {read_u64(key.substr(9)), key.substr(17)};
}
std::uint64_t partition_in(std::string_view key) {
  return read_u64(key.substr(9));
}
std::uint64_t extent_end_in(std::string_view key) {
  return read_u64(key.substr(9));
}
Pin pin_in(std::string_view key) {
  return {number_in(key), ~read_u64(key.substr(9)), key.substr(17)};
}
OldValueKey old_value_in(std::string_view key) {
  return {key.substr(1, key.size() - 10), read_u64(key.substr(key.size() - 8))};
}

}  // namespace chordfs::tree
