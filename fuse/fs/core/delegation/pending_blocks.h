#pragma once
// PendingBlocks are the blocks of a commit that was acknowledged before they were stored. The commit may reach its arc
// only after them. If they cannot be stored, or this process dies, it is sent with their bytes as loose extents
// instead. Owner: shared by WriteBehind and the Journal. Thread: the Runtime's.

#include <map>
#include <string>

#include "proto/base/bytes.h"
#include "proto/base/task.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::fs {

class PendingBlocks {
 public:
  void add(std::string block, Bytes contents) { contents_.emplace(std::move(block), std::move(contents)); }
  std::size_t bytes() const;

  void end(bool stored);
  bool has_ended() const { return state_ != State::storing; }
  bool are_stored() const { return state_ == State::stored; }
  awaitable<void> wait();

  /// Returns the transaction with loose extents in place of these blocks.
  wire::Transaction without_blocks(wire::Transaction transaction) const;

 private:
  enum class State { storing, stored, failed };

  std::map<std::string, Bytes> contents_;
  State state_ = State::storing;
  Signal ended_;
};

}  // namespace chordfs::fs
