#include "tools/csi/cluster/secrets.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <vector>

#include "proto/keys/key_file.h"
#include "tools/cli/frame/subprocess.h"
#include "tools/csi/cluster/api_server.h"
#include "tools/csi/cluster/key_secret.h"
#include "tools/csi/cluster/local_ring.h"
#include "tools/csi/cluster/retry.h"

namespace chordfs::csi {

namespace {
constexpr unsigned kSecretsCheckedEverySeconds = 30;

struct Lack {
  KeySecret secret;
  std::string ring;  ///< It is empty while the cluster has none.
};

/// The storage pods' Secret comes first, because it decides which ring the others must be of.
Result<std::optional<Lack>> first_lack() {
  std::string ring;
  for (const auto* name : {kStorageSecret, "chordfs-controller", "chordfs-node"}) {
    TRY(auto secret, KeySecret::read(name));
    const auto key = secret.key();
    if (!key || (!ring.empty() && key->ring != ring)) return std::optional(Lack{std::move(secret), ring});
    ring = key->ring;
  }
  return std::optional<Lack>();
}

class SecretFiller {
 public:
  SecretFiller(std::string via, std::string volumes) : via_(std::move(via)), volumes_(std::move(volumes)) {}

  Result<void> fill_all() {
    for (;;) {
      TRY(const auto lack, first_lack());
      if (!lack) break;
      const auto name = lack->secret.name();
      const auto rings = Keyring(Keyring::usual_directory()).rings();
      if (std::ranges::none_of(rings, [&](const Uuid& own) { return lack->ring.empty() || own.hex() == lack->ring; }))
        return {Errc::unavailable, "waiting for this worker's node"};
      if (!unwritten_.contains(name)) TRY_VOID(name == kStorageSecret ? issue_storage_key() : issue_driver_keys());
      const auto& key = unwritten_.at(name);
      TRY_VOID(lack->secret.write(key));
      spdlog::info("the Secret {} has a key of ring {} now", name, key.ring);
      unwritten_.erase(name);
    }
    unwritten_.clear();
    return {};
  }

 private:
  Result<void> issue_storage_key() {
    TRY(const auto key, enrol_node(via_, "csi-storage"));
    unwritten_[kStorageSecret] = {key.says.ring.hex(), to_pem(key)};
    return {};
  }

  Result<void> issue_driver_keys() {
    // The command makes the volumes' directory, which a kubelet in a user namespace must be able to search.
    const auto private_mask = ::umask(S_IWGRP | S_IWOTH);
    const auto issued = cli::run_program({"chordfs", "csi", "secrets", volumes_, "--via", via_});
    ::umask(private_mask);
    if (issued.code != 0) return {Errc::unavailable, "the ring has not issued the driver's keys yet"};
    const auto list = parse_json(issued.output);
    for (const auto& item : list.at("items").as_array())
      if (const auto key = KeySecret(item).key()) unwritten_[KeySecret(item).name()] = *key;
    return {};
  }

  const std::string via_, volumes_;
  /// A write that keeps failing must not give the ring a new member with each attempt.
  std::map<std::string, KeyFile> unwritten_;
};
}  // namespace

Error run_secrets(const std::string& via, const std::string& volumes) {
  for (SecretFiller filler(via, volumes);; ::sleep(kSecretsCheckedEverySeconds))
    if (const auto done = until_done([&] { return filler.fill_all(); }); !done) return done.error();
}

Result<void> check_secrets() {
  TRY(const auto lack, first_lack());
  if (!lack) return {};
  return {Errc::unavailable,
          fmt::format("the Secret {} has no key yet: see the log of the container `secrets`", lack->secret.name())};
}

}  // namespace chordfs::csi
