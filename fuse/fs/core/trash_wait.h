#pragma once
// TrashWait lets a writer that has met a full disk wait while nodes empty the trash, instead of failing with ENOSPC.
// Owner: Core. Thread: the Runtime's.

#include <array>
#include <optional>
#include <utility>

#include "proto/client/client.h"

namespace chordfs::fs {

class TrashWait {
 public:
  explicit TrashWait(Client& client) : client_(client) {}

  /// Waits for a moment and returns true if the trash is still freeing space for the class. The first refusal came
  /// at `since`.
  awaitable<bool> wait(ClassNumber number, Time since);

 private:
  Client& client_;
  Semaphore asking_trash_{1};
  /// For each class, the nodes were last asked then, and gave this answer.
  std::array<std::optional<std::pair<Time, bool>>, kClassesMax> gives_way_;
};

}  // namespace chordfs::fs
