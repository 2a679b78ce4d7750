#include "daemon/main/start.h"

#include <fmt/format.h>

#include <cstdio>

#include "daemon/main/entrance.h"
#include "daemon/main/store_replacement.h"
#include "daemon/main/twins.h"
#include "daemon/node/auth/key_service.h"
#include "daemon/store/blocks/forgotten_disks.h"
#include "daemon/store/files/data_directory.h"
#include "proto/base/text/printable.h"
#include "proto/id/random_uuid.h"
#include "proto/keys/membership.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
constexpr Duration kAskPeerEvery = 250ms;

Wishes wishes_of(const NodeOptions& options, std::optional<Endpoint> peer = {}) {
  return {std::move(peer),       options.ring,    options.new_ring,
          options.data.string(), options.command, options.service_file};
}

awaitable<Result<void>> is_the_only_one(Runtime& runtime, Transport& transport, const NodeOptions& options,
                                        const Belongs& belongs) {
  Uuid ring;
  Uuid::parse(belongs.ring->ring(), ring);
  std::vector<Endpoint> named = options.peers, peers;
  for (const auto& peer : belongs.ring->peers()) peers.push_back(endpoint_of(peer));
  Twins twins(runtime, transport, belongs.node, options.self, belongs.served_at);
  auto twin = co_await twins.look(ring, std::move(named), std::move(peers));
  co_await twins.stop();
  if (!twin) co_return Result<void>();
  co_return Error{Errc::not_permitted,
                  fmt::format("the node of {} is already running at {}, from a copy of this directory, and only one of "
                              "them may run. To start a new node, name an empty directory with --data",
                              options.data.string(), printable(twin->text()))};
}

/// The nodes of a new ring are often started together, and the one at PEER may not have got so far yet.
/// Returns a peer that answers, or else the first.
awaitable<Endpoint> wait_for_peer(Runtime& runtime, Transport& transport, const NodeOptions& options) {
  const auto until = runtime.now() + options.join_wait;
  for (bool told = false; runtime.now() < until || (!told && options.peers.size() > 1); told = true) {
    TaskGroup asks(runtime);
    const auto answers = co_await ask_for_rings(runtime, transport, asks, options.peers);
    asks.stop();
    co_await asks.join();
    for (const auto& answer : answers)
      if (answer.info) co_return answer.asked;
    for (const auto& answer : answers)
      if (const auto code = answer.info.code();
          code != Errc::unreachable && code != Errc::timed_out && code != Errc::busy)
        co_return answer.asked;
    if (!told)
      fmt::print(stderr, "chordfs-node: no node answers at {} yet: trying again for {} s\n", text_of(options.peers),
                 options.join_wait / 1s);
    co_await runtime.sleep(kAskPeerEvery);
  }
  co_return options.peers.front();
}

/// The key with which a node comes back to its ring.
Result<void> find_key(Guard& guard, const wire::RingInfo& info, const NodeOptions& options) {
  Uuid ring;
  Uuid::parse(info.ring(), ring);
  if (options.new_ring_key) {
    if (guard.keyring().find(ring))
      return {Errc::not_permitted, fmt::format("a key for ring {} still exists in {}: omit --new-ring-key, which is "
                                               "only for a ring whose keys are all lost",
                                               ring.brief(), printable(guard.keyring().directory().string()))};
    TRY(const auto key, make_ring_keys(ring));
    TRY_VOID(guard.keyring().keep(key));
  }
  return use_key(guard, ring, info.admission());
}

/// Before the node listens: whoever joins a moment later as the same user finds the key.
Result<Uuid> found_ring(Runtime& runtime, Guard& guard) {
  const auto ring = random_uuid(runtime);
  TRY(const auto key, make_ring_keys(ring));
  TRY_VOID(guard.keyring().keep(key));
  TRY_VOID(use_key(guard, ring, wire::KEYS_ONLY));
  return ring;
}

/// Those that the node joins call it back at once, and must see its key. If nobody answers, the node itself says so.
awaitable<Result<void>> show_key(Runtime& runtime, Transport& transport, Guard& guard, std::vector<Endpoint> nodes) {
  TaskGroup asks(runtime);
  const auto info = agreed(co_await ask_for_rings(runtime, transport, asks, std::move(nodes)), "");
  asks.stop();
  co_await asks.join();
  if (info.code() == Errc::not_permitted) co_return info.error();
  if (!info) co_return Result<void>();
  Uuid ring;
  Uuid::parse(info->ring(), ring);
  co_return use_key(guard, ring, info->admission());
}

}  // namespace

awaitable<Result<Prepared>> prepare(Runtime& runtime, Transport& transport, Guard& guard, NodeOptions& options,
                                    const IdentityNote& note) {
  guard.speak_plain(options.plain);
  Prepared prepared;
  Belongs belongs;
  CO_TRY(const auto disk_options, disk_options_from_environment(options.memory));
  CO_TRY(auto state, look_at_data_directory(options.data));
  if (state != DirectoryState::fresh) {
    auto disk = RealDisk::open(runtime, options.data, disk_options);
    auto read = disk ? co_await read_belongs(**disk) : disk.error();
    if (read.code() == Errc::corrupt) {
      prepared.damage = read.error();
      co_return prepared;
    }
    CO_TRY(belongs, std::move(read));
    prepared.disk = *std::move(disk);
  }
  if (belongs.ring) {
    CO_TRY_VOID(note.check_not_fenced(belongs.node));
    CO_TRY_VOID(may_come_back(wishes_of(options), *belongs.ring));
    CO_TRY_VOID(find_key(guard, *belongs.ring, options));
    CO_TRY_VOID(co_await is_the_only_one(runtime, transport, options, belongs));
    prepared.join = options.peers;
    prepared.comes_back = true;
    prepared.served_at = std::move(belongs.served_at);
    co_return prepared;
  }
  if (belongs.left && options.no_rejoin)
    co_return Error{Errc::not_permitted, fmt::format("this node has left its ring: to join as a new node, empty {}",
                                                     printable(options.data.string()))};
  const auto lost_disks = belongs.left ? std::vector<std::string>() : inherit_from_replaced_store(options);
  std::optional<Endpoint> peer;
  if (!options.peers.empty()) peer = co_await wait_for_peer(runtime, transport, options);
  std::optional<Noted> before;
  if (belongs.left) {
    before = left_before(*belongs.left);
  } else if (!options.new_ring) {
    CO_TRY(before, note.read());
  }
  CO_TRY(prepared.join, co_await find_way_in(runtime, transport, wishes_of(options, peer), std::move(before)));
  if (!prepared.disk) {
    CO_TRY(prepared.disk, RealDisk::open(runtime, options.data, disk_options));
  }
  if (!lost_disks.empty()) CO_TRY_VOID(co_await begin_with_forgotten_disks(runtime, *prepared.disk, lost_disks));
  if (prepared.join.empty()) {
    CO_TRY(prepared.new_ring, found_ring(runtime, guard));
  } else {
    CO_TRY_VOID(co_await show_key(runtime, transport, guard, prepared.join));
  }
  co_return prepared;
}

}  // namespace chordfs
