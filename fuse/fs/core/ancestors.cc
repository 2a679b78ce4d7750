#include "fuse/fs/core/ancestors.h"

#include <algorithm>

#include "proto/base/reached.h"
#include "proto/wire/limits.h"

namespace chordfs::fs {

Error in_read_only_directory() {
  return {Errc::read_only, "it is in a mirror or a demoted directory: see chordfs mirror status"};
}

Ancestors::Known Ancestors::known_of(const wire::Attr& attr) {
  if (attr.nlink() == 0) return {.former_parent = attr.parent()};
  return {.parent = attr.ino() != kRootIno ? attr.parent() : 0,
          .has_quota = attr.has_quota(),
          .is_read_only = attr.read_only(),
          .is_sealed = attr.type() == wire::FILE_DIRECTORY && attr.mode() == kSealedMode,
          .has_snapshots = attr.has_snapshots(),
          .has_other_names = attr.type() != wire::FILE_DIRECTORY && attr.nlink() > 1,
          .is_linked = true};
}

awaitable<Result<std::vector<Ino>>> Ancestors::select(Ino ino, bool Known::* wanted, Walk walk) {
  std::vector<Ino> dirs;
  if (metadata_.is_read_only(ino)) co_return dirs;
  const auto first = ino;
  // As in Brent's algorithm, a loop leads back to the directory of the last level that is a power of two.
  Ino mark = 0;
  for (int level = 0, loops = 0; ino != 0; ++level) {
    if (level == kLevelsMax || loops == kPlansMax)
      co_return Error{Errc::io_error, "the chain of parent directories is too long or has a loop"};
    if (ino == mark) {
      // The parents are of different moments, between which directories have changed places.
      REACHED("walk to the root is repeated without the cache");
      ++loops;
      dirs.clear();
      ino = first;
      level = 0;
    }
    if ((level & (level - 1)) == 0) mark = ino;
    const auto* cached = loops == 0 ? known_.find(ino) : nullptr;
    Known known = cached != nullptr ? *cached : Known{};
    if (const auto now = client_.runtime().now(); cached == nullptr || !is_fresh(known.asked, known.generation)) {
      const auto generation = generation_;
      const auto attr = co_await metadata_.get_attr(ino);
      if (!attr && attr.code() != Errc::bad_handle) co_return attr.error();
      known = attr ? known_of(*attr) : Known{};
      // A pod may give any directory that mode.
      if (known.is_sealed && honours_seals_) {
        CO_TRY(known.is_sealed, co_await has_sealed_name(ino, known.parent));
      }
      known.asked = now;
      known.generation = generation;
      known_.put(ino, known);
    }
    if (known.is_sealed && walk == Walk::to_seal) co_return Error{Errc::read_only, "it is in a deleted volume"};
    if (known.*wanted) dirs.push_back(ino);
    ino = walk == Walk::to_seal && known.parent == 0 ? known.former_parent : known.parent;
  }
  co_return dirs;
}

awaitable<Result<std::vector<Ino>>> Ancestors::with_quota(Ino dir) {
  return select(has_limits_ && client_.has_quotas() ? dir : 0, &Known::has_quota);
}

awaitable<Result<bool>> Ancestors::has_sealed_name(Ino dir, Ino parent) {
  if (parent == 0) co_return false;
  wire::Query query;
  query.mutable_lookup()->set_dir(parent);
  query.mutable_lookup()->set_name(kSealedName);
  const auto answer = co_await metadata_.ask(parent, std::move(query));
  if (answer.code() == Errc::not_found || answer.code() == Errc::bad_handle) co_return false;
  CO_TRY_VOID(answer);
  co_return (answer->has_attr() ? answer->attr().ino() : answer->entry().ino()) == dir;
}

awaitable<Result<void>> Ancestors::check_unsealed(Ino ino) {
  if (!may_be_sealed()) co_return Result<void>();
  // The directory of an open file is known without a query.
  if (const auto file = inodes_.find(ino); file && file->attr.parent() != 0) ino = file->attr.parent();
  const auto walked = co_await select(ino, &Known::is_sealed, Walk::to_seal);
  // A removed file does not depend on these directories, so their other errors do not count.
  co_return walked.code() == Errc::read_only ? walked.error() : Result<void>();
}

awaitable<Result<bool>> Ancestors::is_at_or_below(Ino dir, Ino ancestor) {
  CO_TRY(const auto chain, co_await select(dir, &Known::is_linked));
  co_return std::ranges::count(chain, ancestor) > 0;
}

awaitable<Result<bool>> Ancestors::has_snapshots(Ino ino) {
  CO_TRY(const auto marked, co_await select(ino, &Known::has_snapshots));
  co_return !marked.empty();
}

bool Ancestors::is_fresh(Time asked, std::uint64_t generation) const {
  return client_.runtime().now() < asked + kAncestorsKnownFor && generation == generation_;
}

awaitable<Result<void>> Ancestors::check_writable(Ino ino) {
  if (may_be_sealed()) CO_TRY_VOID(co_await check_unsealed(ino));
  if (!may_be_mirrored()) co_return Result<void>();
  CO_TRY(auto dirs, co_await select(ino, &Known::is_read_only));
  if (const auto* known = known_.find(ino); dirs.empty() && known != nullptr && known->has_other_names) {
    CO_TRY(dirs, co_await read_only_above_names(ino));
  }
  co_return dirs.empty() ? Result<void>() : in_read_only_directory();
}

awaitable<Result<void>> Ancestors::check_writable(const wire::Attr& file) {
  if (may_be_sealed()) CO_TRY_VOID(co_await check_unsealed(file.parent()));
  CO_TRY(const auto dirs, co_await find_read_only(file));
  co_return dirs.empty() ? Result<void>() : in_read_only_directory();
}

awaitable<Result<std::vector<Ino>>> Ancestors::find_read_only(const wire::Attr& file) {
  const auto ino = file.ino(), parent = file.parent();
  const auto names = file.nlink();
  if (!may_be_mirrored() || names == 0) co_return std::vector<Ino>();
  CO_TRY(auto dirs, co_await select(parent, &Known::is_read_only));
  if (names == 1) co_return dirs;
  CO_TRY(const auto others, co_await read_only_above_names(ino));
  dirs.append_range(others);
  co_return dirs;
}

awaitable<Result<std::vector<Ino>>> Ancestors::read_only_above_names(Ino file) {
  const auto* cached = parents_.find(file);
  auto parents = cached != nullptr ? *cached : Parents();
  if (cached == nullptr || !is_fresh(parents.asked, parents.generation)) {
    parents = {.dirs = {}, .asked = client_.runtime().now(), .generation = generation_};
    wire::Query query;
    query.mutable_get_inode()->set_ino(file);
    query.mutable_get_inode()->set_parent_only(true);
    query.mutable_get_inode()->set_with_names(true);
    // The arc does not know a file that is still in the journal, which lies in no read-only directory.
    const auto answer = co_await client_.query(client_.arc_of_ino(file), std::move(query));
    if (answer.code() != Errc::bad_handle && answer.code() != Errc::not_found) CO_TRY_VOID(answer);
    if (answer)
      for (const auto& name : answer->names()) parents.dirs.insert(name.dir());
    parents_.put(file, parents);
  }
  std::vector<Ino> dirs;
  for (const auto parent : parents.dirs) {
    CO_TRY(const auto above, co_await select(parent, &Known::is_read_only));
    dirs.append_range(above);
  }
  co_return dirs;
}

}  // namespace chordfs::fs
