#pragma once
// A Replay is a snapshot of the disk, and committed entries that are applied to it in memory. So an arc's records can
// be read as of a later index without the Applier. Thread: filled on the Runtime's, applied on any.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "daemon/arc/arc.h"
#include "daemon/arc/arc_records.h"
#include "daemon/arc/keys.h"
#include "proto/state/state_machine.h"

namespace chordfs {

struct Replay {
  void add(std::uint64_t index, const LogEntry& entry) {
    entries[index] = is_operation(entry.kind) ? std::optional(entry.payload) : std::nullopt;
  }

  /// Applies the entries that `stored` lacks, and returns the index reached. Call it inside ArcRecords::guard().
  std::uint64_t apply(const RecordView& stored, ArcRecords& records) const {
    const auto mark = stored.get(keys::applied(arc));
    auto applied = mark && mark->size() == sizeof(std::uint64_t) ? read_u64(*mark) : 0;
    for (const auto& [index, operation] : entries) {
      if (index != applied + 1) continue;
      if (operation) machine->apply(arc, records, index, *operation);
      applied = index;
    }
    return applied;
  }

  std::shared_ptr<const StateMachine> machine;
  ArcNumber arc = 0;
  std::shared_ptr<const RecordView> view;
  std::map<std::uint64_t, std::optional<std::string>> entries = {};  ///< Some entries have no operation.
};

}  // namespace chordfs
