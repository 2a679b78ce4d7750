#include "daemon/store/records/log_files.h"

#include <linux/magic.h>
#include <rocksdb/file_system.h>
#include <sys/vfs.h>

#include <algorithm>
#include <atomic>
#include <bit>
#include <boost/endian/conversion.hpp>
#include <charconv>
#include <string>
#include <string_view>
#include <utility>

#include "proto/base/bytes.h"
#include "proto/base/check.h"

namespace chordfs {

namespace {

/// The sync that follows has to write all of them.
constexpr std::size_t kZerosMax = 512U << 10;
/// Zeros double what is written. That pays if the last syncs, at least so many, had so few bytes each. A logged write
/// stands there twice: as an entry of its arc's log, and as a record.
constexpr std::uint64_t kSyncsMin = 8, kBytesPerSyncMax = 96U << 10;

/// RocksDB's log consists of blocks, and each block of records. Their header has a checksum (4 bytes), the length (2,
/// little-endian) and a type (1) that is never 0. A block ends where no header fits.
constexpr std::size_t kLogBlockBytes = 32U << 10, kLogHeaderBytes = 7, kLengthAt = 4, kTypeAt = 6;

/// Where the block has zeros in place of a header; npos: nowhere.
std::size_t end_of_records(std::string_view block) {
  const auto byte = [block](std::size_t at) -> std::size_t { return static_cast<unsigned char>(block[at]); };
  for (std::size_t at = 0; at + kLogHeaderBytes <= block.size();) {
    if (byte(at + kTypeAt) == 0) return at;
    at += kLogHeaderBytes + byte(at + kLengthAt) + (byte(at + kLengthAt + 1) << 8U);
  }
  return std::string_view::npos;
}

/// Returns where the block's first damaged record begins, or its last record ends.
std::size_t end_of_sound_records(std::string_view block) {
  constexpr std::uint32_t kMaskDelta = 0xa282ead8;  // RocksDB stores its checksums rotated, and with this added.
  std::size_t at = 0;
  while (at + kLogHeaderBytes <= block.size()) {
    const auto* header = reinterpret_cast<const unsigned char*>(block.data() + at);
    const std::size_t length = boost::endian::load_little_u16(header + kLengthAt);
    const auto masked = std::rotr(crc32c(block.substr(at + kTypeAt, 1 + length)), 15) + kMaskDelta;
    if (at + kLogHeaderBytes + length > block.size() || masked != boost::endian::load_little_u32(header)) break;
    at += kLogHeaderBytes + length;
  }
  return at;
}

bool is_zeros(std::string_view bytes) {
  return bytes.find_first_not_of('\0') == std::string_view::npos;
}

class ReadLog final : public rocksdb::FSSequentialFileOwnerWrapper {
 public:
  using FSSequentialFileOwnerWrapper::FSSequentialFileOwnerWrapper;

  rocksdb::IOStatus Read(std::size_t size, const rocksdb::IOOptions& options, rocksdb::Slice* result, char* scratch,
                         rocksdb::IODebugContext* debug) override {
    CHECK(size == kLogBlockBytes, "RocksDB reads {} bytes of its log at a time", size);
    auto status = FSSequentialFileOwnerWrapper::Read(size, options, result, scratch, debug);
    if (!status.ok()) return status;
    const auto block = result->ToStringView();
    if (ended_ && (has_hole_ || !is_zeros(block))) {
      result->clear();
      return rocksdb::IOStatus::Corruption("the write-ahead log is damaged: records are missing in the middle");
    }
    // RocksDB itself leaves out the rest of this block.
    if (const auto end = end_of_records(block); end != std::string_view::npos) {
      ended_ = true;
      has_hole_ = !is_zeros(block.substr(end));
    }
    return status;
  }

 private:
  bool ended_ = false;     ///< An earlier block had zeros in place of a header.
  bool has_hole_ = false;  ///< And something behind them.
};

class WrittenLog final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  WrittenLog(std::unique_ptr<rocksdb::FSWritableFile> file, std::unique_ptr<rocksdb::FSRandomRWFile> same,
             std::size_t zeros_ahead)
      : FSWritableFileOwnerWrapper(std::move(file)), same_(std::move(same)), zeros_ahead_(zeros_ahead) {}

  using FSWritableFileOwnerWrapper::Append;
  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           rocksdb::IODebugContext* debug) override {
    auto status = FSWritableFileOwnerWrapper::Append(data, options, debug);
    if (!status.ok()) return status;
    end_ += data.size();
    if (end_ < zeros_end_ || syncs_ < kSyncsMin) return status;
    const auto bytes = end_ - std::exchange(counted_from_, end_);
    if (bytes / syncs_.exchange(0) > kBytesPerSyncMax) return status;
    zeros_end_ = end_ + zeros_ahead_;
    // Without room for zeros the log is only slower.
    same_->Write(end_, std::string(zeros_ahead_, '\0'), options, debug).PermitUncheckedError();
    return status;
  }

  rocksdb::IOStatus Sync(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    ++syncs_;
    return FSWritableFileOwnerWrapper::Sync(options, debug);
  }

 private:
  std::unique_ptr<rocksdb::FSRandomRWFile> same_;  ///< The same file, to write beyond the log's end.
  std::size_t zeros_ahead_;
  std::uint64_t end_ = 0, zeros_end_ = 0;
  std::atomic<std::uint64_t> syncs_ = 0;  ///< Since the log ended at counted_from_.
  std::uint64_t counted_from_ = 0;
};

class WrittenManifest final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  WrittenManifest(std::unique_ptr<rocksdb::FSWritableFile> file, std::uint64_t number, SyncMark& mark)
      : FSWritableFileOwnerWrapper(std::move(file)), number_(static_cast<std::uint32_t>(number)), mark_(mark) {}

  rocksdb::IOStatus Sync(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    auto status = FSWritableFileOwnerWrapper::Sync(options, debug);
    if (status.ok()) mark_.set_manifest({number_, static_cast<std::uint32_t>(GetFileSize(options, debug))});
    return status;
  }

 private:
  std::uint32_t number_;
  SyncMark& mark_;
};

class LogFiles final : public rocksdb::FileSystemWrapper {
 public:
  LogFiles(const std::shared_ptr<rocksdb::FileSystem>& below, std::size_t zeros_ahead, std::shared_ptr<SyncMark> mark)
      : FileSystemWrapper(below), zeros_ahead_(zeros_ahead), mark_(std::move(mark)) {}
  const char* Name() const override { return "chordfs.LogFiles"; }

  rocksdb::IOStatus NewSequentialFile(const std::string& name, const rocksdb::FileOptions& options,
                                      std::unique_ptr<rocksdb::FSSequentialFile>* file,
                                      rocksdb::IODebugContext* debug) override {
    auto status = FileSystemWrapper::NewSequentialFile(name, options, file, debug);
    if (status.ok() && is_log(name)) *file = std::make_unique<ReadLog>(std::move(*file));
    return status;
  }

  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    auto status = FileSystemWrapper::NewWritableFile(name, options, file, debug);
    if (const auto number = manifest_number(name); status.ok() && number && mark_)
      *file = std::make_unique<WrittenManifest>(std::move(*file), *number, *mark_);
    std::unique_ptr<rocksdb::FSRandomRWFile> same;
    if (status.ok() && is_log(name) && zeros_ahead_ > 0 && NewRandomRWFile(name, options, &same, debug).ok())
      *file = std::make_unique<WrittenLog>(std::move(*file), std::move(same), zeros_ahead_);
    return status;
  }

 private:
  static bool is_log(const std::string& name) { return name.ends_with(".log"); }

  std::size_t zeros_ahead_;
  std::shared_ptr<SyncMark> mark_;
};

}  // namespace

std::unique_ptr<rocksdb::Env> with_log_files(rocksdb::Env& below, std::size_t zeros_ahead,
                                             std::shared_ptr<SyncMark> mark) {
  return rocksdb::NewCompositeEnv(std::make_shared<LogFiles>(below.GetFileSystem(), zeros_ahead, std::move(mark)));
}

std::optional<std::uint64_t> manifest_number(std::string_view path) {
  constexpr std::string_view kPrefix = "/MANIFEST-";
  const auto at = path.rfind(kPrefix);
  if (at == std::string_view::npos) return std::nullopt;
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(path.begin() + at + kPrefix.size(), path.end(), number);
  return error == std::errc() && end == path.end() ? std::optional(number) : std::nullopt;
}

rocksdb::Status count_sound_bytes(rocksdb::Env& env, const std::string& path, std::uint64_t& bytes) {
  std::unique_ptr<rocksdb::SequentialFile> file;
  auto status = env.NewSequentialFile(path, &file, {});
  std::string scratch(kLogBlockBytes, '\0');
  for (std::uint64_t offset = 0; status.ok(); offset += kLogBlockBytes) {
    rocksdb::Slice block;
    status = file->Read(kLogBlockBytes, &block, scratch.data());
    const auto end = end_of_sound_records(block.ToStringView());
    bytes = offset + end;
    if (end + kLogHeaderBytes <= kLogBlockBytes) break;
  }
  return status;
}

std::size_t useful_zeros(const std::filesystem::path& directory, std::size_t memtable_bytes) {
  struct statfs system{};
  if (::statfs(directory.c_str(), &system) != 0) return 0;
  if (system.f_type != EXT4_SUPER_MAGIC && system.f_type != XFS_SUPER_MAGIC) return 0;
  // RocksDB reserves a tenth more than a memtable for each log file, so these take no further room on a small disk.
  return std::min(kZerosMax, memtable_bytes / 10);
}

}  // namespace chordfs
