#include "proto/tree/data/dead_blocks.h"

#include <string>
#include <vector>

#include "proto/base/bytes.h"
#include "proto/base/reached.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"
#include "proto/tree/records/session_headers.h"
#include "proto/wire/block_id.h"

namespace chordfs::tree {

namespace {
/// A mount's copy of its delegated records leaves this to the arc.
bool needs_fences(State& state, std::uint64_t session) {
  return supports(state.level(), feature::kFinalBlockDeath) && !state.settings().mirror() && session != 0 &&
         !is_closed(state.own_arc(), state.records(), session);
}

void fence_block(State& state, std::string_view block) {
  const auto session = session_of_block(block);
  if (!needs_fences(state, session) || is_fenced_block(state.records(), block)) return;
  watch_session(state.own_arc(), state.records(), session);
  state.records().put(dead_block_key(block), {});
}

void raise_mark(State& state, const wire::LowWaterMark& mark, std::size_t& erased) {
  const auto session = mark.session();
  if (!needs_fences(state, session)) return;
  auto& records = state.records();
  const auto before = load_number(records, block_mark_key(session));
  if (mark.number() <= before) return;
  auto reached = mark.number();
  std::vector<std::string> keys;
  records.scan(dead_blocks_key_from(session, before), dead_blocks_key_from(session, reached),
               [&](std::string_view key, std::string_view) {
                 keys.emplace_back(key);
                 if (++erased < kDeadBlocksPerPortion) return true;
                 REACHED("low-water mark rises in portions");
                 reached = read_u64(key.substr(block_mark_key(session).size())) + 1;
                 return false;
               });
  // A block of another inode with the last of these numbers has its record until the session ends.
  for (const auto& key : keys) records.erase(key);
  REACHED_IF(!keys.empty(), "low-water mark replaces records of dead blocks");
  watch_session(state.own_arc(), records, session);
  put_number(records, block_mark_key(session), reached);
}
}  // namespace

bool is_fenced_block(const Records& records, std::string_view block) {
  return number_in_block(block) < load_number(records, block_mark_key(session_of_block(block))) ||
         records.get(dead_block_key(block));
}

void discard_block(State& state, std::string_view block) {
  fence_block(state, block);
  state.add_to_outbox(block);
}

void raise_marks(State& state, const google::protobuf::RepeatedPtrField<wire::LowWaterMark>& marks) {
  std::size_t erased = 0;
  for (const auto& mark : marks) raise_mark(state, mark, erased);
}

wire::Answer fence_blocks(State& state, const wire::FenceBlocks& operation) {
  raise_marks(state, operation.marks());
  for (const auto& block : operation.blocks()) {
    if (block.size() != kBlockIdBytes || !state.own_arc().is_home_of(ino_of_block(block)))
      return refusal(Errc::invalid, "the block does not belong to an inode of this arc");
    if (!state.records().get(block_key(block))) fence_block(state, block);
  }
  return {};
}

bool forget_dead_blocks(MutableRecords& records, std::uint64_t session) {
  std::vector<std::string> keys;
  const auto all = keys_with_prefix(block_mark_key(session));
  records.scan(all.from, all.to, [&](std::string_view key, std::string_view) {
    keys.emplace_back(key);
    return keys.size() < kDeadBlocksPerPortion;
  });
  for (const auto& key : keys) records.erase(key);
  return keys.size() < kDeadBlocksPerPortion;
}

}  // namespace chordfs::tree
