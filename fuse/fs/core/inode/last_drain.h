#pragma once
// LastDrain remembers for which demotion the mapped pages of an open file were written back. A program cannot be told
// that its store into a page came too late, so pages are accepted until then. Owner: InodeState. Thread: the Runtime's.

#include <cstdint>
#include <optional>
#include <utility>

#include "fuse/fs/handoff/memos.h"
#include "fuse/fs/ino.h"
#include "proto/wire/settings.pb.h"

namespace chordfs::fs {

class LastDrain {
 public:
  using Demotion = std::optional<std::uint64_t>;

  /// `mirror` is the record of the file's read-only directory. A secondary has no demotion, so any drain counts for it.
  static bool is_for(Demotion drained, const wire::Mirror& mirror) {
    return drained && (mirror.demotion() == 0 || mirror.demotion() == *drained);
  }

  /// Returns nothing if the file was never drained.
  Demotion demotion() const { return demotion_; }
  void set(Memos& memos, Ino ino, const wire::Mirror& mirror) {
    demotion_ = mirror.demotion();
    memo::Head head;
    head.mutable_drain()->set_ino(ino);
    head.mutable_drain()->set_demotion(mirror.demotion());
    memos.replace(memo_, head);
  }
  void inherit(Memo memo) {
    demotion_ = memo.head().drain().demotion();
    memo_ = std::move(memo);
  }

 private:
  Demotion demotion_;
  Memo memo_;
};

}  // namespace chordfs::fs
