#pragma once
// DrainState decides whether a read-only directory refuses the write-back of an open file's mapped pages. A store into
// a page cannot fail, so the pages are accepted until the demotion's drain has written them back.
// Owner: InodeState. Thread: the Runtime's.

#include <cstdint>
#include <set>
#include <span>

#include "fuse/fs/handoff/memos.h"
#include "fuse/fs/ino.h"
#include "proto/wire/settings.pb.h"

namespace chordfs::fs {

class DrainState {
 public:
  bool may_be_drained() const { return may_be_drained_; }
  /// `dirs` are the read-only directories that contain the file.
  bool refuses(const wire::RingSettings& settings, std::span<const Ino> dirs) const;
  /// Until set_drained(), pages are accepted without a query, which could fail and lose them.
  void begin_drain() { may_be_drained_ = false; }
  void set_drained(Memos& memos, Ino ino, const wire::RingSettings& settings, std::span<const Ino> dirs);

  /// An earlier worker had the file open. One of version 0.4 refused its pages, and has left no memo of that.
  void inherit() { may_be_drained_ = true; }
  void inherit(Memo memo);

 private:
  bool may_be_drained_ = false;
  std::set<std::uint64_t> demotions_;
  Memo memo_;
};

}  // namespace chordfs::fs
