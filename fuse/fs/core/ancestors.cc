#include "fuse/fs/core/ancestors.h"

#include "proto/base/reached.h"
#include "proto/wire/limits.h"

namespace chordfs::fs {

awaitable<Result<std::vector<Ino>>> Ancestors::select(Ino ino, bool Known::* wanted) {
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
    if (const auto now = client_.runtime().now();
        cached == nullptr || now >= known.asked + kAncestorsKnownFor || known.generation != generation_) {
      const auto generation = generation_;
      const auto attr = co_await metadata_.get_attr(ino);
      if (!attr && attr.code() != Errc::bad_handle) co_return attr.error();
      known = attr && attr->nlink() > 0 ? Known{ino != kRootIno ? attr->parent() : 0, attr->has_quota(),
                                                attr->read_only(), attr->has_snapshots(), now}
                                        : Known{.asked = now};
      known.generation = generation;
      known_.put(ino, known);
    }
    if (known.*wanted) dirs.push_back(ino);
    ino = known.parent;
  }
  co_return dirs;
}

awaitable<Result<std::vector<Ino>>> Ancestors::with_quota(Ino dir) {
  return select(has_limits_ && client_.has_quotas() ? dir : 0, &Known::has_quota);
}

awaitable<Result<bool>> Ancestors::has_snapshots(Ino ino) {
  CO_TRY(const auto marked, co_await select(ino, &Known::has_snapshots));
  co_return !marked.empty();
}

awaitable<Result<void>> Ancestors::check_writable(Ino ino) {
  if (!may_be_read_only()) co_return Result<void>();
  CO_TRY(const auto read_only, co_await select(ino, &Known::is_read_only));
  if (read_only.empty()) co_return Result<void>();
  co_return Error{Errc::read_only, "it is in a mirror or a demoted directory: see chordfs mirror status"};
}

}  // namespace chordfs::fs
