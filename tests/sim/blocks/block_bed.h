#pragma once
// The BlockBed is a Bed of one arc whose tests name blocks and the nodes that hold them.

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "daemon/node/blocks/block_service.h"
#include "daemon/node/shared/delete_blocks.h"
#include "proto/wire/block_id.h"
#include "tests/daemon/store/counting_block.h"
#include "tests/sim/promises/bed.h"
#include "tools/sim/rings/stored_blocks.h"

namespace chordfs {

class BlockBed : public Bed {
 public:
  using Index = RingWorld::Index;
  static constexpr std::uint32_t kLength = 100'000;
  static constexpr Layout kCode{2, 1};

  static RingWorldOptions defaults() {
    return {.arc_bits = 0, .evict_after = 60s, .sweep_every = 24h, .quarantine = 24h, .keep_deleted = 0s};
  }
  explicit BlockBed(Layout layout = {}, RingWorldOptions options = defaults()) : Bed(std::move(options)) {
    if (layout.is_coded()) set_layout(layout);
  }
  void set_layout(Layout layout) {
    configure([&](wire::RingSettings& settings) { settings.set_layout(layout.number()); });
    wait(10s);
  }
  void set_paused(bool paused) {
    configure([&](wire::RingSettings& settings) { settings.set_rebalance_paused(paused); });
    wait(10s);
  }
  void add_node() {
    ring.add_node({0});
    wait(15s);
  }
  BlockStore& store(Index node) { return *const_cast<BlockStore*>(ring.node(node)->blocks()); }
  BlockService& service(Index node) { return *const_cast<BlockService*>(ring.node(node)->block_service()); }
  void reboot(Index node) {
    if (ring.host(node).alive()) ring.host(node).crash();
    wait(1ms);
    ring.restart(node);
  }
  void reboot_all() {
    for (Index node = 0; node < ring.node_count(); ++node) reboot(node);
    wait(10s);
  }
  wire::BlockStatus status(Index node) const {
    wire::Status all;
    wire::StatusRequest request;
    request.set_placement(true);
    ring.node(node)->block_service()->add_status(all, request, ArcRange());
    return all.blocks();
  }
  Result<Reply> ask(Index node, const wire::Request& header, const Bytes& payload = {}) {
    return answered(call(near, [&](FileSystem& files) {
      return ring_client_of(files).call(ring.host(node).endpoint(), {header, payload}, 30s);
    }));
  }
  Errc disk_command(Index node, wire::DiskRequest::Kind kind, const std::string& path, bool force = false) {
    wire::Request request;
    request.mutable_disk()->set_kind(kind);
    request.mutable_disk()->set_path(path);
    request.mutable_disk()->set_force(force);
    return ask(node, request).code();
  }

  std::string new_block(Visitor& host) { return block_id(file, files_of(host).client().last_session(), ++uploads_); }
  /// Stores a block that no file names.
  Errc upload() {
    block = new_block(far);
    return put(contents.bytes);
  }
  Errc put(const Bytes& bytes) {
    const auto code = outcome(far, [&](FileSystem& files) { return files.client().put_block(block, bytes); });
    wait(50ms);
    return code;
  }
  /// Stores the ring's first block as the contents of `file`.
  void write_file() {
    write(far, std::string(contents.bytes.view()));
    EXPECT_EQ(sync(far), Errc::ok);
    wait(1s);
    block = stored_blocks(ring.disk(0)).at(0).id;
  }
  Errc get_from(Index node) {
    wire::Request request;
    *request.mutable_get_block() = whole_block(0, block, Priority::user);
    request.mutable_get_block()->set_direct(true);
    const auto reply = ask(node, request);
    EXPECT_TRUE(!reply || reply->payload == contents.bytes);
    return reply.code();
  }
  void drop(Disposal disposal) {
    run(near, [&](FileSystem& files) { return delete_dead_blocks(ring_client_of(files), 0, {block}, disposal); });
  }
  /// Makes the nodes believe that files name all their blocks.
  void confirm_blocks() {
    for (const auto node : ring.serving_nodes()) {
      const auto view = ring.disk(node).visible();
      IndexEdit index(*view);
      for (const auto& name : stored_blocks(ring.disk(node))) index.set_unconfirmed(name, false);
      ring.disk(node).set_records(index.take());
    }
  }
  void damage(Index node) {
    const auto shard = ring.disk(node).files().at(0);
    EXPECT_TRUE(ring.disk(node).flip_file(shard.name, shard.size - 1));
  }
  /// Returns a letter for each sound shard in the ring: f for a fragment, then r for a replica.
  std::string shards() {
    std::string letters;
    for (Index node = 0; node < ring.node_count(); ++node)
      for (const auto& name : stored_blocks(ring.disk(node))) letters += name.shard.is_fragment() ? 'f' : 'r';
    std::ranges::sort(letters);
    return letters;
  }

  const BlockPart contents = counting_block(kLength);
  std::string block;  ///< This was stored last.

 private:
  std::uint64_t uploads_ = kBlockNumberMax / 2;  ///< This is above the mount's low-water mark.
};

}  // namespace chordfs
