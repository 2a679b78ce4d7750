#pragma once
// SyncMark: up to which sequence number RocksDB's log was synced, in a small file of its own. RocksDB takes a damaged
// byte in the log for the log's end; with the mark it is seen that something synced would be missing.
//
// The mark lives in a mapped page that the kernel writes when it likes: advancing costs no system call and no sync. So
// after a power loss it may lag behind what was synced, but it never runs ahead. It survives a killed process whole.
// A file system that writes every page to a new place (btrfs, ZFS) needs room for that, and a full one would end the
// process with SIGBUS. There the mark is written by a system call, which may fail: then it lags behind.
// open() installs a handler for SIGBUS, so that a file which is truncated meanwhile is only written again.
// Owner: RecordEngine. Thread: any number at once. Errors: io_error, disk_full, corrupt. Format: ../FORMAT.md.

#include <cstdint>
#include <filesystem>
#include <memory>
#include <mutex>

#include "daemon/store/files/os_error.h"
#include "proto/base/result.h"

namespace chordfs {

struct ManifestEnd {
  std::uint32_t number = 0;  ///< The file's number, modulo 2^32.
  std::uint32_t bytes = 0;   ///< RocksDB begins another MANIFEST at 1 GiB.
};

struct Synced {
  std::uint64_t sequence = 0;
  ManifestEnd manifest = {};
};

class SyncMark {
 public:
  /// Creates the file if it is missing: then the mark is 0.
  static Result<std::unique_ptr<SyncMark>> open(const std::filesystem::path& path);
  /// The mark of a file as it stands, 0 if there is none. Changes nothing.
  static Result<Synced> look(const std::filesystem::path& path);
  ~SyncMark();
  SyncMark(const SyncMark&) = delete;
  SyncMark& operator=(const SyncMark&) = delete;

  const Synced& at_open() const { return at_open_; }
  /// Everything up to `sequence` is synced. Never goes back.
  void advance(std::uint64_t sequence);
  /// The MANIFEST is synced up to here.
  void set_manifest(ManifestEnd end);

 private:
  explicit SyncMark(Descriptor file) : file_(std::move(file)) {}
  void write_slot(std::size_t at, std::uint64_t value);

  Descriptor file_;
  Synced at_open_;
  char* page_ = nullptr;  ///< Mapped; or nothing.
  std::mutex mutex_;      ///< Over all below and the page.
  std::uint64_t sequence_ = 0;
  bool second_ = false;  ///< The slot that is written next.
};

}  // namespace chordfs
