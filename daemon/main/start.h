#pragma once
// What chordfs-node makes sure of before it starts a Node: that its directory is what the command line takes it for,
// that no copy of it is in use, and that there is a key of its ring. Nothing is written before that is clear. Thread:
// the Runtime's; blocks on the disk. Errors: those of RealDisk, entrance.h and identity_note.h; not_permitted: the node
// runs elsewhere.

#include <memory>
#include <optional>
#include <vector>

#include "daemon/main/identity_note.h"
#include "daemon/main/options.h"
#include "daemon/store/real_disk.h"
#include "proto/rpc/stream/guard.h"

namespace chordfs {

struct Prepared {
  std::unique_ptr<RealDisk> disk;
  std::vector<Endpoint> join;       ///< For NodeConfig.
  std::vector<Endpoint> served_at;  ///< For Twins.
  Uuid new_ring;                    ///< Its identity, if the node is to found one: its keys are there.
  bool comes_back = false;          ///< The node belongs to a ring already.
  std::optional<Error> damage;      ///< The metadata database cannot be read. Nothing else is set then.
};
/// Completes `options` if the node succeeds one whose database was damaged.
awaitable<Result<Prepared>> prepare(Runtime& runtime, Transport& transport, Guard& guard, NodeOptions& options,
                                    const IdentityNote& note);

}  // namespace chordfs
