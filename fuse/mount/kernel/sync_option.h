#pragma once
// The kernel applies `-o sync` to writes, but not to copies and allocations, and a remount changes the option without a
// request. SyncOption reads it from the mount table.
//
// Owner: Operations. Thread: the Runtime's. Limits: it notices a remount only in the mount's own mount namespace.

#include <string>

#include "proto/base/descriptor.h"

namespace chordfs::mount {

class SyncOption {
 public:
  /// `device` is the mount's "MAJOR:MINOR".
  void start(std::string device);
  bool is_on();

 private:
  void read();

  std::string device_;
  Descriptor table_;
  bool is_on_ = false;
};

}  // namespace chordfs::mount
