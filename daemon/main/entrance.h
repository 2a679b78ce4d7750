#pragma once
// By which way a node gets into a ring when it starts: back into the ring of its data directory, into one that it is to
// join, or into a new one, which it founds only where nothing else can have been meant. Everything in doubt is refused
// with what is known and with the command to type, since a node that founds a ring by mistake shows its users an empty
// file system in the place of their files.
//
// Thread: the Runtime's. Errors: not_permitted (in doubt), wrong_ring, unreachable (PEER), corrupt (the disk's
// records).

#include <optional>
#include <string>
#include <vector>

#include "daemon/main/identity_note.h"
#include "daemon/node/belongs.h"
#include "proto/client/introductions.h"

namespace chordfs {

/// What the command line says about it.
struct Wishes {
  std::optional<Endpoint> peer = {};  ///< A node of the ring to join.
  std::string ring = {};              ///< The only ring that may be served, as parse_ring gives it; empty: any.
  bool new_ring = false;
  std::string data = {};     ///< The data directory, as it was typed.
  std::string command = {};  ///< The whole line, to be typed again with more behind it.
  /// If systemd runs the node, advice names this file: whoever typed the command would start a node as another user.
  std::string service_file = {};
};

/// A node with a ring in its directory comes back to that one, or not at all. Pure.
Result<void> may_come_back(const Wishes& wishes, const wire::RingInfo& ring);

/// What a directory itself says of the ring that its node has left.
Noted left_before(const wire::RingInfo& left);

/// What answered before a node without a ring goes on.
struct Answers {
  std::vector<Introduction> named = {};    ///< wishes.peer
  std::vector<Introduction> earlier = {};  ///< Nodes of the ring that was served before.
};
/// Whom such a node joins through; nobody: it founds a ring. `before`: what was served from the directory. Pure.
Result<std::vector<Endpoint>> way_in(const Wishes& wishes, const std::optional<Noted>& before, const Answers& answers);
/// The same, having asked.
awaitable<Result<std::vector<Endpoint>>> find_way_in(Runtime& runtime, Transport& transport, Wishes wishes,
                                                     std::optional<Noted> before);

}  // namespace chordfs
