#pragma once
// AtEnd: undoes something when its scope ends, also when a coroutine is destroyed while it waits.

#include <utility>

namespace chordfs {

template <class Undo>
class [[nodiscard]] AtEnd {
 public:
  explicit AtEnd(Undo undo) : undo_(std::move(undo)) {}
  // NOLINTNEXTLINE(bugprone-exception-escape): an exception during clean-up is a bug, and must end the process.
  ~AtEnd() { undo_(); }
  AtEnd(const AtEnd&) = delete;

 private:
  Undo undo_;
};

}  // namespace chordfs
