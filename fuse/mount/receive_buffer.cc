#include "fuse/mount/receive_buffer.h"

#include <linux/fuse.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "proto/base/check.h"

namespace chordfs::mount {

Spares::~Spares() {
  for (void* memory : memory_) std::free(memory);
}

void* Spares::take() {
  if (memory_.empty()) return nullptr;
  void* last = memory_.back();
  memory_.pop_back();
  return last;
}

void Spares::give(void* memory) {
  if (!memory) return;
  if (memory_.size() < kSparesMax)
    memory_.push_back(memory);
  else
    std::free(memory);
}

ReceiveBuffer::~ReceiveBuffer() {
  spares_->give(buffer_.mem);
}

ReceiveBuffer::Served ReceiveBuffer::serve_one(fuse_session* session, int& error) {
  error = 0;
  if (!buffer_.mem) buffer_.mem = spares_->take();
  int received = fuse_session_receive_buf(session, &buffer_);
  if (received == -EINTR || received == -EAGAIN) return fuse_session_exited(session) ? Served::over : Served::none;
  if (received <= 0) {
    error = -received;
    return Served::over;
  }
  fuse_in_header header{};
  std::memcpy(&header, buffer_.mem, std::min<std::size_t>(buffer_.size, sizeof header));
  ino_ = header.nodeid;
  opcode_ = header.opcode;
  number_ = header.unique;
  fuse_interrupt_in signal{};
  if (opcode_ == FUSE_INTERRUPT && buffer_.size >= sizeof header + sizeof signal)
    std::memcpy(&signal, static_cast<const char*>(buffer_.mem) + sizeof header, sizeof signal);
  interrupted_ = signal.unique;
  fuse_session_process_buf(session, &buffer_);
  taken_.reset();
  return fuse_session_exited(session) ? Served::over : Served::one;
}

bool ReceiveBuffer::was_call() const {
  return opcode_ != FUSE_FORGET && opcode_ != FUSE_BATCH_FORGET && opcode_ != FUSE_INTERRUPT;
}

Bytes ReceiveBuffer::written(const fuse_bufvec& vector) {
  CHECK(vector.count == 1 && !(vector.buf[0].flags & FUSE_BUF_IS_FD), "a write of {} pieces", vector.count);
  const auto* data = static_cast<const char*>(vector.buf[0].mem);
  auto size = vector.buf[0].size;
  if (size < kTakeOverBytesMin) return Bytes::copy({data, size});
  taken_ = std::shared_ptr<void>(std::exchange(buffer_.mem, nullptr),
                                 [spares = spares_](void* memory) { spares->give(memory); });
  return Bytes::share(taken_, data, size);
}

}  // namespace chordfs::mount
