#pragma once
// The kernel sends all parts of an asynchronous or O_DIRECT write at once (fuse_direct_IO). Each part of an append goes
// to the end of the file, so AppendParts has them served in their order.
//
// Owner: Operations. Thread: the Runtime's.

#include <cstdint>
#include <map>
#include <optional>

#include "fuse/fs/ino.h"
#include "proto/base/at_end.h"
#include "proto/base/task.h"

namespace chordfs::mount {

class AppendParts {
 public:
  struct Part {
    CallNumber call = 0;
    std::uint64_t end = 0;
    OneShot<bool> has_succeeded = {};
  };

  /// Returns the unanswered part that a request at this offset continues.
  std::optional<Part> before(Handle handle, std::uint64_t offset) const {
    const auto last = last_.find(handle);
    return last != last_.end() && last->second.end == offset ? std::optional(last->second) : std::nullopt;
  }
  /// The part lasts as long as the result. It has failed unless `has_succeeded` is true by then.
  [[nodiscard]] auto serve(Handle handle, const Part& part, const bool& has_succeeded) {
    last_.insert_or_assign(handle, part);
    return AtEnd([this, handle, part, &has_succeeded] {
      if (const auto last = last_.find(handle); last != last_.end() && last->second.call == part.call)
        last_.erase(last);
      part.has_succeeded.set(has_succeeded);
    });
  }
  bool is_serving(Handle handle) const { return last_.contains(handle); }

 private:
  std::map<Handle, Part> last_;
};

}  // namespace chordfs::mount
