#pragma once
// ClassPlaces limits the work in flight for each pair of storage classes, so that a class whose nodes are down takes no
// places from the others. Thread: the Runtime's.

#include <cstddef>
#include <map>
#include <utility>

#include "proto/base/task.h"
#include "proto/wire/table_id.h"

namespace chordfs::fs {

class ClassPlaces {
 public:
  explicit ClassPlaces(std::size_t places) : places_(places) {}

  /// The work reads blocks of the class `from`, and stores blocks of `to`.
  awaitable<Semaphore::Hold> acquire(ClassNumber from, ClassNumber to) {
    return by_classes_.try_emplace({from, to}, places_).first->second.acquire();
  }

 private:
  const std::size_t places_;
  std::map<std::pair<ClassNumber, ClassNumber>, Semaphore> by_classes_;
};

}  // namespace chordfs::fs
