// Steps on what an inode holds: attributes, contents, extended attributes. They lock nothing.
#include <algorithm>
#include <optional>
#include <set>
#include <vector>

#include "proto/base/check.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/tree/data/appends.h"
#include "proto/tree/data/change_counters.h"
#include "proto/tree/data/dead_blocks.h"
#include "proto/tree/data/extents.h"
#include "proto/tree/data/preallocation.h"
#include "proto/tree/data/revocation.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/names/inode_names.h"
#include "proto/tree/names/replay.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/session_headers.h"
#include "proto/tree/steps/steps.h"
#include "proto/wire/block_id.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/xattrs.h"

namespace chordfs::tree {

namespace {
constexpr std::uint32_t kSetUser = 04000, kSetGroup = 02000, kGroupExecutes = 010;

bool has_extents(const wire::Inode& inode) {
  return inode.attr().allocated() > inode.inline_data().size();
}

void resize_inline(State& state, wire::Inode& inode, std::size_t size) {
  auto before = inode.inline_data().size();
  inode.mutable_inline_data()->resize(size);
  state.allocate(inode, std::min(before, size), static_cast<std::int64_t>(size) - static_cast<std::int64_t>(before));
}

/// What fits into one inode: the names, with a zero after each (XATTR_LIST_MAX), and all together.
constexpr std::size_t kXattrNamesBytesMax = 65536, kXattrsAtNewLevel = 2 * kXattrValueBytesMax;

/// All names must fit into one answer of listxattr(2), which ends each with a zero; the longest value, with its name.
Outcome check_sum(const wire::Inode& inode, std::uint32_t level) {
  std::size_t names = 0, values = 0;
  for (const auto& one : inode.xattrs()) {
    names += one.name().size();
    values += one.value().size();
  }
  const auto zeros = static_cast<std::size_t>(inode.xattrs_size());
  const bool fits = supports(level, feature::kLargeXattrs)
                        ? names + zeros <= kXattrNamesBytesMax && names + values <= kXattrsAtNewLevel
                        : names + values <= kXattrsBytesMax;
  return fits ? Outcome() : refusal(Errc::too_big, "the file's extended attributes would be too large together");
}

/// Also changes the inode's access control list, if there is one: it must grant what the mode grants.
void set_mode(wire::Inode& inode, std::uint32_t mode) {
  inode.mutable_attr()->set_mode(mode & 07777);
  if (!inode.attr().acl()) return;
  auto& list = *find_xattr(*inode.mutable_xattrs(), kAccessAcl);
  auto acl = Acl::parse(list.value());
  CHECK(acl, "inode {:x}", inode.attr().ino());
  acl->set_mode(mode);
  list.set_value(acl->value());
}

template <class Step>
void set_owner_and_mode(wire::Inode& inode, const Step& step, std::uint64_t cached_at = 0) {
  if (step.has_mode() && admit_attribute(inode, kModeSet, cached_at)) set_mode(inode, step.mode());
  if (step.has_uid() && admit_attribute(inode, kUidSet, cached_at)) inode.mutable_attr()->set_uid(step.uid());
  if (step.has_gid() && admit_attribute(inode, kGidSet, cached_at)) inode.mutable_attr()->set_gid(step.gid());
}

bool within_block(const wire::Extent& extent) {
  return extent.block().size() == kBlockIdBytes && extent.length() > 0 && extent.block_length() <= kBlockBytesMax &&
         extent.block_offset() <= extent.block_length() &&
         extent.length() <= extent.block_length() - extent.block_offset() && extent.data().empty();
}
bool is_loose(const wire::Extent& extent) {
  return extent.block().empty() && extent.length() > 0 && extent.length() == extent.data().size() &&
         extent.length() <= kLooseExtentBytesMax;
}

Outcome check_extent(const wire::Extent& extent) {
  if (!within_block(extent) && !is_loose(extent))
    return refusal(Errc::invalid, "malformed write: its data lies outside of its block");
  if (extent.offset() > kFileBytesMax || extent.length() > kFileBytesMax - extent.offset())
    return refusal(Errc::file_too_large, "the written data ends beyond 2^63 bytes");
  return {};
}

/// The step with everything from append_at on moved to the end of the file. Nothing: the file would be too large.
std::optional<wire::Commit> moved_to_end(wire::Commit step, std::uint64_t size) {
  const auto from = step.append_at();
  bool fits = true;
  auto moved = [&](std::uint64_t offset) {
    if (offset < from) return offset;
    if (size > kFileBytesMax || offset - from > kFileBytesMax - size) fits = false;
    return offset - from + size;
  };
  std::uint32_t number = 0;
  for (auto& extent : *step.mutable_extents())
    if (++number > step.copies()) extent.set_offset(moved(extent.offset()));
  for (auto& piece : *step.mutable_pieces()) piece.set_offset(moved(piece.offset()));
  step.set_size_at_least(moved(step.size_at_least()));
  step.clear_append_at();
  return fits ? std::optional(std::move(step)) : std::nullopt;
}
}  // namespace

Outcome StepRunner::check_present(std::uint64_t ino) {
  if (state_.bare_inode(ino)) return {};
  // A transaction that is decided, but not finished here, may be about to create the inode: then it is only locked.
  if (locks_ == Locks::foreign)
    if (auto lock = inode_lock(state_.records(), ino)) return locked_by(lock->holder);
  return refusal(Errc::bad_handle, "the file or directory was deleted");
}

Outcome StepRunner::check_file(std::uint64_t ino) {
  TRY_VOID(check_present(ino));
  auto type = state_.inode(ino)->attr().type();
  if (type == wire::FILE_DIRECTORY) return refusal(Errc::is_directory, "a directory cannot be written or truncated");
  if (type != wire::FILE_REGULAR) return refusal(Errc::invalid, "only a regular file can be written or truncated");
  return {};
}

namespace {
Outcome forbidden_by_flags() {
  return refusal(Errc::not_permitted, "the file is immutable or append-only");
}
}  // namespace

Outcome StepRunner::check_flags(std::uint64_t ino, std::uint32_t forbidden) {
  if (locks_ == Locks::own) return {};
  const auto* inode = state_.bare_inode(ino);
  return inode && (inode->attr().flags() & forbidden) ? forbidden_by_flags() : Outcome();
}

Outcome StepRunner::check_entry_flags(std::uint64_t dir, const std::optional<PartitionRecord>& partition,
                                      std::uint32_t forbidden) {
  if (locks_ == Locks::foreign && partition && (partition->partition.flags() & forbidden) != 0)
    return forbidden_by_flags();
  return check_flags(dir, forbidden);
}

// ---- Who writes ----

Outcome StepRunner::check_delegation(std::uint64_t ino) {
  if (locks_ == Locks::own || !supports(state_.level(), feature::kFileRecall)) return {};
  const auto* inode = state_.bare_inode(ino);
  const auto dir = inode ? covering_directory(state_.own_arc(), inode->attr()) : 0;
  const auto* directory = dir != 0 ? state_.bare_inode(dir) : nullptr;
  if (!directory || directory->attr().writer() == 0 || directory->attr().writer() == writer_) return {};
  if (planted(Defect::written_behind_others) || (dir != ino && planted(Defect::parent_not_consulted))) return {};
  auto answer = refusal(Errc::being_written, "another mount holds the delegation of the file's directory");
  *answer.mutable_written() = directory->attr();
  return answer;
}

Outcome StepRunner::check_writer(std::uint64_t ino) {
  if (locks_ == Locks::own) return {};
  TRY_VOID(check_delegation(ino));
  const auto* inode = state_.bare_inode(ino);
  if (!inode || inode->attr().writer() == 0 || inode->attr().writer() == writer_) return {};
  if (planted(Defect::written_behind_others)) return {};
  // Of several arcs only the coordinator's waits for writers. Whoever changes a directory by a transaction of several
  // arcs has looked it up before, and its owner was waited for then.
  if (!writer_ && inode->attr().type() == wire::FILE_DIRECTORY)
    return refusal(Errc::busy, "another mount has just acquired the directory's delegation");
  auto answer = refusal(Errc::being_written, "another mount is writing the file");
  *answer.mutable_written() = inode->attr();
  return answer;
}

/// To be called after changed(), because it notes the version.
void StepRunner::wrote(wire::Inode& inode, bool goes_on) {
  const auto session = writer_.value_or(0);
  state_.set_writer(inode, goes_on ? session : 0);
  // A compaction or a preallocation is no conflict for the dirty data of the last writer.
  if (keeps_contents_) {
    if (goes_on && inode.wrote() != session) inode.set_delegated_to(session);
    return;
  }
  if (inode.wrote() != session) inode.mutable_attr()->set_alone_since(inode.attr().version());
  inode.set_wrote(session);
  inode.clear_delegated_to();
}

Outcome StepRunner::end_writing(const wire::EndWriting& step) {
  auto* inode = state_.bare_inode(step.ino());
  if (!inode || inode->attr().writer() != step.writer() || inode->attr().written_as() != step.written_as()) return {};
  if (writer_ == step.writer())
    state_.set_writer(*inode, 0);
  else
    revoke_delegation(state_, *inode);
  return {};
}

/// Never refused: no program waits for the answer.
Outcome StepRunner::accessed(const wire::Accessed& step) {
  auto* inode = state_.bare_inode(step.ino());
  if (inode && step.atime() > std::max(inode->attr().atime(), inode->attr().ctime()))
    state_.accessed(*inode, step.atime());
  return {};
}

// ---- Attributes ----

/// As notify_change() of Linux and ext4 have it: a file that may only be appended to can get the present time, but no
/// other time, mode, owner or size.
Outcome StepRunner::check_settable(const wire::SetAttr& step) {
  const bool is_directory = state_.bare_inode(step.ino())->attr().type() == wire::FILE_DIRECTORY;
  const auto known = kFlagsAll | (is_directory && supports(state_.level(), feature::kAnyDelegation) ? kFlagDirSync : 0);
  if (step.has_flags() && step.flags() & ~known) return refusal(Errc::not_supported, "unknown flags");
  const bool times = step.has_atime() || step.has_mtime() || (step.atime_now() != step.mtime_now());
  if (step.has_mode() || step.has_uid() || step.has_gid() || step.has_size() || times)
    return check_flags(step.ino(), kFlagsSticking);
  return step.has_flags() ? Outcome() : check_flags(step.ino(), kFlagImmutable);
}

Outcome StepRunner::set_attr(const wire::SetAttr& step) {
  if (step.has_size()) {
    TRY_VOID(check_file(step.ino()));
    if (step.size() > kFileBytesMax) return refusal(Errc::file_too_large, "the file's size would exceed 2^63 bytes");
  }
  TRY_VOID(check_present(step.ino()));
  TRY_VOID(check_settable(step));
  if (step.has_flags()) TRY_VOID(check_partition_flags(step));
  TRY_VOID(check_writer(step.ino()));
  auto& inode = *state_.inode(step.ino());
  auto* attr = inode.mutable_attr();
  if (step.has_flags()) attr->set_flags(step.flags());
  set_owner_and_mode(inode, step);
  if (step.has_size()) truncate(inode, step.size());
  if ((step.has_atime() || step.atime_now()) && admit_attribute(inode, kAtimeSet))
    attr->set_atime(step.atime_now() ? state_.now() : step.atime());
  if (step.has_mtime() || step.mtime_now()) attr->set_mtime(step.mtime_now() ? state_.now() : step.mtime());
  if (step.has_mtime() && inode.partitioned() && supports(state_.level(), feature::kSetMtimeStays))
    inode.set_mtime_set_at(std::max({state_.now(), attr->ctime(), inode.mtime_set_at()}));
  state_.changed(inode, state_.now());
  if (step.has_size()) wrote(inode, step.goes_on() || inode.attr().writer() != 0);
  return {};
}

Outcome StepRunner::set_class(const wire::SetClass& step) {
  if (step.storage_class() >= kClassesMax) return refusal(Errc::invalid, "there is no such storage class");
  TRY_VOID(check_present(step.ino()));
  if (step.is_root()) TRY_VOID(check_directory(step.ino()));
  TRY_VOID(check_writer(step.ino()));
  auto& inode = *state_.bare_inode(step.ino());
  auto& attr = *inode.mutable_attr();
  // The trash finds an inode by its class.
  if (attr.nlink() == 0) return refusal(Errc::not_found, "the file or directory was removed");
  // A walk that began before the directory got a class of its own must not undo that.
  if (attr.is_class_root() && !step.has_is_root()) return {};
  attr.set_storage_class(step.storage_class());
  attr.set_is_class_root(step.is_root());
  state_.changed(inode);
  return {};
}

void StepRunner::truncate(wire::Inode& inode, std::uint64_t size) {
  // As on ext4, a truncation that does not extend the file also frees what was preallocated beyond its end.
  if (size <= inode.attr().size()) release_preallocated(state_, inode, {size, kFileBytesMax});
  if (size < inode.inline_data().size()) resize_inline(state_, inode, size);
  const auto before = inode.attr().size();
  if (size < before && has_extents(inode)) {
    ExtentMap map(state_, inode, before);
    map.cut(size, before);
    map.settle();
  }
  inode.mutable_attr()->set_size(size);
  inode.mutable_attr()->set_mtime(state_.now());
}

// ---- Contents ----

/// A session may name its own blocks until they are dead, and those that a map here names already. find_garbage()
/// relies on that.
Outcome StepRunner::check_block(std::uint64_t ino, const std::string& block) {
  if (!writer_) return refusal(Errc::invalid, "malformed request: a write cannot span several arcs");
  if (ino_of_block(block) != ino) return refusal(Errc::invalid, "malformed write: its block belongs to another file");
  const bool is_own = session_of_block(block) == *writer_;
  if (is_own && !is_fenced_block(state_.records(), block)) return {};
  if (state_.records().get(block_key(block))) return {};
  if (!is_own) return refusal(Errc::stale, "the block was stored by another mount, or before this one reconnected");
  REACHED("commit names a dead block");
  auto answer = refusal(Errc::stale, "the block was deleted");
  answer.set_dead_block(true);
  return answer;
}

Outcome StepRunner::check_data(const wire::Inode& inode, const wire::Commit& step) {
  if (step.size_at_least() > kFileBytesMax)
    return refusal(Errc::file_too_large, "the file's size would exceed 2^63 bytes");
  if (step.pieces_size() > 0 && step.extents_size() > 0)
    return refusal(Errc::invalid, "malformed write: it has both inline data and blocks");
  std::set<std::string_view> checked;
  for (const auto& extent : step.extents()) {
    TRY_VOID(check_extent(extent));
    if (extent.block().empty() || !checked.insert(extent.block()).second) continue;
    TRY_VOID(check_block(step.ino(), extent.block()));
  }
  if (step.copies() > 0 && step.copied_at() != inode.attr().version())
    return refusal(Errc::stale, "the file changed while its data was being compacted");
  for (const auto& piece : step.pieces())
    if (has_extents(inode) || piece.offset() > kInlineBytesMax ||
        piece.data().size() > kInlineBytesMax - piece.offset())
      return refusal(Errc::stale, "the file is too large to be stored with its metadata");
  return {};
}

Outcome StepRunner::commit(const wire::Commit& step) {
  TRY_VOID(check_file(step.ino()));
  TRY_VOID(check_flags(step.ino(), kFlagImmutable));
  TRY_VOID(check_writer(step.ino()));
  auto& inode = *state_.inode(step.ino());
  const bool has_append_id = step.has_append() && writer_ && supports(state_.level(), feature::kAppendOnce);
  IsClosed has_ended;
  if (has_append_id && supports(state_.level(), feature::kOpenAppenders))
    has_ended = [this](std::uint64_t session) { return is_closed(state_.own_arc(), state_.records(), session); };
  const auto earlier = has_append_id ? find_append(has_ended, inode, step) : EarlierAttempt::not_applied;
  REACHED_IF(earlier == EarlierAttempt::applied, "repeated append is recognized");
  if (earlier == EarlierAttempt::applied) return commit(without_contents(step));
  if (earlier == EarlierAttempt::forgotten)
    return refusal(Errc::overtaken, "the append is not repeated, because an earlier attempt may have succeeded");
  const auto is_sender = [&](std::uint64_t session) {
    return session == writer_ ||
           (supports(state_.level(), feature::kSessionRecovery) && step.former() != 0 && session == step.former());
  };
  const bool wrote_last = is_sender(inode.wrote());
  const bool is_write_back = step.behind() && !is_replay_ && !planted(Defect::written_behind_others);
  const bool is_overtaken = is_write_back && inode.attr().writer() != writer_ && !wrote_last &&
                            (inode.delegated_to() == 0 || !is_sender(inode.delegated_to()));
  const bool has_attributes =
      step.cached_at() != 0 && !is_replay_ && supports(state_.level(), feature::kChangeCounters);
  // Attributes alone are no conflict.
  if (is_overtaken && !(has_attributes && keeps_contents_))
    return refusal(Errc::overtaken, "another mount has written the file in the meantime");
  const auto sender = step.former() != 0 ? step.former() : writer_.value_or(0);
  if (step.unchanged_since() != 0 && !is_replay_ && supports(state_.level(), feature::kChangeCounters) &&
      changed_by_others(inode, sender, step.unchanged_since())[field::kContents])
    return refusal(Errc::overtaken, "another mount has written the file since its pages found no space");
  const auto newer = has_attributes ? changed_by_others(inode, sender, step.cached_at()) : Fields();
  if (is_overtaken || newer.any()) {
    auto rest = step;
    rest.clear_behind();
    if (rest.has_atime() && !admit_attribute(inode, kAtimeSet, step.cached_at())) rest.clear_atime();
    rest.clear_cached_at();
    yield_owner_and_mode(rest, newer);
    if (keeps_contents_ && (is_overtaken || newer[field::kMtime])) rest.set_mtime(inode.attr().mtime());
    // Further dirty data is a conflict, so the sender does not become the writer again.
    rest.set_goes_on(step.goes_on() && !is_overtaken);
    return commit(rest);
  }
  if (step.has_append_at()) {
    const bool knows_end = step.alone_since() != 0 && wrote_last && inode.attr().alone_since() == step.alone_since();
    auto moved = moved_to_end(step, knows_end ? step.append_at() : inode.attr().size());
    if (!moved) return refusal(Errc::file_too_large, "the appended data ends beyond 2^63 bytes");
    moved->clear_append();
    TRY_VOID(commit(*moved));
    if (supports(state_.level(), feature::kAppendedMark)) inode.mutable_attr()->set_appended(true);
    if (has_append_id) remember_append(has_ended, inode, *writer_, step.append().id());
    return {};
  }
  TRY_VOID(check_data(inode, step));
  auto* attr = inode.mutable_attr();
  const auto size_before = attr->size();
  attr->set_size(std::max(attr->size(), step.size_at_least()));
  write_inline(inode, step);
  write_extents(inode, step, size_before);
  for (const auto& block : step.unnamed()) {
    const bool own = block.size() == kBlockIdBytes && ino_of_block(block) == step.ino();
    if (!own || session_of_block(block) != writer_ || state_.records().get(block_key(block))) continue;
    REACHED("commit gives up an unnamed block");
    discard_block(state_, block);
  }
  attr->set_mtime(step.has_mtime() ? step.mtime() : state_.now());
  if (step.clear_set_id()) {
    // Without group execution S_ISGID is no set-id bit: Linux leaves it.
    auto clear = kSetUser | (attr->mode() & kGroupExecutes ? kSetGroup : 0);
    attr->set_mode(attr->mode() & ~clear);
  }
  set_owner_and_mode(inode, step, step.cached_at());
  if (step.has_atime() && admit_attribute(inode, kAtimeSet, step.cached_at())) attr->set_atime(step.atime());
  state_.changed(inode, step.has_ctime() ? step.ctime() : state_.now());
  wrote(inode, step.goes_on() && (!step.others_wait() || inode.attr().writer() == writer_));
  return {};
}

Outcome StepRunner::move_extents(wire::Step step) {
  auto& commit = *step.mutable_commit();
  TRY_VOID(check_file(commit.ino()));
  for (const auto& source : commit.sources()) {
    TRY_VOID(check_extent(source));
    if (!has_extent(state_.records(), commit.ino(), source))
      return refusal(Errc::stale, "the file changed while its data was being moved");
  }
  const auto& attr = state_.bare_inode(commit.ino())->attr();
  REACHED_IF(commit.copied_at() != attr.version(), "extents move although the file has changed");
  commit.clear_sources();
  commit.set_copied_at(attr.version());
  commit.set_mtime(attr.mtime());
  commit.set_ctime(attr.ctime());
  return run(step);
}

Outcome StepRunner::allocate(const wire::Allocate& step) {
  TRY_VOID(check_file(step.ino()));
  if (step.length() == 0 && step.hole() && supports(state_.level(), feature::kBatchedCleanup)) return clean(step.ino());
  if (step.length() == 0) return refusal(Errc::invalid, "the range to allocate is empty");
  if (step.offset() > kFileBytesMax || step.length() > kFileBytesMax - step.offset())
    return refusal(Errc::file_too_large, "the range to allocate ends beyond 2^63 bytes");
  TRY_VOID(check_flags(step.ino(), step.hole() ? kFlagsSticking : kFlagImmutable));
  TRY_VOID(check_writer(step.ino()));
  auto& inode = *state_.inode(step.ino());
  auto* attr = inode.mutable_attr();
  const auto end = step.offset() + step.length();
  const bool grows = !step.keep_size() && end > attr->size();
  if (step.preallocate() && supports(state_.level(), feature::kPreallocation))
    preallocate(state_, inode, {step.offset(), end});
  else if (step.hole() && !(step.keep_preallocated() && supports(state_.level(), feature::kCopyKeepsPreallocation)))
    release_preallocated(state_, inode, {step.offset(), end});
  if (step.hole()) make_hole(inode, step.offset(), end);
  if (grows) attr->set_size(end);
  attr->set_mtime(state_.now());  // As Linux does, even if the contents stay the same.
  state_.changed(inode, state_.now());
  wrote(inode, inode.attr().writer() != 0);
  return {};
}

/// Removes a portion of what was cut off the file. No program can see a difference.
Outcome StepRunner::clean(std::uint64_t ino) {
  auto& inode = *state_.inode(ino);
  ExtentMap map(state_, inode, inode.attr().size());
  if (!map.has_cuts()) return refusal(Errc::not_found, "the file has no truncated data left to remove");
  map.clean(kExtentsPerPortion);
  map.settle();
  state_.touched(inode);
  return {};
}

void StepRunner::make_hole(wire::Inode& inode, std::uint64_t from, std::uint64_t to) {
  const std::uint64_t held = inode.inline_data().size();
  if (from < held && to >= held)
    resize_inline(state_, inode, from);
  else if (from < held)
    inode.mutable_inline_data()->replace(from, to - from, to - from, '\0');
  if (!has_extents(inode)) return;
  ExtentMap map(state_, inode, inode.attr().size());
  map.cut(from, to);
  map.settle();
}

void StepRunner::write_inline(wire::Inode& inode, const wire::Commit& step) {
  for (const auto& piece : step.pieces()) {
    // Only size_at_least makes a file larger. Bytes beyond its size must not be kept: they would appear when it grows.
    auto end = std::min<std::uint64_t>(piece.offset() + piece.data().size(), inode.attr().size());
    if (end <= piece.offset()) continue;
    if (end > inode.inline_data().size()) resize_inline(state_, inode, end);
    inode.mutable_inline_data()->replace(piece.offset(), end - piece.offset(), piece.data(), 0, end - piece.offset());
  }
}

void StepRunner::write_extents(wire::Inode& inode, const wire::Commit& step, std::uint64_t size_before) {
  if (step.extents_size() == 0) return;
  wire::Extent first;
  first.set_data(inode.inline_data());
  first.set_length(first.data().size());
  resize_inline(state_, inode, 0);
  ExtentMap map(state_, inode, size_before);
  // Contents that were in the inode's record become a loose extent.
  if (first.length() > 0) map.put(first);
  for (const auto& extent : step.extents()) {
    if (!extent.block().empty()) map.mention(extent.block());
    if (extent.offset() < inode.attr().size()) map.put(clipped(extent, 0, inode.attr().size()));
  }
  map.settle();
}

// ---- Locks of programs ----

Outcome StepRunner::set_lock(const wire::SetLock& step) {
  if (!writer_ || *writer_ == 0) return refusal(Errc::invalid, "malformed request: only a mount can take a lock");
  TRY_VOID(check_present(step.ino()));
  TRY_VOID(set_file_lock(state_.records(), state_.level(), *writer_, step));
  if (!step.wants_delegation() || !supports(state_.level(), feature::kLockWithWriteDelegation) ||
      !check_file(step.ino()) || !check_named(step.ino()) || !check_writer(step.ino()))
    return {};
  auto& inode = *state_.bare_inode(step.ino());
  state_.changed(inode);
  state_.set_writer(inode, *writer_);
  inode.set_delegated_to(*writer_);
  has_delegated_ = true;
  return {};
}

// ---- Extended attributes ----

Outcome check_xattrs(const wire::Inode& inode, std::uint32_t level) {
  for (const auto& one : inode.xattrs()) {
    if (one.name().empty() || one.name().size() > kXattrNameBytesMax)
      return refusal(Errc::out_of_range, "the name of the extended attribute is empty or too long");
    if (one.value().size() > kXattrValueBytesMax)
      return refusal(Errc::too_big, "the value of the extended attribute exceeds 64 KiB");
  }
  if (std::ranges::adjacent_find(inode.xattrs(), std::greater_equal(), &wire::Xattr::name) != inode.xattrs().end())
    return refusal(Errc::invalid, "malformed request: the extended attributes are not sorted by name");
  TRY_VOID(check_sum(inode, level));
  for (const auto& one : inode.xattrs())
    if (is_acl(one.name()) && !Acl::parse(one.value()))
      return refusal(Errc::invalid, "the new file's POSIX ACL is not valid");
  return {};
}

void note_xattrs(wire::Inode& inode) {
  inode.mutable_attr()->set_acl(has_xattr(inode, kAccessAcl));
  inode.mutable_attr()->set_default_acl(has_xattr(inode, kDefaultAcl));
  inode.mutable_attr()->set_no_xattrs(inode.xattrs().empty());
}

Outcome StepRunner::set_xattr(const wire::SetXattr& step) {
  TRY_VOID(check_present(step.ino()));
  TRY_VOID(check_delegation(step.ino()));
  if (step.name().empty() || step.name().size() > kXattrNameBytesMax)
    return refusal(Errc::out_of_range, "the name of the extended attribute is empty or too long");
  if (step.value().size() > kXattrValueBytesMax)
    return refusal(Errc::too_big, "the value of the extended attribute exceeds 64 KiB");
  TRY_VOID(check_flags(step.ino(), kFlagsSticking));
  auto& inode = *state_.inode(step.ino());
  if (is_acl(step.name())) return set_acl(inode, step);
  const auto before = find_xattr(inode.xattrs(), step.name());
  bool exists = before != inode.xattrs().end();
  if (exists && step.mode() == wire::SetXattr::CREATE)
    return refusal(Errc::exists, "the extended attribute already exists");
  if (!exists && step.mode() == wire::SetXattr::REPLACE)
    return refusal(Errc::no_attribute, "the extended attribute to replace does not exist");
  auto changed = inode;
  put_xattr(changed, step.name(), step.value());
  TRY_VOID(check_sum(changed, state_.level()));
  inode = std::move(changed);
  note_xattrs(inode);
  state_.changed(inode, state_.now());
  return {};
}

Outcome StepRunner::set_acl(wire::Inode& inode, const wire::SetXattr& step) {
  auto acl = Acl::parse(step.value());
  if (!acl) return refusal(acl.code(), acl.error().context);
  auto changed = inode;
  const bool access = step.name() == kAccessAcl;
  if (access && admit_attribute(changed, kModeSet))
    changed.mutable_attr()->set_mode((inode.attr().mode() & 07000) | acl->mode());
  if (access && acl->minimal())
    chordfs::remove_xattr(changed, step.name());
  else
    put_xattr(changed, step.name(), step.value());
  TRY_VOID(check_sum(changed, state_.level()));
  inode = std::move(changed);
  note_xattrs(inode);
  state_.changed(inode, state_.now());
  return {};
}

Outcome StepRunner::remove_xattr(const wire::RemoveXattr& step) {
  TRY_VOID(check_present(step.ino()));
  TRY_VOID(check_delegation(step.ino()));
  TRY_VOID(check_flags(step.ino(), kFlagsSticking));
  auto& inode = *state_.inode(step.ino());
  // As on Linux, to remove an access control list that is not there is no error, unlike any other attribute.
  if (!chordfs::remove_xattr(inode, step.name()) && !is_acl(step.name()))
    return refusal(Errc::no_attribute, "the extended attribute to remove does not exist");
  note_xattrs(inode);
  state_.changed(inode, state_.now());
  return {};
}

}  // namespace chordfs::tree
