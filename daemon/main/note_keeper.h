#pragma once
// NoteKeeper: keeps the note about a running node's data directory. Written when the node serves and when it ends; in
// between only if all that it names are gone or its disks change, since writing holds up the node.
// Owner: main. Thread: the Runtime's. A note that cannot be written is told once, in the log.

#include "daemon/main/identity_note.h"
#include "daemon/node/node.h"

namespace chordfs {

class NoteKeeper {
 public:
  /// All outlive it.
  NoteKeeper(Runtime& runtime, const Node& node, const IdentityNote& note)
      : runtime_(runtime), node_(node), note_(note) {}

  void write();
  /// What was written last.
  const Served& noted() const { return noted_; }
  /// Until cancelled.
  awaitable<void> keep();

 private:
  bool out_of_date() const;

  Runtime& runtime_;
  const Node& node_;
  const IdentityNote& note_;
  Served noted_;
  Time written_at_{};
  bool complained_ = false;
};

}  // namespace chordfs
