#pragma once
// SimDisk: a Disk in memory, in virtual time, that loses what was not synced, tears, refuses and flips bits.
//
// A SimDisk is the platter: it belongs to the world and lives through crashes. Each incarnation of its node works on
// the handle that open() gives. crash() ends the handle: everything under way completes with `cancelled` and so does
// every later call. A handle that is destroyed without a crash leaves the platter as a kill would. An operation takes
// effect after its latency and is acknowledged a little later: a crash may fall in between. All chance comes from the
// world's Runtime, so a seed repeats it. Passes tests/daemon/store/disk_contract. Thread: the world's only one. Errors:
// those that were asked for, and disk_full at `capacity_bytes`.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/store/disk.h"

namespace chordfs {

enum class Crash {
  power_loss,    ///< Keeps what was synced, and a prefix of the rest. Erased files may come back.
  process_kill,  ///< Keeps what was applied, as a page cache does, and a prefix of what was under way.
};

enum class DiskOperation { commit, update, read, put_file, read_file, erase_file, list_files };
inline constexpr std::size_t kDiskOperations = 7;

enum class FileEvent : std::uint8_t { written, erased };

struct SimDiskOptions {
  /// Each operation takes half to one and a half of these.
  struct Latency {
    Duration commit = 20us, sync = 1ms, update = 20us, read = 20us;
    Duration put_file = 2ms, read_file = 200us, erase_file = 100us, list_files = 1ms;
    Duration acknowledge = 5us;
  } latency;
  std::uint64_t capacity_bytes = std::uint64_t{1} << 40;
  double io_error_probability = 0;  ///< Of each operation.
  /// A power loss may leave a file that was being written under its name with wrong contents, as a disk that lies about
  /// its syncs does.
  bool torn_files = false;
  /// This is called after each change of a file, with the contents that were written or erased.
  std::function<void(FileEvent, const std::string&, const Bytes&)> watch = nullptr;
};

struct FileInfo {
  std::string name;
  std::uint64_t size = 0;
};

enum class VolumeState : std::uint8_t {
  mounted,
  unmounted,  ///< Its directory is empty.
  broken,     ///< Every request fails, and its files are lost.
  hung,       ///< No request ends until the state changes.
  read_only,  ///< Every write fails.
};

/// What the node reads in place of one record. The checkers still see what was written.
struct RecordRot {
  std::string key;
  /// It lasts until the record is written or erased. Nothing: the database's own checksum fails there, for ever.
  std::optional<std::string> value = {};
};

class Platter;

class SimDisk {
 public:
  using Options = SimDiskOptions;

  /// `world`: gives chance; outlives this.
  explicit SimDisk(Runtime& world, Options options = {});
  ~SimDisk();
  SimDisk(const SimDisk&) = delete;

  /// The handle of the next incarnation, whose time is `runtime`'s; one that is still open is killed first.
  std::unique_ptr<Disk> open(Runtime& runtime);
  void crash(Crash kind);
  /// An empty disk, as from the shop; kills the handle.
  void wipe();
  /// The same, but the further disks stay as they are.
  void wipe_first();
  /// Empties the database, with the small files that RealDisk keeps in it.
  void wipe_records();

  /// Returns a function that puts the first disk back to what is durable now. The node must be down by then.
  std::function<void()> save_first();
  /// As wipe(), and yet these records are still there: a disk that was not wiped as it should be.
  void wipe_all_but(const std::string& from, const std::string& to);

  /// Mounts an empty further disk at the path, in the place of the one that may be there.
  void attach(const std::string& path, std::uint64_t capacity_bytes, DeviceKind kind = {});
  void set_state(const std::string& path, VolumeState state);
  VolumeState state_of(const std::string& path) const;
  /// May be changed at any time.
  Options& options();
  /// Other programs fill all disks of the node, until so many bytes are left for this purpose.
  void fill(Room purpose, std::uint64_t free_bytes);
  void unfill();
  /// The next operation of this kind fails so. A commit or update that fails with io_error leaves unknown whether it
  /// happened and ends all writing of records until the next open(), as RealDisk does.
  void fail_next(DiskOperation operation, Errc code);

  /// Inverts one bit of a record's value, synced or not; false: there is no such record, or it is empty.
  bool flip_record(const std::string& key);
  bool flip_any_record();
  void rot(RecordRot damage);
  bool has_rot() const;
  /// Inverts a bit of the byte at `offset`.
  bool flip_file(const std::string& name, std::uint64_t offset);
  bool flip_any_file();
  /// Every read of this name on the further disk fails with io_error from now on, as on a bad sector.
  void fail_reads(const std::string& path, const std::string& name);
  /// Changes records behind the node's back, and leaves no trace.
  void set_records(Batch batch);
  /// Replaces a file's contents, without time or sync; for tests that damage one.
  void set_file(const std::string& name, Bytes contents);

  /// Returns how often the records have been synced.
  std::uint64_t syncs() const;
  /// What a power loss at this moment would leave at least: what invariant checks look at.
  std::shared_ptr<const RecordView> durable() const;
  std::shared_ptr<const RecordView> visible() const;
  /// These three, flip_file() and set_file() cover all disks of the node that are not broken.
  std::vector<FileInfo> files() const;
  bool has_file(const std::string& name) const;
  /// Of one file, empty if there is none.
  Bytes file(const std::string& name) const;

 private:
  class Handle;
  class VolumeHandle;
  struct Further;
  using Furthers = std::map<std::string, std::shared_ptr<Further>>;

  std::vector<Platter*> platters() const;
  /// Returns the first disk if none has the file.
  Platter& platter_with(const std::string& name) const;

  std::shared_ptr<Furthers> further_ = std::make_shared<Furthers>();
  std::shared_ptr<Platter> platter_;
  Handle* handle_ = nullptr;  ///< Alive only while the platter says so.
};

}  // namespace chordfs
