// This part of DelegatedRecords applies transactions.
#include <algorithm>
#include <limits>
#include <utility>

#include "fuse/fs/cache/delegated_records.h"
#include "proto/base/reached.h"
#include "proto/tree/data/change_counters.h"
#include "proto/tree/data/cuts.h"
#include "proto/tree/data/extents.h"
#include "proto/tree/names/replay.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/state.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {
bool empties(const wire::Step& step) {
  return step.set_attr().has_size() && step.set_attr().size() == 0;
}

/// Returns true if the step removes more extents than fit into one log entry. The leader removes the rest later without
/// a recall, so the records here would go on counting them.
bool leaves_extents(const MemoryRecords& records, const wire::Step& step) {
  const bool truncates = step.set_attr().has_size();
  if (!truncates && !step.allocate().hole()) return false;
  const auto from = truncates ? step.set_attr().size() : step.allocate().offset();
  const auto to = truncates ? std::numeric_limits<std::uint64_t>::max() : from + step.allocate().length();
  std::size_t extents = 0;
  tree::scan_extents(records, touched_inode(step), from, to,
                     [&](const wire::Extent&) { return ++extents < tree::kExtentsPerPortion; });
  REACHED_IF(extents >= tree::kExtentsPerPortion, "long truncation bypasses the journal");
  return extents >= tree::kExtentsPerPortion;
}

/// Gives the steps what the arc needs to detect conflicts, in case they have to be replayed.
void note_overwritten(const Records& records, wire::Part& part, std::uint64_t session) {
  // A rename depends on a file's contents only where these take the place of another file's.
  const bool replaces = std::ranges::any_of(part.steps(), [](const auto& step) { return step.insert().expected(); });
  for (auto& step : *part.mutable_steps()) {
    const auto ino = changed_inode(step);
    wire::Inode inode;
    if (ino == 0 || directory_of(step) != 0 || step.has_create() || (step.has_moved() && !replaces) ||
        !tree::load_inode(records, ino, inode))
      continue;
    tree::prepare_for_replay(step, inode, session);
  }
}
}  // namespace

std::optional<std::uint64_t> DelegatedRecords::base_version(Ino ino) const {
  wire::Inode inode;
  if (!has(ino) || !tree::load_inode(arcs_.at(client_.arc_of_ino(ino)).records, ino, inode)) return std::nullopt;
  // With a lower one, a change would count as older than the last revocation.
  return std::min(inode.attr().version(),
                  std::max(tree::base_version(inode, client_.last_session()), inode.revoked_at() + 1));
}

bool DelegatedRecords::can_apply(const wire::Step& step, const std::vector<Ino>& made) const {
  const auto is_known = [&](Ino ino) { return std::ranges::count(made, ino) > 0 || has(ino); };
  const auto ino = touched_inode(step);
  const auto partial = without_contents_.find(ino);
  switch (step.kind_case()) {
    case wire::Step::kInsert:
      return holds(ino) && is_known(step.insert().ino());
    case wire::Step::kRemove:
      return holds(ino);
    case wire::Step::kCreate:
      return true;
    case wire::Step::kSetAttr:
      // The flags of a directory may end its delegation.
      if (step.set_attr().has_flags() && holds(ino)) return false;
      if (partial != without_contents_.end() && step.set_attr().has_size())
        return empties(step) && partial->second.short_map;
      return is_known(ino);
    case wire::Step::kCommit:
    case wire::Step::kAllocate:
      return is_known(ino) && partial == without_contents_.end();
    case wire::Step::kLink:
    case wire::Step::kUnlink:
    case wire::Step::kMoved:
    case wire::Step::kSetXattr:
    case wire::Step::kRemoveXattr:
    case wire::Step::kAccessed:
    case wire::Step::kEndWriting:
      return is_known(ino);
    default:
      return false;
  }
}

/// A file whose contents are not here can still be truncated to 0, because nothing of them is left afterwards.
wire::Answer DelegatedRecords::execute(MemoryRecords& records, const wire::Part& part, std::int64_t now) {
  const auto run = [&] { return tree_.value().execute(part.arc(), records, part, client_.last_session(), now); };
  const auto step = std::ranges::find_if(part.steps(), empties);
  const auto ino = step == part.steps().end() ? 0 : step->set_attr().ino();
  wire::Inode inode;
  if (!without_contents_.contains(ino) || !tree::load_inode(records, ino, inode)) return run();
  auto before = tree::serialize(inode);
  inode.mutable_attr()->clear_allocated();
  inode.mutable_attr()->clear_loose();
  records.put(tree::inode_key(ino), tree::serialize(inode));
  auto answer = run();
  if (answer.error() == 0)
    without_contents_.erase(ino);
  else
    records.put(tree::inode_key(ino), std::move(before));
  return answer;
}

std::optional<wire::Answer> DelegatedRecords::apply(wire::Transaction& transaction) {
  if (directories_.empty() || !is_alone(transaction)) return std::nullopt;
  auto& part = *transaction.mutable_parts(0);
  if (!holds_any_in(part.arc())) return std::nullopt;
  std::vector<Ino> made, made_directories;
  for (const auto& step : part.steps()) {
    if (!step.has_create()) continue;
    made.push_back(step.create().inode().attr().ino());
    if (step.create().inode().attr().type() == wire::FILE_DIRECTORY) made_directories.push_back(made.back());
  }
  for (const auto& step : part.steps())
    if (!can_apply(step, made) || leaves_extents(arcs_.at(part.arc()).records, step)) return std::nullopt;
  for (const auto& step : part.steps())
    if (const auto dir = directory_over(touched_inode(step));
        dir != 0 && std::ranges::count(part.owned(), dir, &wire::Owned::ino) == 0)
      *part.add_owned() = delegation_of(dir);
  for (const auto dir : made_directories) {
    auto& own = *part.add_steps()->mutable_own();
    own.set_dir(dir);
    own.set_version(1);
  }
  const auto now = client_.runtime().wall_now();
  for (auto& step : *part.mutable_steps()) step.set_at(now);
  follow_level(part.arc());
  auto& records = arcs_.at(part.arc()).records;
  note_overwritten(records, part, client_.last_session());
  auto answer = execute(records, part, now);
  if (answer.error() != 0) return answer;
  for (const auto dir : made_directories)
    directories_[dir] = {.session = client_.last_session(), .written_as = 1, .used = client_.runtime().now()};
  note_applied(records, part, answer);
  part.set_quiet(true);
  return answer;
}

void DelegatedRecords::note_applied(MemoryRecords& records, const wire::Part& part, const wire::Answer& answer) {
  for (const auto& delegation : part.owned()) {
    note_use(delegation.ino());
    ++directories_.at(delegation.ino()).changes;
  }
  for (const auto& attr : answer.attrs()) {
    const bool is_directory = attr.type() == wire::FILE_DIRECTORY;
    // A file's parent changes when its first name goes, and the next name may be in any directory.
    const bool is_covered = is_directory || holds(attr.parent());
    if (is_covered && attr.nlink() > 0) continue;
    if (is_covered && !is_directory && is_open_(attr.ino())) {
      if (has(attr.ino())) unlinked_[attr.ino()] = attr.parent();
      continue;
    }
    erase(records, attr.ino());
    if (!is_directory) continue;
    for (const auto& [file, parent] : std::map(unlinked_))
      if (parent == attr.ino()) erase(records, file);
  }
  // The arc deletes the blocks that no file names any more.
  records.erase(tree::outbox_key(0), tree::outbox_key(~std::uint64_t{0}));
}

std::vector<Ino> DelegatedRecords::touched_by(const wire::Transaction& transaction) const {
  std::vector<Ino> inos;
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps())
      if (const auto ino = changed_inode(step); ino != 0 && has(ino)) inos.push_back(ino);
  return inos;
}

}  // namespace chordfs::fs
