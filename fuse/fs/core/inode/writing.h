#pragma once
// Writing: what programs of this mount have written to one file, or set of it, and what of that no arc has yet: the
// bytes (Unsent), and the times that go with them. What programs see of the file's attributes takes both into account.
// Pure: no I/O, no clock. Owner: InodeState. Thread: the Runtime's.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "fuse/fs/cache/unsent.h"
#include "proto/base/runtime.h"

namespace chordfs::fs {

class Writing {
 public:
  /// By the clock that timeouts go by, and by the one that files show.
  struct Moment {
    Time now{};
    std::int64_t wall = 0;
  };

  const Unsent& unsent() const { return unsent_; }
  /// Since when something is unsent. What a commit has left over counts as written at the commit.
  Time since() const { return since_; }
  /// Of the last write, or what a program has set since: the mtime.
  std::int64_t written_at() const { return written_at_; }
  /// Of the last change that is, or was, unsent: the ctime.
  std::int64_t changed_at() const { return changed_at_; }

  /// The calls of write() and set() are numbered from 1 on.
  std::uint64_t last_change() const { return last_change_; }
  /// No earlier change has a part in what is unsent.
  std::uint64_t first_unsent() const { return std::max(first_unsent_, flushed_ + 1); }
  /// Returns the last change that clear() has dropped.
  std::uint64_t last_dropped() const { return dropped_; }

  /// Returns true if a flush has committed these changes, and none of them was dropped.
  bool was_flushed(std::uint64_t first, std::uint64_t last) const { return first > dropped_ && last <= flushed_; }

  /// At most kWriteBlockBytes, not empty.
  void write(std::uint64_t offset, std::string_view bytes, Moment at, Bytes lent = {});
  /// Mode, owner and times, with those that are to be set to now filled in.
  void set(const wire::SetAttr& attributes, Moment at);
  /// As those of Unsent.
  void set_stream_block_bytes(std::size_t bytes) { unsent_.set_stream_block_bytes(bytes); }
  std::vector<std::shared_ptr<Upload>> seal_full() { return unsent_.seal_full(); }
  void note_contention(bool is_contended) { unsent_.note_contention(is_contended); }
  std::uint64_t seal_all() { return unsent_.seal_all(); }
  void upload_again(const std::function<bool(const Upload&)>& is_chosen) { unsent_.upload_again(is_chosen); }
  /// Mapped pages have found no space. Other mounts do not wait for them, so their later writes must prevail.
  void note_refusal(std::uint64_t version) { refused_at_ = refused_at_ != 0 ? refused_at_ : version; }
  /// Returns that version of the file, or 0.
  std::uint64_t refused_at() const { return refused_at_; }
  void acknowledged() { unsent_.acknowledged(); }
  void truncate(std::uint64_t size) { unsent_.truncate(size); }
  void clear();
  /// A flush commits all changes up to its beginning. end_flush() says that it has succeeded.
  void begin_flush();
  void end_flush() { flushed_ = flushing_; }
  void committed(const std::vector<Unsent::Piece>& pieces, const std::optional<wire::SetAttr>& attributes, Time now);

  /// Attributes from an arc, with what is unsent: what a program must see.
  wire::Attr shown(wire::Attr seen) const;

  /// Blocks that were stored, and written over before any commit named them: the next commit tells the arc.
  const std::shared_ptr<Upload::Blocks>& unnamed() const { return unnamed_; }

  /// How much more is unsent than at the last call, for a sum over all files; may be less than nothing. What is set
  /// counts as one byte.
  std::int64_t grown();

 private:
  void begin_change(Time now);

  Unsent unsent_;
  std::uint64_t last_change_ = 0, first_unsent_ = 0, refused_at_ = 0;
  std::uint64_t flushing_ = 0, flushed_ = 0, dropped_ = 0;  ///< The last change that each has covered.
  std::shared_ptr<Upload::Blocks> unnamed_ = std::make_shared<Upload::Blocks>();
  Time since_{};
  std::int64_t written_at_ = 0;
  std::int64_t changed_at_ = 0;
  std::int64_t counted_ = 0;
};

}  // namespace chordfs::fs
