#include "daemon/store/records/retrying_files.h"

#include <rocksdb/file_system.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace chordfs {

namespace {

using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

/// A status keeps only the text of its errno.
bool has_errno(const IOStatus& status, int number) {
  return status.IsIOError() && status.ToString().ends_with(std::generic_category().message(number));
}

class Retry {
 public:
  /// Only the write-ahead log waits long for space. RocksDB writes a table again later, and frees its space meanwhile.
  Retry(std::chrono::milliseconds timeout, const std::string& file)
      : timeout_(timeout), space_timeout_(file.ends_with(".log") ? timeout : std::min(timeout, kPauseMax)) {}

  IOStatus operator()(const auto& call) const {
    for (std::chrono::milliseconds waited{};;) {
      auto status = call();
      if (status.ok() || waited >= timeout_for(status)) return status;
      const auto pause = std::clamp(waited, std::chrono::milliseconds(1), kPauseMax);
      std::this_thread::sleep_for(pause);
      waited += pause;
    }
  }

  IOStatus read(const auto& call) const {
    auto status = (*this)(call);
    if (has_errno(status, EIO)) return IOStatus::Corruption("a sector stays unreadable", status.getState());
    return status;
  }

 private:
  static constexpr std::chrono::milliseconds kPauseMax{100};

  std::chrono::milliseconds timeout_for(const IOStatus& status) const {
    if (status.IsNoSpace()) return space_timeout_;
    for (const int number : {EIO, ENOMEM, EMFILE, ENFILE})
      if (has_errno(status, number)) return timeout_;
    return {};
  }

  std::chrono::milliseconds timeout_, space_timeout_;
};

class RetryingReader final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  RetryingReader(std::unique_ptr<rocksdb::FSRandomAccessFile> file, Retry retry)
      : FSRandomAccessFileOwnerWrapper(std::move(file)), retry_(retry) {}

  IOStatus Read(std::uint64_t offset, std::size_t size, const IOOptions& options, rocksdb::Slice* result, char* scratch,
                IODebugContext* debug) const override {
    return retry_.read([&] { return target()->Read(offset, size, options, result, scratch, debug); });
  }

 private:
  Retry retry_;
};

/// It reads at explicit offsets, because a failed read leaves the position of a stream unknown.
class SequentialReader final : public rocksdb::FSSequentialFile {
 public:
  explicit SequentialReader(std::unique_ptr<rocksdb::FSRandomAccessFile> file) : file_(std::move(file)) {}

  IOStatus Read(std::size_t size, const IOOptions& options, rocksdb::Slice* result, char* scratch,
                IODebugContext* debug) override {
    auto status = file_->Read(offset_, size, options, result, scratch, debug);
    if (status.ok()) offset_ += result->size();
    return status;
  }
  IOStatus Skip(std::uint64_t bytes) override {
    offset_ += bytes;
    return IOStatus::OK();
  }

 private:
  std::unique_ptr<rocksdb::FSRandomAccessFile> file_;
  std::uint64_t offset_ = 0;
};

class RetryingWriter final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  RetryingWriter(std::unique_ptr<rocksdb::FSWritableFile> file, Retry retry)
      : FSWritableFileOwnerWrapper(std::move(file)), retry_(retry) {}

  using FSWritableFileOwnerWrapper::Append;
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options, IODebugContext* debug) override {
    return retry_([&] {
      auto status =
          has_failed_ ? target()->PositionedAppend(data, end_, options, debug) : target()->Append(data, options, debug);
      if (status.ok()) end_ += data.size();
      has_failed_ |= !status.ok();
      return status;
    });
  }

 private:
  Retry retry_;
  std::uint64_t end_ = 0;
  bool has_failed_ = false;  ///< Part of an append may have been written, so the file's position is unknown.
};

class RetryingFiles final : public rocksdb::FileSystemWrapper {
 public:
  RetryingFiles(const std::shared_ptr<rocksdb::FileSystem>& below, std::chrono::milliseconds timeout)
      : FileSystemWrapper(below), timeout_(timeout) {}
  const char* Name() const override { return "chordfs.RetryingFiles"; }

  IOStatus NewRandomAccessFile(const std::string& name, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file, IODebugContext* debug) override {
    auto status = retry(name)([&] { return target()->NewRandomAccessFile(name, options, file, debug); });
    if (status.IsPathNotFound() && name.ends_with(".sst")) return IOStatus::Corruption(name + " is missing");
    if (status.ok()) *file = std::make_unique<RetryingReader>(std::move(*file), retry(name));
    return status;
  }
  IOStatus NewSequentialFile(const std::string& name, const FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file, IODebugContext* debug) override {
    std::unique_ptr<rocksdb::FSRandomAccessFile> reader;
    auto status = NewRandomAccessFile(name, options, &reader, debug);
    if (status.ok()) *file = std::make_unique<SequentialReader>(std::move(reader));
    return status;
  }
  IOStatus NewWritableFile(const std::string& name, const FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file, IODebugContext* debug) override {
    auto status = retry(name)([&] { return target()->NewWritableFile(name, options, file, debug); });
    if (status.ok()) *file = std::make_unique<RetryingWriter>(std::move(*file), retry(name));
    return status;
  }
  IOStatus NewDirectory(const std::string& name, const IOOptions& options,
                        std::unique_ptr<rocksdb::FSDirectory>* directory, IODebugContext* debug) override {
    return retry(name)([&] { return target()->NewDirectory(name, options, directory, debug); });
  }
  IOStatus FileExists(const std::string& name, const IOOptions& options, IODebugContext* debug) override {
    return retry(name)([&] { return target()->FileExists(name, options, debug); });
  }
  IOStatus GetChildren(const std::string& name, const IOOptions& options, std::vector<std::string>* children,
                       IODebugContext* debug) override {
    return retry(name)([&] { return target()->GetChildren(name, options, children, debug); });
  }
  IOStatus GetFileSize(const std::string& name, const IOOptions& options, std::uint64_t* size,
                       IODebugContext* debug) override {
    return retry(name)([&] { return target()->GetFileSize(name, options, size, debug); });
  }

 private:
  Retry retry(const std::string& file) const { return {timeout_, file}; }

  std::chrono::milliseconds timeout_;
};

}  // namespace

std::unique_ptr<rocksdb::Env> with_retries(rocksdb::Env& below, std::chrono::milliseconds timeout) {
  return rocksdb::NewCompositeEnv(std::make_shared<RetryingFiles>(below.GetFileSystem(), timeout));
}

}  // namespace chordfs
