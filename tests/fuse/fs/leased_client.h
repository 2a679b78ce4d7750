#pragma once
// LeasedClient: another Client, all of whose arcs lease what they answer until the test ends that. One mount only:
// nothing is ever recalled. Owner: a test; it does not own the client behind it.

#include "proto/client/client.h"
#include "tests/fuse/fs/forwarding_client.h"

namespace chordfs {

class LeasedClient final : public ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;

  /// As after a while in which this process stood still. Then there is none until begin_lease().
  void end_lease() { leased_ = false; }
  void begin_lease() {
    ++stamp_;
    leased_ = true;
  }

  bool leases() const override { return true; }
  std::uint64_t lease_stamp(ArcNumber) override { return leased_ ? stamp_ : 0; }
  bool holds(ArcNumber, std::uint64_t stamp, Duration) override { return leased_ && stamp == stamp_; }

 private:
  bool leased_ = true;
  std::uint64_t stamp_ = 1;
};

}  // namespace chordfs
