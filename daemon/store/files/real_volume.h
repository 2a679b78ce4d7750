#pragma once
// RealVolume is a further disk of a node: a directory with a marker and block files (../FORMAT.md).
// Owner: the Disks of the node. Thread: the Runtime's. Destruction waits for the system calls that are running.

#include <atomic>
#include <filesystem>
#include <memory>

#include "daemon/store/files/file_directory.h"
#include "daemon/store/files/worker_pool.h"
#include "daemon/store/volume.h"

namespace chordfs {

class RealVolume final : public ExtraVolume {
 public:
  RealVolume(asio::any_io_executor executor, std::filesystem::path directory);

  awaitable<Result<VolumeProbe>> probe() override;
  awaitable<Result<void>> open(std::string marker) override;
  awaitable<Result<void>> set_owner(std::string owner) override;
  std::string cursor_after(const std::string& cursor) const override { return FileDirectory::cursor_after(cursor); }
  void close_files() override;
  awaitable<Result<void>> put_file(std::string name, std::vector<Bytes> pieces, Room purpose) override;
  awaitable<Result<Bytes>> read_file(std::string name, std::uint64_t offset, std::size_t size) override;
  awaitable<Result<void>> erase_file(std::string name) override;
  awaitable<Result<FilePage>> list_files(std::string cursor) override;
  awaitable<Result<Sizes>> sizes_of(std::vector<std::string> names) override;
  awaitable<Result<DiskSpace>> space() override;

 private:
  Result<VolumeProbe> look() const;
  Result<std::uint64_t> marker_id() const;
  Result<void> check_marker() const;
  Result<FreeSpace> free_space() const;

  const asio::any_io_executor executor_;
  const std::filesystem::path directory_;
  FileDirectory files_;
  std::atomic<std::uint64_t> pool_ = 0, marker_id_ = 0;
  WorkerPool readers_{kReadThreadsMax}, writers_{kWriteThreadsMax};
};

}  // namespace chordfs
