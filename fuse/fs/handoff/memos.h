#pragma once
// Memos: what a process of a mount writes down, in memory that outlives it, so that the next one can go on
// (fuse/mount/restart/KEEPER.md). Wherever the process is killed, the next one finds each memo whole or not at all, and
// of changes that were made Together all or none.
//
// Each change has a number. A slot says with which one its memo began and ended, and one word of the memory says up to
// which number changes count.
//
// Owner: the program; it outlives every Memo. Thread: the Runtime's.
// Limits: a memo for which there is no room, or that is larger than a slab, is kept in the process's own memory. While
// there is such a one, the memos are not complete(), and no process can go on from them.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "fuse/fs/handoff/memo.pb.h"
#include "fuse/fs/handoff/slots.h"
#include "proto/base/bytes.h"

namespace chordfs::fs {

class Memos;

/// One memo, or none. It ends with this object.
class Memo {
 public:
  Memo() = default;
  Memo(Memo&& other) noexcept : memos_(std::exchange(other.memos_, nullptr)), slot_(std::exchange(other.slot_, {})) {}
  Memo& operator=(Memo&& other) noexcept;
  ~Memo();

  explicit operator bool() const { return memos_ != nullptr; }
  /// The memory that it takes.
  std::size_t bytes() const { return slot_.size(); }
  /// Later memos have higher ones.
  std::uint64_t number() const;
  memo::Head head() const;
  /// Aligned to eight bytes.
  std::span<char> body() const;
  std::string_view text() const { return {body().data(), body().size()}; }
  /// Returns the body, which stays readable after the memo has ended. Call it once, and keep the result on this thread.
  Bytes lend() const;

 private:
  friend class Memos;
  Memo(Memos& memos, Slots::Slot slot) : memos_(&memos), slot_(slot) {}

  Memos* memos_ = nullptr;
  Slots::Slot slot_;
};

class Memos {
 public:
  /// For programs that no process follows: every Memo is none.
  Memos() = default;
  /// `memory` is zeros, or as the process before this one has left it.
  explicit Memos(std::span<char> memory);
  Memos(const Memos&) = delete;

  bool kept() const { return top_ != nullptr; }
  /// How many processes had this memory before.
  std::uint64_t generation() const { return kept() ? top_->processes - 1 : 0; }
  bool complete() const { return !kept() || top_->missing == 0; }

  Memo put(const memo::Head& head, std::string_view body = {});
  Memo put(const memo::Head& head, const google::protobuf::MessageLite& body);
  /// With a body of zeros, which its holder may write to.
  Memo reserve(const memo::Head& head, std::size_t body_bytes);
  /// The same as `memo = put(…)`, as one change.
  template <class... Arguments>
  void replace(Memo& memo, const Arguments&... arguments) {
    const Together together(*this);
    memo = put(arguments...);
  }
  /// What earlier processes have left of this kind, the oldest first. Only the first call gets them.
  std::vector<Memo> inherit(memo::Head::KindCase kind) { return std::exchange(inherited_[kind], {}); }

  /// Changes count only once the outermost of these has ended. Not to be held across a co_await.
  class Together {
   public:
    explicit Together(Memos& memos) : memos_(memos) { ++memos_.together_; }
    ~Together() {
      if (--memos_.together_ == 0) memos_.commit();
    }
    Together(const Together&) = delete;

   private:
    Memos& memos_;
  };

  /// As Slots::trim().
  void trim(const std::function<void(std::span<char>)>& release) { slots_->trim(release); }
  /// For simulations: `watcher` is called before and after changes begin to count.
  void watch(std::function<void()> watcher) { watcher_ = std::move(watcher); }

 private:
  friend class Memo;
  struct Top {
    std::uint64_t counted;  ///< The last change that counts.
    std::uint64_t processes;
    std::uint64_t missing;  ///< Memos that are not in this memory.
  };

  bool take_in(Slots::Slot slot);
  Memo begin(const memo::Head& head, std::size_t body_bytes);
  void end(Slots::Slot slot);
  void commit();
  void release(Slots::Slot slot);

  Top* top_ = nullptr;
  std::optional<Slots> slots_;
  std::map<char*, std::vector<char>> without_room_;
  std::uint64_t changes_ = 0;
  int together_ = 0;
  std::vector<Slots::Slot> ended_;  ///< Not to be used again before their end counts.
  std::map<char*, bool> lent_;      ///< True: the memo has ended, and the slot waits only for its borrower.
  std::function<void()> watcher_;
  std::map<memo::Head::KindCase, std::vector<Memo>> inherited_;
};

}  // namespace chordfs::fs
