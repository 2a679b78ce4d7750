#include "tools/csi/cluster/storage.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "proto/base/at_end.h"
#include "proto/base/process/mount_table.h"
#include "proto/base/text/printable.h"
#include "proto/keys/membership.h"
#include "tools/cli/frame/local_file.h"
#include "tools/csi/cluster/key_secret.h"
#include "tools/csi/cluster/local_ring.h"
#include "tools/csi/cluster/retry.h"
#include "tools/csi/cluster/zone.h"

namespace chordfs::csi {

namespace {
using Words = std::vector<std::string>;

class StoragePod {
 public:
  explicit StoragePod(const StorageOptions& options) : options_(options) {
    for (const auto& entry : options.workers) workers_.push_back(entry.substr(0, entry.find('=')));
    if (auto typed = typed_address(options.workers, options.worker); !typed.empty()) address_ = std::move(typed);
  }

  /// Returns the arguments with which the node founds the ring, or joins it.
  Result<Words> choose_ring() const {
    if (!is_listed(options_.worker))
      return {Errc::invalid, fmt::format("{} is not among storage.workers any more: delete this pod and its claim",
                                         printable(options_.worker))};
    const auto rings = Keyring(keys()).rings();
    TRY_VOID(check_mounted(rings.empty()));
    const auto secret = KeySecret::read(kStorageSecret);
    if (const auto key = secret ? secret->key() : std::nullopt) {
      if (rings.empty()) TRY_VOID(join(*key));
      if (!rings.empty() && std::ranges::count(rings, key->ring, &Uuid::hex) == 0)
        return {Errc::invalid, fmt::format("{} belongs to ring {}, but the cluster's keys are of ring {}: is the right "
                                           "disk mounted there? If that data is not needed, empty the directory",
                                           printable(options_.disk), rings.front().hex(), printable(key->ring))};
      return as_member(key->ring);
    }
    if (secret && secret->founding().founder == options_.worker) return Words();
    // A member never founds a ring, so it does not wait for the API server.
    if (!rings.empty()) return as_member(rings.front().hex());
    TRY_VOID(secret);
    TRY_VOID(become_founder(*secret));
    return Words();
  }

  Words node_command(const Words& ring) const {
    Words words{"chordfs-node", "--data", data(), "--notes", options_.notes, "--advertise", address_, "--no-rejoin"};
    if (address_.starts_with('[')) words.insert(words.end(), {"--listen", "::"});
    if (const auto zone = zone_of_worker(options_.worker, options_.disk); !zone.empty())
      words.push_back("--zone=" + zone);
    words.insert(words.end(), ring.begin(), ring.end());
    words.insert(words.end(), options_.node_arguments.begin(), options_.node_arguments.end());
    return words;
  }

  std::string keys() const { return options_.disk + "/keys"; }

 private:
  std::string data() const { return options_.disk + "/data"; }
  bool is_listed(const std::string& worker) const { return std::ranges::count(workers_, worker) > 0; }

  Words as_member(const std::string& ring) const {
    return workers_.size() > 1 ? Words{"--ring", ring, "--peer", options_.via} : Words{"--ring", ring};
  }

  /// The kubelet creates a missing directory, also on the root filesystem. In the container that is a mount like any
  /// other, but its path within its filesystem differs.
  Result<void> check_mounted(bool is_empty) const {
    const auto note = std::filesystem::path(options_.notes) / ("place-" + Id::hash(options_.disk).hex());
    const auto place = printable(mount_of(options_.disk).value_or(MountEntry()).root);
    std::string before;
    std::getline(std::ifstream(note), before);
    if (is_empty && !before.empty() && before != place)
      return {Errc::invalid, fmt::format("{} is empty, and on another filesystem than before: mount its disk. If that "
                                         "is intended, remove {} on the worker",
                                         printable(options_.disk), printable(note.string()))};
    if (before != place) std::ofstream(note) << place << '\n';
    return {};
  }

  /// An empty disk may only be a lost one. So the ring is founded by the last worker to report an empty disk.
  Result<void> become_founder(const KeySecret& secret) const {
    if (std::error_code missing; !std::filesystem::is_empty(data(), missing) && !missing)
      return {Errc::unavailable, fmt::format("{} is not empty, but {} has no key: waiting for another worker's keys",
                                             printable(data()), printable(keys()))};
    auto founding = secret.founding();
    const auto has_reported = [&](const std::string& name) {
      return std::ranges::count(founding.empty_workers, name) > 0;
    };
    const bool is_new = !has_reported(options_.worker);
    if (is_new) founding.empty_workers.push_back(options_.worker);
    Words missing;
    std::ranges::remove_copy_if(workers_, std::back_inserter(missing), has_reported);
    const bool founds = missing.empty() && !is_listed(founding.founder);
    if (founds) founding.founder = options_.worker;
    if (is_new || founds) TRY_VOID(secret.write(founding));
    if (founds) return {};
    if (missing.empty()) return {Errc::unavailable, "waiting for the ring that " + founding.founder + " is founding"};
    return {Errc::unavailable,
            fmt::format("this disk is empty: waiting for the pods of {}, whose disks may hold a ring",
                        fmt::join(missing, ", "))};
  }

  Result<void> join(const KeyFile& cluster_key) const {
    const auto folder = std::filesystem::temp_directory_path() / "cluster-key";
    std::filesystem::create_directories(folder);
    ::setenv("CHORDFS_KEYS", folder.c_str(), 1);
    const AtEnd end([&] { std::filesystem::remove_all(folder); });
    std::ofstream(folder / cluster_key.name()) << cluster_key.pem;
    const auto key = enrol_node(options_.via, member_name());
    if (key) return until_done([&] { return Keyring(keys()).keep(*key); });
    return {Errc::unavailable,
            fmt::format("this disk is empty, and ring {} does not admit it with the key in the Secret {}: {}. If the "
                        "ring is gone for good, see \"start afresh\" in the manual",
                        printable(cluster_key.ring), kStorageSecret, key.error().context)};
  }

  const StorageOptions& options_;
  Words workers_;
  std::string address_ =
      options_.host_address.contains(':') ? '[' + options_.host_address + ']' : options_.host_address;
};
}  // namespace

std::string typed_address(const std::vector<std::string>& workers, const std::string& name) {
  for (const auto& entry : workers)
    if (entry.starts_with(name + '=')) return entry.substr(name.size() + 1);
  return {};
}

Error run_storage(const StorageOptions& options) {
  const StoragePod pod(options);
  const auto ring = until_done([&] { return pod.choose_ring(); });
  if (!ring) return ring.error();
  if (ring->empty()) spdlog::info("the disks of all workers were empty, so this one founds the ring");
  ::setenv("CHORDFS_KEYS", pod.keys().c_str(), 1);
  auto words = pod.node_command(*ring);
  std::vector<char*> arguments;
  arguments.reserve(words.size() + 1);
  for (auto& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  ::execvp(arguments.front(), arguments.data());
  return cli::os_error(words.front(), errno);
}

}  // namespace chordfs::csi
