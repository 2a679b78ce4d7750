#pragma once
// Names: what stood at a place when it was last seen. Only a hint with which a change is planned without asking first;
// it never answers a lookup. Thread: the Runtime's. Limits: as many places as it is told.

#include <optional>

#include "fuse/fs/calls.h"
#include "proto/base/lru.h"

namespace chordfs::fs {

class Names {
 public:
  explicit Names(std::size_t places_max) : known_(places_max) {}

  /// Nothing if it is not known; a Found that is not present if it is known that nothing stood there.
  std::optional<Found> find(const EntryPlace& place) {
    auto* found = known_.find(place);
    return found ? std::optional(*found) : std::nullopt;
  }
  void put(const EntryPlace& place, Found found) { known_.put(place, found); }
  void forget(const EntryPlace& place) { known_.erase(place); }

 private:
  Lru<EntryPlace, Found> known_;
};

}  // namespace chordfs::fs
