#pragma once
// A BlockDisk is one disk of a node: its Volume, its scheduler and its health. A further disk turns read-only at an I/O
// error of a write, and unusable at the loss of its marker, or when requests hang or reads keep failing. recover()
// takes it back once it works again. The first disk never fails, because the node needs its records. Owner: Disks.
// Thread: the Runtime's. Errors: those of the Volume; io_error once the disk has failed.

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "daemon/store/blocks/block_index.h"
#include "daemon/store/blocks/disk_marker.h"
#include "daemon/store/blocks/disk_writes.h"
#include "daemon/store/blocks/io_scheduler.h"
#include "daemon/store/volume.h"
#include "proto/wire/placement.pb.h"

namespace chordfs {

class BlockDisk final : public Volume {
 public:
  static constexpr Duration kRequestTimeout = 30s, kStalledAfter = 1s;

  struct Failure {
    enum class Kind : std::uint8_t { absent, read_only, broken };

    std::string why;
    Time since{};
    Kind kind = Kind::absent;
  };

  /// This makes the first disk.
  BlockDisk(Runtime& runtime, TaskGroup& tasks, Disk& disk);
  /// This makes a further disk, which counts as absent until open(). `failed` is called when it fails afterwards.
  BlockDisk(Runtime& runtime, TaskGroup& tasks, wire::DiskRecord record, std::unique_ptr<ExtraVolume> volume,
            std::function<void()> failed);

  DiskNumber number() const { return static_cast<DiskNumber>(record_.number()); }
  const wire::DiskRecord& record() const { return record_; }
  wire::DiskRecord& record() { return record_; }
  /// It is empty for a disk that has been absent since a version before 0.5.
  const std::string& tag() const { return record_.tag().name(); }
  const std::optional<Failure>& failure() const { return failure_; }
  bool is_forgotten() const { return record_.use() == wire::DiskRecord::FORGOTTEN; }
  bool is_read_only() const { return failure_ && failure_->kind == Failure::Kind::read_only; }
  bool is_readable() const { return (!failure_ || is_read_only()) && !is_forgotten(); }
  bool is_active() const { return !failure_ && record_.use() == wire::DiskRecord::ACTIVE; }
  IoScheduler& scheduler() { return scheduler_; }

  /// The node adds the writes of its records to those of the first disk.
  DiskWrites& writes() { return writes_; }
  Duration sync_time() const { return failure_ ? Duration() : writes_.sync_time(); }
  bool is_stalled() const { return writes_.oldest() > kStalledAfter; }

  /// Returns true while any request to a further disk is running, even if it has timed out.
  bool is_busy() const { return !pending_.empty(); }
  /// These calls of space() on the first disk queue behind its reads, so they show whether those hang.
  const PendingRequests& space_requests() const { return space_requests_; }

  /// Returns what space() has found last.
  const DiskSpace& last_space() const { return space_; }
  std::uint64_t filesystem() const { return filesystem_; }
  /// These count the entries of the index that name this disk.
  struct Contents {
    Tally sound, damaged, quarantined;
    std::array<std::uint64_t, kClassesMax> bytes_of_class{};  ///< Sound and damaged.
    std::uint64_t incoming = 0;  ///< So many blocks are being written, and have no entry yet.
  };
  Contents& contents() { return contents_; }
  const Contents& contents() const { return contents_; }
  const Tally& stored() const { return contents_.sound; }
  /// A file that is known to be bad says nothing about the disk.
  void ignore_read_error(const std::string& file) { unreadable_.erase(file); }

  // ---- For further disks ----

  std::string marker() const { return marker_of(record_.identity()); }
  awaitable<Result<VolumeProbe>> probe();

  /// With `known` the disk must have its marker, and no other owner. `empty` also lets an empty directory get the
  /// marker, and `foreign` takes the disk from its owner. A part of `owner` that is empty is not checked.
  enum class Opens : std::uint8_t { known, empty, foreign };
  awaitable<Result<void>> open(Opens what, DiskOwner owner);

  /// Returns what the marker said when the disk was opened.
  DiskOwner owner() const { return DiskOwner::parse(owner_line_); }

  /// Fails the disk if it refuses a write. Without I/O nothing else notices a filesystem that has shut down.
  awaitable<void> test();
  /// Tests a failed disk, and returns true if it works again. Each relapse makes the next test wait longer.
  awaitable<bool> recover(DiskOwner owner);

  /// This grows whenever the disk has come back.
  std::uint64_t opens() const { return opens_; }
  std::string cursor_after(const std::string& cursor) const { return extra_ ? extra_->cursor_after(cursor) : ""; }
  /// Writes the tag, too. Without an owner any node can use the disk.
  awaitable<Result<void>> write_owner(DiskOwner owner);
  void close_files() { extra_->close_files(); }

  awaitable<Result<void>> put_file(std::string name, std::vector<Bytes> pieces, Room purpose) override;
  awaitable<Result<Bytes>> read_file(std::string name, std::uint64_t offset, std::size_t size) override;
  awaitable<Result<void>> erase_file(std::string name) override;
  awaitable<Result<FilePage>> list_files(std::string cursor) override;
  awaitable<Result<Sizes>> sizes_of(std::vector<std::string> names) override;
  awaitable<Result<DiskSpace>> space() override;

 private:
  template <class T>
  awaitable<Result<T>> with_timeout(awaitable<Result<T>> request);
  template <class T, class Start>
  awaitable<Result<T>> unless_failed(Start start);
  awaitable<Result<void>> attach(Opens what, DiskOwner owner);
  awaitable<Result<void>> put_now(std::string name, std::vector<Bytes> pieces, Room purpose);
  awaitable<Result<Duration>> time_sync();
  awaitable<Result<void>> test_write();
  awaitable<Result<void>> test_read();
  awaitable<Result<void>> note_write(Result<void> written);
  awaitable<Result<Bytes>> count_errors(std::string name, awaitable<Result<Bytes>> reading);
  void fail(std::string why, Failure::Kind kind);

  Runtime& runtime_;
  TaskGroup& tasks_;
  wire::DiskRecord record_;
  std::unique_ptr<ExtraVolume> extra_;
  Volume& volume_;
  std::function<void()> failed_;
  IoScheduler scheduler_{runtime_};
  PendingRequests pending_{runtime_}, space_requests_{runtime_};
  DiskWrites writes_{runtime_};
  std::optional<Failure> failure_;
  std::string owner_line_;
  std::set<std::string> unreadable_;  ///< Reads of these files have failed since the last one that worked.
  std::uint64_t opens_ = 0;
  bool is_measured_ = false;
  Duration test_pause_{};
  Time test_at_{};
  std::string test_cursor_;
  DiskSpace space_;
  std::uint64_t filesystem_ = 0;
  Contents contents_;
};

}  // namespace chordfs
