#pragma once
// A Site is the ring whose directory a command changes, with its ways to other rings. Thread: the Runtime's.

#include <functional>
#include <string>

#include "fuse/fs/filesystem.h"
#include "proto/client/ring_client.h"

namespace chordfs::mirror {

using SourceWork = std::function<awaitable<Result<void>>(RingClient&)>;

/// Primaries reaches the sources of mirrors with the keys that this machine has for them.
class Primaries {
 public:
  virtual ~Primaries() = default;
  virtual awaitable<Result<void>> connect(wire::Mirror mirror, SourceWork work) = 0;
  virtual void delete_key(const wire::Mirror& mirror) = 0;
};

struct Site {
  RingClient& client;
  FileSystem& files;  ///< This works for the mirror, and has a transient session.
  Primaries& primaries;
  std::string worker_name;
};

/// Runs `cleanup` to its end after the work, also if the caller is cancelled.
awaitable<Result<void>> with_cleanup(Runtime& runtime, awaitable<Result<void>> work, awaitable<void> cleanup);

}  // namespace chordfs::mirror
