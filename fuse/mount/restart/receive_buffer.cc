#include "fuse/mount/restart/receive_buffer.h"

#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "proto/base/check.h"

namespace chordfs::mount {

namespace {
constexpr std::size_t kBufferBytes = kWriteBytesMax + 4096;

memo::Head request_head() {
  memo::Head head;
  head.mutable_request();
  return head;
}
}  // namespace

fs::Memo Spares::take() {
  if (buffers_.empty()) {
    // If the process is killed while the kernel copies a request to a page that is not mapped, the program gets EIO. So
    // all pages are written to, and locked as far as this user may.
    auto buffer = memos_.reserve(request_head(), kBufferBytes);
    mlock(buffer.body().data(), kBufferBytes);
    return buffer;
  }
  auto last = std::move(buffers_.back());
  buffers_.pop_back();
  return last;
}

void Spares::give(fs::Memo buffer) {
  if (buffers_.size() < kSparesMax)
    buffers_.push_back(std::move(buffer));
  else
    munlock(buffer.body().data(), kBufferBytes);
}

ReceiveBuffer::Text ReceiveBuffer::new_buffer() {
  return {new fs::Memo(spares_->take()),
          [spares = spares_](fs::Memo* buffer) { spares->give(std::move(*std::unique_ptr<fs::Memo>(buffer))); }};
}

ReceiveBuffer::Served ReceiveBuffer::serve_one(fuse_session* session, int& error) {
  error = 0;
  if (!buffer_) buffer_ = new_buffer();
  if (::read(fuse_session_fd(session), buffer_->body().data(), kBufferBytes) < 0) {
    if (errno == EINTR || errno == EAGAIN || errno == ENOENT) return Served::none;
    error = errno == ENODEV ? 0 : errno;
    return Served::over;
  }
  serve(session, Text(buffer_));
  if (header_.opcode == FUSE_INIT) {
    memo::Head head;
    head.mutable_init()->set_maps_direct_files(maps_direct_files_);
    init_ = std::make_shared<fs::Memo>(memos_.put(head, buffer_->text().substr(0, header_.len)));
  }
  return fuse_session_exited(session) ? Served::over : Served::one;
}

void ReceiveBuffer::initialise_again(fuse_session* session) {
  // The kernel refuses the second answer to INIT, and libfuse does not mind.
  init_ = std::make_shared<fs::Memo>(std::move(memos_.inherit(memo::Head::kInit).at(0)));
  serve(session, init_);
  maps_direct_files_ = init_->head().init().maps_direct_files();
}

void ReceiveBuffer::serve_again(fuse_session* session, Unanswered requests) {
  for (auto& [call, memo] : requests) serve(session, std::make_shared<fs::Memo>(std::move(memo)));
}

void ReceiveBuffer::serve(fuse_session* session, const Text& text) {
  text_ = text;
  header_ = header_in(*text);
  // These changes give the same request again when a restarted worker repeats them. libfuse 3.14 does not know
  // FUSE_TMPFILE, which has the arguments and the reply of FUSE_CREATE, nor FUSE_STATX.
  const auto as_sent = header_;
  header_.nodeid = subtree_.inode_of(header_.nodeid);
  if (header_.opcode == FUSE_TMPFILE) header_.opcode = FUSE_CREATE;
  if (header_.opcode == kStatxOpcode) header_.opcode = FUSE_GETATTR;
  if (header_.nodeid != as_sent.nodeid || header_.opcode != as_sent.opcode)
    std::memcpy(text->body().data(), &header_, sizeof header_);
  fuse_interrupt_in signal{};
  if (header_.opcode == FUSE_INTERRUPT) std::memcpy(&signal, text->body().data() + sizeof header_, sizeof signal);
  interrupted_ = signal.unique;
  // NOLINTNEXTLINE(bugprone-invalid-enum-default-initialization): no flag means that the buffer is memory.
  const fuse_buf request{.size = header_.len, .mem = text->body().data()};
  const auto flags2 = header_.opcode == FUSE_INIT ? flags2_of(text->text().substr(0, header_.len)) & wanted_flags2_ : 0;
  if (flags2 != 0)
    maps_direct_files_ = initialise_with(session, request, flags2) && (flags2 & kAllowDirectMappings) != 0;
  else
    fuse_session_process_buf(session, &request);
  text_.reset();
  if (!std::exchange(to_keep_, false)) return;
  waiting_[number()] =
      text != buffer_ ? text
                      : std::make_shared<fs::Memo>(memos_.put(request_head(), text->text().substr(0, header_.len)));
}

std::vector<fuse_in_header> ReceiveBuffer::unanswered() const {
  std::vector<fuse_in_header> headers;
  headers.reserve(waiting_.size());
  for (const auto& [call, text] : waiting_) headers.push_back(header_in(*text));
  return headers;
}

void ReceiveBuffer::answered(CallNumber call) {
  if (call == number()) to_keep_ = false;
  waiting_.erase(call);
}

Bytes ReceiveBuffer::written(const fuse_bufvec& vector) {
  CHECK(vector.count == 1 && !(vector.buf[0].flags & FUSE_BUF_IS_FD), "a write of {} pieces", vector.count);
  const auto* data = static_cast<const char*>(vector.buf[0].mem);
  auto size = vector.buf[0].size;
  if (size < kTakeOverBytesMin) return Bytes::copy({data, size});
  buffer_.reset();
  return Bytes::share(text_, data, size);
}

}  // namespace chordfs::mount
