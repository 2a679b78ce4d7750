#include "proto/tree/lifetime/housekeeping.h"

#include <algorithm>
#include <set>

#include "proto/base/check.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/tree/data/dead_blocks.h"
#include "proto/tree/data/extents.h"
#include "proto/tree/data/revocation.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/lifetime/quotas.h"
#include "proto/tree/lifetime/sessions.h"
#include "proto/tree/lifetime/sums.h"
#include "proto/tree/lifetime/trash.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/locks.h"
#include "proto/tree/records/outcome.h"
#include "proto/wire/block_id.h"

namespace chordfs::tree {

bool purge_some(State& state, wire::Inode& inode, std::size_t& extents_left) {
  ExtentMap map(state, inode, inode.attr().size());
  const bool done = map.remove_some(extents_left);
  map.settle();
  if (!done) {
    REACHED("orphan is purged in portions");
    state.changed(inode);
    return false;
  }
  const auto ino = inode.attr().ino();
  drop_file_locks_of_inode(state.records(), ino);
  if (inode.attr().type() == wire::FILE_DIRECTORY && state.keeps_books()) forget_sums(state.records(), ino);
  if (inode.attr().has_quota() && state.keeps_books()) put_quota(state, inode, {});
  REACHED("orphan is purged");
  state.set_writer(inode, 0);
  state.erase_inode(ino);
  state.erase_orphan(ino);
  return true;
}

wire::Answer purge(State& state, const wire::Purge& operation) {
  bool found = false;
  std::size_t extents_left = supports(state.level(), feature::kBatchedCleanup) ? kExtentsPerPortion : kPurgeExtentsMax;
  wire::Answer answer;
  for (auto ino : operation.inos()) {
    if (!state.is_orphan(ino) || extents_left == 0) continue;
    auto* inode = state.inode(ino);
    CHECK(inode, "orphan {:x}", ino);
    if (inode->attr().nlink() > 0) continue;  // A file with a name: it is listed for its cuts (cuts.h).
    found = true;
    if (inode->kept_since() != 0 && state.keeps_books()) {
      if (inode_lock(state.records(), ino)) continue;  // A transaction is about to revive it.
      if (operation.has_keep_after() && inode->kept_since() > operation.keep_after() &&
          !planted(Defect::trash_purged_early)) {
        if (Cuts::of(state.records(), ino).empty()) move_to_trash(state, *inode);
        continue;
      }
      stop_keeping(state, *inode);
    }
    if (!purge_some(state, *inode, extents_left)) {
      if (supports(state.level(), feature::kBatchedCleanup)) answer.set_found(ino);
      break;
    }
  }
  return found ? answer : refusal(Errc::not_found, "none of these inodes is waiting to be deleted");
}

void end_writings_of_session(const OwnArc& own_arc, MutableRecords& records, std::uint64_t session,
                             std::size_t& inodes_max) {
  State state(own_arc, records, 0);
  const auto inos = inodes_of_session(records, writing_session_key(session), inodes_max);
  for (auto ino : inos)
    if (auto* inode = state.bare_inode(ino)) revoke_delegation(state, *inode);
  std::move(state).commit(records);
}

wire::Answer clear_outbox(State& state, const wire::ClearOutbox& operation) {
  for (auto seq : operation.seqs()) state.clear_outbox(seq);
  raise_marks(state, operation.marks());
  return {};
}

namespace {
/// From where on `wanted` blocks of the outbox can be read. Records are cleared at the front, and a scan from there
/// would have to pass all deleted ones. So this looks from the end, in steps that double.
std::uint64_t outbox_from(const Records& records, const Usage& usage, std::uint64_t wanted) {
  for (auto steps = usage.outbox; steps < usage.outbox_next / 2; steps *= 2) {
    const auto from = usage.outbox_next - steps;
    std::uint64_t found = 0;
    records.scan(outbox_key(from), outbox_key(usage.outbox_next),
                 [&](std::string_view, std::string_view) { return ++found < wanted; });
    if (found >= wanted) return from;
  }
  return 0;
}
}  // namespace

void list_outbox(const Records& records, const wire::ListOutbox& query, wire::QueryAnswer& answer) {
  const auto most = query.entries_max();
  const std::uint64_t limit = most == 0 ? kOutboxPageMax : std::min(most, kOutboxPageMax);
  const auto usage = load_usage(records);
  if (const auto wanted = std::min(limit, usage.outbox); wanted > 0)
    records.scan(
        outbox_key(outbox_from(records, usage, wanted)), outbox_key(usage.outbox_next),
        [&](std::string_view key, std::string_view value) {
          auto* entry = answer.add_outbox();
          entry->set_seq(number_in(key));
          entry->set_block(std::string(value));
          entry->set_named_again(!planted(Defect::block_deleted_while_named) && is_block_named(records, value));
          return static_cast<std::uint64_t>(answer.outbox_size()) < wanted;
        });
  if (usage.orphans == 0) return;
  const auto with_orphans = static_cast<std::uint64_t>(answer.outbox_size()) + std::min(limit, usage.orphans);
  auto orphans = keys_with_prefix("O");
  if (query.orphans_after() != 0) orphans.from = orphan_key(query.orphans_after()) + '\0';
  records.scan(orphans.from, orphans.to, [&](std::string_view key, std::string_view cuts) {
    auto* entry = answer.add_outbox();
    entry->set_orphan(number_in(key));
    entry->set_named_again(!cuts.empty());
    return static_cast<std::uint64_t>(answer.outbox_size()) < with_orphans;
  });
}

wire::QueryAnswer find_garbage(const OwnArc& own_arc, const Records& records, const wire::FindGarbage& query) {
  wire::QueryAnswer answer;
  std::set<std::uint64_t> alive;
  for (const auto& block : query.blocks()) {
    if (block.size() != kBlockIdBytes || !own_arc.is_home_of(ino_of_block(block))) {
      answer.Clear();
      answer.set_error(static_cast<std::uint32_t>(Errc::invalid));
      answer.set_context("the block does not belong to an inode of this arc");
      return answer;
    }
    if (is_block_named(records, block)) {
      answer.add_named(block);
      continue;
    }
    auto session = session_of_block(block);
    if (is_closed(own_arc, records, session) || is_fenced_block(records, block) ||
        planted(Defect::sweep_ignores_open_session))
      answer.add_garbage(block);
    else
      alive.insert(session);
  }
  answer.mutable_sessions()->Add(alive.begin(), alive.end());
  answer.set_level(level_of(records));
  return answer;
}

}  // namespace chordfs::tree
