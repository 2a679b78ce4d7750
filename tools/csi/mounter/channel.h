#pragma once
// A Channel is the connection between the roles `node` and `mounter`. Thread: one may send while another receives.

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "proto/base/result.h"
#include "tools/cli/frame/local_file.h"
#include "tools/csi/protocol/state.pb.h"

namespace chordfs::csi {

/// A mount's memory file and its /dev/fuse, or none. The mount lives for as long as any process has these.
using MountDescriptors = std::vector<Descriptor>;

class Channel {
 public:
  struct Received {
    MountMessage message;
    MountDescriptors descriptors;
  };

  Channel() = default;
  static Result<Descriptor> listen(const std::string& path);
  /// These two return a closed Channel if they fail.
  static Channel accept(const Descriptor& listener);
  static Channel connect(const std::string& path);

  bool is_open() const { return socket_.number() >= 0; }
  int socket() const { return socket_.number(); }
  /// If the other side is gone, receive() reports it.
  void send(MountMessage::Kind kind, MountMessage message = {}, const MountDescriptors& descriptors = {}) const;
  std::optional<Received> receive() const;
  /// Returns true as soon as receive() would not wait, and false after the timeout.
  bool wait_for(std::chrono::milliseconds timeout) const;

 private:
  explicit Channel(int socket) : socket_(socket) {}

  Descriptor socket_;
};

}  // namespace chordfs::csi
