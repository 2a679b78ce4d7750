#pragma once
// A KeySecret is one version of a Secret that holds a key. Until the storage pods' Secret has its key, its
// annotations record the founding of the ring (../README.md). Errors: those of api_server.h.

#include <boost/json/value.hpp>
#include <optional>
#include <string>
#include <vector>

#include "proto/base/result.h"

namespace chordfs::csi {

/// It decides which ring the cluster has. Its key has the role `node`, because no other may admit nodes.
inline constexpr const char* kStorageSecret = "chordfs-storage";

struct KeyFile {
  std::string ring;  ///< In hexadecimal.
  std::string pem;

  std::string name() const { return ring + ".pem"; }
};

struct Founding {
  std::vector<std::string> empty_workers;  ///< These have found no node on their disk.
  std::string founder;
};

class KeySecret {
 public:
  static Result<KeySecret> read(const std::string& name);
  /// Takes a Secret as `chordfs csi secrets` prints it, or as the API server does.
  explicit KeySecret(boost::json::value object) : object_(std::move(object)) {}

  std::string name() const;
  std::optional<KeyFile> key() const;
  Founding founding() const;

  /// These two fail with `stale` if the Secret has changed since it was read.
  Result<void> write(const Founding& founding) const;
  /// Replaces all keys, and ends the founding.
  Result<void> write(const KeyFile& key) const;

 private:
  Result<void> patch(boost::json::value empty_workers, boost::json::value founder, boost::json::object rest) const;

  boost::json::value object_;
};

}  // namespace chordfs::csi
