#include "daemon/store/records/gap_check.h"

#include <fmt/format.h>
#include <rocksdb/env.h>
#include <rocksdb/wal_filter.h>

#include <algorithm>
#include <boost/endian/conversion.hpp>
#include <cstdarg>
#include <cstdint>
#include <map>
#include <memory>
#include <ranges>
#include <vector>

#include "daemon/store/records/log_files.h"

namespace chordfs {

namespace {

/// Keeps RocksDB from writing its own LOG file while the database is only looked at.
class Silent final : public rocksdb::Logger {
 public:
  using rocksdb::Logger::Logv;
  void Logv(const char*, va_list) override {}
};

/// Watches the replay of the write-ahead log.
class ReplayWatch final : public rocksdb::WalFilter {
 public:
  const char* Name() const override { return "chordfs.ReplayWatch"; }

  void ColumnFamilyLogNumberMap(const std::map<std::uint32_t, std::uint64_t>& logs,
                                const std::map<std::string, std::uint32_t>&) override {
    unflushed_log = std::ranges::min(logs | std::views::values);
  }

  WalProcessingOption LogRecordFound(unsigned long long log, const std::string&, const rocksdb::WriteBatch& batch,
                                     rocksdb::WriteBatch*, bool*) override {
    if (batch.Count() == 0) return WalProcessingOption::kContinueProcessing;
    const auto sequence = boost::endian::load_little_u64(reinterpret_cast<const unsigned char*>(batch.Data().data()));
    if (first_log == 0)
      first_log = log;
    else if (sequence > next_ && first_missing == 0)
      first_missing = next_;
    next_ = sequence + batch.Count();
    return WalProcessingOption::kContinueProcessing;
  }

  std::uint64_t unflushed_log = 0;  ///< The tables have all changes of earlier log files.
  std::uint64_t first_log = 0;      ///< The first log file with a change, or 0.
  std::uint64_t first_missing = 0;  ///< The first sequence number that was skipped, or 0.

 private:
  std::uint64_t next_ = 0;
};

rocksdb::Status check_manifest(rocksdb::Env& env, const std::string& path, std::uint64_t synced_bytes) {
  std::uint64_t sound = 0;
  if (auto status = count_sound_bytes(env, path, sound); !status.ok() || sound >= synced_bytes) return status;
  return rocksdb::Status::Corruption(
      fmt::format("{} is sound up to byte {}, but was synced up to byte {}", path, sound, synced_bytes));
}

rocksdb::Status check_replay(rocksdb::DB& db, const ReplayWatch& replay, std::uint64_t manifest, std::uint64_t synced) {
  const auto missing = replay.first_missing != 0 ? replay.first_missing : db.GetLatestSequenceNumber() + 1;
  if (missing <= synced)
    return rocksdb::Status::Corruption(
        fmt::format("the log in {} lacks change {}, but was synced up to change {}", db.GetName(), missing, synced));

  // A flush names the next log file exactly. An open names a lower bound, and creates its MANIFEST after that file.
  std::uint64_t kept_log = 0;
  db.GetIntProperty(rocksdb::DB::Properties::kMinLogNumberToKeep, &kept_log);
  if (replay.first_log > std::max({kept_log, replay.unflushed_log, manifest}))
    return rocksdb::Status::Corruption(
        fmt::format("the changes between the tables and {:06}.log are missing", replay.first_log));
  return rocksdb::Status::OK();
}

}  // namespace

rocksdb::Status check_for_gaps(rocksdb::Options options, const std::string& directory, const Synced& synced) {
  if (synced.sequence == 0) return rocksdb::Status::OK();
  std::string current;
  auto status = rocksdb::ReadFileToString(options.env, directory + "/CURRENT", &current);
  if (!status.ok()) return status;
  const auto path = directory + "/" + current.substr(0, current.find('\n'));
  const auto manifest = manifest_number(path);
  if (!manifest) return rocksdb::Status::Corruption("the file CURRENT names no MANIFEST");
  status = check_manifest(*options.env, path, *manifest == synced.manifest.number ? synced.manifest.bytes : 0);
  if (!status.ok()) return status;

  ReplayWatch replay;
  options.wal_filter = &replay;
  options.info_log = std::make_shared<Silent>();
  std::vector<std::string> names;
  status = rocksdb::DB::ListColumnFamilies(options, directory, &names);
  if (!status.ok()) return status;
  std::vector<rocksdb::ColumnFamilyDescriptor> families;
  for (const auto& name : names) families.emplace_back(name, options);
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  rocksdb::DB* raw = nullptr;
  status = rocksdb::DB::OpenForReadOnly(options, directory, families, &handles, &raw);
  if (!status.ok()) return status;
  const std::unique_ptr<rocksdb::DB> db(raw);
  for (auto* handle : handles) db->DestroyColumnFamilyHandle(handle);
  return check_replay(*db, replay, *manifest, synced.sequence);
}

}  // namespace chordfs
