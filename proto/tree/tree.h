#pragma once
// Tree: the filesystem's records as a state machine: inodes, directories, maps of files, sessions and transactions of
// one arc. Start here: apply() and query() only parse, pass on and serialize; steps.h says what changes, transactions.h
// how changes of several arcs hold together, sessions.h how each happens once, README.md where all of it is kept.
//
// Owner: a node; one object serves all of its arcs. Thread: any; it has no state but how a ring begins.
// Errors: always inside the answer. An operation that ends in an error changes no record of the filesystem.
// Limits: those of proto/wire/limits.h and of the headers named above.

#include "proto/id/id.h"
#include "proto/state/state_machine.h"
#include "proto/wire/limits.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

/// To whom the root directory of a new ring belongs: whoever founds a ring may use it without being root.
struct Founder {
  std::uint32_t uid = 0, gid = 0;
};

class Tree final : public StateMachine {
 public:
  /// `level`: with which a new ring begins; kLevelFirst: as one that older versions made.
  explicit Tree(ArcMap arcs, std::uint32_t level = kLevelCurrent, Founder founder = {})
      : arcs_(arcs), level_(level), founder_(founder) {}

  /// Arc 0 begins with the root directory (inode kRootIno, mode 0755); the others begin empty.
  void create(std::uint32_t arc, MutableRecords& records) const override;
  /// `operation`: a wire::Operation. Answers: a wire::Answer.
  std::string apply(std::uint32_t arc, MutableRecords& records, std::uint64_t index,
                    std::string_view operation) const override;
  /// `query`: a wire::Query. Answers: a wire::QueryAnswer.
  std::string query(std::uint32_t arc, const Records& records, std::string_view query) const override;
  bool is_record(std::string_view key, std::string_view value) const override;

  // The same, parsed, for a mount that owns directories and does in its memory what their arc will do.
  /// What one part does to the records if `session` asks for it. A refusal changes nothing.
  wire::Answer execute(std::uint32_t arc, MutableRecords& records, const wire::Part& part, std::uint64_t session,
                       std::int64_t now) const;
  wire::QueryAnswer answer(std::uint32_t arc, const Records& records, const wire::Query& query) const;

 private:
  ArcMap arcs_;
  std::uint32_t level_;
  Founder founder_;
};

}  // namespace chordfs
