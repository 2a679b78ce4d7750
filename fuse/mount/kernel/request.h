#pragma once
// Request: one call of the kernel that is owed exactly one reply. If it is destroyed without one (its coroutine was
// cancelled), it answers EIO, so that no program waits for ever.
// Owner: the coroutine that serves it. Thread: the Runtime's.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/caller/rights.h"
#include "fuse/mount/kernel/attributes.h"
#include "fuse/mount/kernel/kernel_inodes.h"
#include "fuse/mount/kernel/libfuse.h"
#include "fuse/mount/kernel/whole_write.h"
#include "proto/base/bytes.h"
#include "proto/base/result.h"
#include "proto/base/runtime.h"

namespace chordfs::mount {

class Request {
 public:
  struct Outcome {
    int error;
    std::size_t bytes;  ///< So much of a file's contents was read or written.
  };
  class Observer {
   public:
    /// This comes just before the reply, so the calling process still waits.
    virtual void replying(Outcome outcome) = 0;

   protected:
    ~Observer() = default;
  };

  /// `name`: a string literal, for logs.
  Request(fuse_req_t request, const char* name) : request_(request), name_(name) {}
  /// For a request whose answer tells the kernel of inodes in `dir`: of the one named `entry`, or of all in a listing.
  /// `inodes` is told of them.
  Request(fuse_req_t request, const char* name, KernelInodes& inodes, Ino dir, std::string entry)
      : request_(request), name_(name), inodes_(&inodes), dir_(dir), entry_(std::move(entry)) {}
  /// `done` is called once the kernel has been told of success.
  Request(fuse_req_t request, const char* name, std::function<void()> done)
      : request_(request), name_(name), done_(std::move(done)) {}
  Request(Request&& other) noexcept
      : request_(std::exchange(other.request_, nullptr)),
        name_(other.name_),
        runtime_(std::exchange(other.runtime_, nullptr)),
        begun_(other.begun_),
        inodes_(other.inodes_),
        dir_(other.dir_),
        entry_(std::move(other.entry_)),
        done_(std::move(other.done_)),
        statx_device_(other.statx_device_),
        number_(other.number_),
        answered_(std::exchange(other.answered_, nullptr)),
        observer_(std::move(other.observer_)) {}
  ~Request();

  void set_observer(std::shared_ptr<Observer> observer) { observer_ = std::move(observer); }

  /// Counts how long the answer takes from here on.
  void count_time(Runtime& runtime) {
    runtime_ = &runtime;
    begun_ = runtime.now();
  }

  /// `answered` is called with the number after the reply.
  void set_number(CallNumber number, std::function<void(CallNumber)> answered) {
    number_ = number;
    answered_ = std::move(answered);
  }

  /// This is zero without count_time().
  Time begun() const { return begun_; }
  CallNumber number() const { return number_; }
  const char* name() const { return name_; }
  /// The process that made the call; 0 if the kernel made it by itself.
  pid_t process() const { return fuse_req_ctx(request_)->pid; }
  /// This may be kNoId.
  uid_t sent_uid() const { return fuse_req_ctx(request_)->uid; }
  /// The user and the group that made the call, as the ring numbers them.
  Caller caller() const;
  Rights rights() const;
  /// How many bytes the caller writes in this one write(2), of which the request may be a part. 0: that is not known.
  std::uint64_t bytes_of_call() const { return bytes_of_write(system_call_of(process())); }
  /// The answer tells the kernel of an inode, but the kernel makes no dentry of it.
  void forget_name() { dir_ = 0; }
  bool has_name() const { return dir_ != 0; }
  /// Is this group of the ring one of the caller's, as the kernel tells of the process?
  bool in_group(std::uint32_t outside) const;
  /// Returns false if in_group() can tell only of the caller's primary group.
  bool knows_groups() const;

  // Each of these sends the one reply. That it fails when the kernel has given the call up (a signal) does no harm.
  void fail(const Error& error);
  /// `number`: an errno, or 0 for success.
  void finish(int number = 0) {
    fuse_reply_err(take({number, 0}), number);
    if (number == 0 && done_) done_();
  }
  /// Success, or the error.
  void finish(const Result<void>& result);
  /// `ttl`: as FileSystem::entry_timeout() says.
  void entry(const Result<wire::Attr>& attr, Duration ttl = {}, ShownAs as = {});
  /// Confirms a dentry of this directory for one use, without attributes.
  void directory_entry(Ino ino, std::uint64_t generation);
  void attributes(const Result<wire::Attr>& attr, Duration ttl = {}, ShownAs as = {});
  /// attributes() is to reply as to a FUSE_STATX, which libfuse cannot, directly on this device.
  void expect_statx(int device) { statx_device_ = device; }
  void link_target(const Result<std::string>& target);
  /// These two return false if the kernel has given the call up, and so will never release the handle.
  bool opened(const fuse_file_info& info) { return fuse_reply_open(take(), &info) == 0; }
  bool created(const wire::Attr& attr, const fuse_file_info& info);
  void data(std::string_view bytes);
  void contents(std::string_view bytes) { fuse_reply_buf(take({0, bytes.size()}), bytes.data(), bytes.size()); }
  /// Does the same on an I/O thread, because the kernel copies the bytes during the reply.
  awaitable<void> data_from(asio::any_io_executor thread, Bytes bytes);
  void written(std::size_t size) { fuse_reply_write(take({0, size}), size); }
  void offset(std::uint64_t offset) { fuse_reply_lseek(take(), static_cast<off_t>(offset)); }
  void ioctl(std::string_view answer) { fuse_reply_ioctl(take(), 0, answer.data(), answer.size()); }
  void usage(const Usage& usage);
  /// F_GETLK: the lock that is in the way, or that none is.
  void lock(const std::optional<wire::FileLock>& lock);
  /// An extended attribute or a list of them: `room` 0 asks for the size only.
  void extended(std::string_view value, std::size_t room);

 private:
  friend class Interruptible;
  void note_entry(const fuse_entry_param& entry);
  /// For the reply.
  fuse_req_t take(Outcome outcome = {}) {
    if (auto* runtime = std::exchange(runtime_, nullptr)) runtime->counts().answers(name_).add(runtime->now() - begun_);
    if (observer_) observer_->replying(outcome);
    return std::exchange(request_, nullptr);
  }

  fuse_req_t request_;
  const char* name_;
  Runtime* runtime_ = nullptr;
  Time begun_{};
  KernelInodes* inodes_ = nullptr;
  Ino dir_ = 0;
  std::string entry_;
  std::function<void()> done_;
  int statx_device_ = -1;
  CallNumber number_ = 0;
  std::function<void(CallNumber)> answered_;
  std::shared_ptr<Observer> observer_;
};

}  // namespace chordfs::mount
