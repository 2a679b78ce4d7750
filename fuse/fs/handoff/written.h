#pragma once
// WriteRecords has a handoff record of each write to one file that no commit covers yet, in order. Replaying them
// restores the file's dirty data. Owner: InodeState. Thread: the Runtime's.

#include <cstdint>
#include <list>

#include "fuse/fs/handoff/memos.h"

namespace chordfs::fs {

class WriteRecords {
 public:
  void add(Memo memo);
  const std::list<Memo>& all() const { return memos_; }
  /// The number of the last; 0: there is none.
  std::uint64_t last() const { return memos_.empty() ? 0 : memos_.back().number(); }
  /// Of appended bytes: the number of the last memo that ends at this offset or before.
  std::uint64_t last_before(std::uint64_t end) const;
  void forget_up_to(std::uint64_t number);
  void forget_after(std::uint64_t number);

  std::uint64_t bytes() const { return bytes_; }
  /// How much more memory they take than at the last call, for a sum over all files; may be less than nothing.
  std::int64_t grown();

 private:
  std::list<Memo> memos_;
  std::uint64_t bytes_ = 0, counted_ = 0;
};

}  // namespace chordfs::fs
