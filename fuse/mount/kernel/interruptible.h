#pragma once
// Interruptible: hears of FUSE_INTERRUPT for one request, as long as it lives, which must be shorter than the request.
// Owner: the coroutine that waits. Thread: the Runtime's, on which libfuse tells of the interrupt, too.

#include <memory>

#include "fuse/fs/interruption.h"
#include "fuse/mount/kernel/request.h"

namespace chordfs::mount {

class Interruptible {
 public:
  explicit Interruptible(Request& request) : request_(request.request_) {
    fuse_req_interrupt_func(request_, &Interruptible::interrupted, this);  // At once, if it was interrupted before.
  }
  Interruptible(const Interruptible&) = delete;
  /// libfuse holds a lock of the request while it tells of the interrupt: afterwards nobody does.
  ~Interruptible() { fuse_req_interrupt_func(request_, nullptr, nullptr); }

  const std::shared_ptr<Interruption>& interruption() const { return interruption_; }

 private:
  static void interrupted(fuse_req_t, void* data) { static_cast<Interruptible*>(data)->interruption_->request(); }

  fuse_req_t request_;
  std::shared_ptr<Interruption> interruption_ = std::make_shared<Interruption>();
};

}  // namespace chordfs::mount
