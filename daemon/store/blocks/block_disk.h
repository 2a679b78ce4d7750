#pragma once
// A BlockDisk is one disk of a node: its Volume, its scheduler and its health. A further disk fails at an I/O error of
// a write, at the loss of its marker, or when a request hangs. The first disk never does, because the node needs its
// records.
// Owner: Disks. Thread: the Runtime's. Errors: those of the Volume; io_error once the disk has failed.

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "daemon/store/blocks/block_index.h"
#include "daemon/store/blocks/io_scheduler.h"
#include "daemon/store/volume.h"
#include "proto/wire/placement.pb.h"

namespace chordfs {

class BlockDisk final : public Volume {
 public:
  static constexpr Duration kRequestTimeout = 30s;

  struct Failure {
    std::string why;
    Time since{};
    bool may_return = false;  ///< The disk is only absent, so it is used again when it is mounted.
  };

  /// This makes the first disk.
  BlockDisk(Runtime& runtime, TaskGroup& tasks, Disk& disk);
  /// This makes a further disk, which counts as absent until open(). `failed` is called when it fails afterwards.
  BlockDisk(Runtime& runtime, TaskGroup& tasks, wire::DiskRecord record, std::unique_ptr<ExtraVolume> volume,
            std::function<void()> failed);

  DiskNumber number() const { return static_cast<DiskNumber>(record_.number()); }
  const wire::DiskRecord& record() const { return record_; }
  void set_use(wire::DiskRecord::Use use) { record_.set_use(use); }
  const std::optional<Failure>& failure() const { return failure_; }
  bool is_readable() const { return !failure_ && record_.use() != wire::DiskRecord::FORGOTTEN; }
  bool is_active() const { return !failure_ && record_.use() == wire::DiskRecord::ACTIVE; }
  IoScheduler& scheduler() { return scheduler_; }
  /// Returns what space() has found last.
  const DiskSpace& last_space() const { return space_; }
  std::uint64_t filesystem() const { return filesystem_; }
  /// These count the entries of the index that name this disk.
  const Tally& stored() const { return stored_; }
  void count(const Tally& change) { stored_.add(change); }

  /// These three are for further disks. Only an empty directory gets a marker, and only with `is_new`.
  std::string marker() const;
  awaitable<Result<VolumeProbe>> probe();
  awaitable<Result<void>> open(bool is_new);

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
  void fail(std::string why, bool may_return);

  Runtime& runtime_;
  TaskGroup& tasks_;
  wire::DiskRecord record_;
  std::unique_ptr<ExtraVolume> extra_;
  Volume& volume_;
  std::function<void()> failed_;
  IoScheduler scheduler_{runtime_};
  std::optional<Failure> failure_;
  DiskSpace space_;
  std::uint64_t filesystem_ = 0;
  Tally stored_;
};

}  // namespace chordfs
