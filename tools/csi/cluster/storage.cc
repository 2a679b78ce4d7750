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
#include <utility>

#include "proto/base/at_end.h"
#include "proto/base/text/printable.h"
#include "proto/keys/key_file.h"
#include "proto/keys/membership.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/os/asio_runtime.h"
#include "tools/cli/access/enrolment.h"
#include "tools/cli/frame/connection.h"
#include "tools/cli/frame/local_file.h"
#include "tools/cli/frame/subprocess.h"
#include "tools/csi/cluster/api_server.h"
#include "tools/csi/cluster/key_secret.h"
#include "tools/csi/cluster/zone.h"

namespace chordfs::csi {

namespace {
using Words = std::vector<std::string>;

constexpr unsigned kRetryAfterSeconds = 2, kSecretsCheckedEverySeconds = 30;
constexpr std::uint32_t kNodeTokenSeconds = 300;

/// Repeats the attempt until it succeeds, or fails with `invalid`, which no retry mends.
template <class Attempt>
auto until_done(Attempt attempt) {
  for (std::string logged;; ::sleep(kRetryAfterSeconds)) {
    auto done = attempt();
    if (done || done.code() == Errc::invalid) return done;
    const auto& why = done.error().context;
    if (done.code() != Errc::stale && std::exchange(logged, why) != why) spdlog::warn("{}", why);
  }
}

/// Returns a new key of the role `node`, which this user's key vouches for.
Result<MemberKey> enrol_node(const std::string& via, const std::string& name) {
  asio::io_context io(1);
  AsioRuntime runtime(io);
  cli::Connection ring(runtime, *parse_endpoints(via));
  const auto enrol = [&]() -> awaitable<Result<MemberKey>> {
    CO_TRY_VOID(co_await ring.client.connect());
    CO_TRY(auto token, co_await cli::issue_token(ring.client, Role::node, 1, kNodeTokenSeconds));
    CO_TRY(auto enrolled, co_await cli::enrol(runtime, ring.keyring, ring.client.peers(), std::move(token), name));
    co_return std::move(enrolled.key);
  };
  auto key = run_to_end(io, enrol());
  run_to_end(io, ring.stop());
  if (!key) return {Errc::unavailable, key.error().context};
  return key;
}

class StoragePod {
 public:
  explicit StoragePod(const StorageOptions& options) : options_(options) {
    for (const auto& entry : options.workers) {
      const auto equals = entry.find('=');
      workers_.push_back(entry.substr(0, equals));
      if (workers_.back() == options.worker && equals != std::string::npos) address_ = entry.substr(equals + 1);
    }
  }

  /// Returns the arguments with which the node founds the ring, or joins it.
  Result<Words> choose_ring() const {
    if (!is_listed(options_.worker))
      return {Errc::invalid, fmt::format("{} is not among storage.workers any more: delete this pod and its claim",
                                         printable(options_.worker))};
    const auto rings = Keyring(keys()).rings();
    const auto secret = KeySecret::read(kStorageSecret);
    // A member never founds a ring, so it does not wait for the API server.
    if (!secret) return rings.empty() ? Result<Words>(secret.error()) : Words{"--peer", options_.via};
    if (const auto key = secret->key()) {
      if (rings.empty()) TRY_VOID(join(*key));
      if (!rings.empty() && std::ranges::count(rings, key->ring, &Uuid::hex) == 0)
        return {Errc::invalid, fmt::format("{} belongs to ring {}, but the cluster's keys are of ring {}: is the right "
                                           "disk mounted there? If that data is not needed, empty the directory",
                                           printable(options_.disk), rings.front().hex(), printable(key->ring))};
      return Words{"--peer", options_.via, "--ring", key->ring};
    }
    if (secret->founding().founder == options_.worker) return Words();
    if (!rings.empty()) return Words{"--peer", options_.via};
    TRY_VOID(become_founder(*secret));
    return Words();
  }

  Words node_command(const Words& ring) const {
    Words words{"chordfs-node", "--data", data(), "--advertise", address_, "--no-rejoin"};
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
    if (key) return Keyring(keys()).keep(*key);
    return {
        Errc::unavailable,
        fmt::format("this disk is empty, and ring {} does not admit it yet ({}). If all its disks are lost for good, "
                    "uninstall the chart and delete the Secret {}",
                    printable(cluster_key.ring), key.error().context, kStorageSecret)};
  }

  const StorageOptions& options_;
  Words workers_;
  std::string address_ =
      options_.host_address.contains(':') ? '[' + options_.host_address + ']' : options_.host_address;
};

Result<void> publish(const KeySecret& secret, const KeyFile& key) {
  TRY_VOID(secret.write(key));
  spdlog::info("the Secret {} has a key of ring {} now", secret.name(), key.ring);
  return {};
}

/// Returns the cluster's ring.
Result<std::string> fill_storage_secret(const std::string& via) {
  TRY(const auto secret, KeySecret::read(kStorageSecret));
  if (const auto key = secret.key()) return key->ring;
  if (Keyring(Keyring::usual_directory()).empty()) return {Errc::unavailable, "waiting for this worker's node"};
  TRY(const auto key, enrol_node(via, "csi-storage"));
  TRY_VOID(publish(secret, {key.says.ring.hex(), to_pem(key)}));
  return key.says.ring.hex();
}

Result<void> fill_secrets(const std::string& via, const std::string& volumes) {
  TRY(const auto ring, fill_storage_secret(via));
  std::vector<KeySecret> lacking;
  for (const auto* name : {"chordfs-controller", "chordfs-node"}) {
    TRY(auto secret, KeySecret::read(name));
    if (secret.key().value_or(KeyFile()).ring != ring) lacking.push_back(std::move(secret));
  }
  if (lacking.empty()) return {};
  if (std::ranges::count(Keyring(Keyring::usual_directory()).rings(), ring, &Uuid::hex) == 0)
    return {Errc::unavailable, "waiting for this worker's node"};
  const auto issued = cli::run_program({"chordfs", "csi", "secrets", volumes, "--via", via});
  if (issued.code != 0) return {Errc::unavailable, "the ring has not issued the driver's keys yet"};
  const auto list = parse_json(issued.output);
  for (const auto& item : list.at("items").as_array())
    for (const auto& secret : lacking)
      if (const KeySecret fresh(item); fresh.name() == secret.name())
        TRY_VOID(publish(secret, fresh.key().value_or(KeyFile())));
  return {};
}
}  // namespace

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

Error run_secrets(const std::string& via, const std::string& volumes) {
  for (;; ::sleep(kSecretsCheckedEverySeconds))
    if (const auto done = until_done([&] { return fill_secrets(via, volumes); }); !done) return done.error();
}

}  // namespace chordfs::csi
