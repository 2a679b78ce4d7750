#include "tools/sim/swarm/block_oracle.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/arc/arc_records.h"
#include "daemon/arc/keys.h"
#include "daemon/arc/membership/view_step.h"
#include "daemon/store/blocks/block_index.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/block_id.h"

namespace chordfs::swarm {

namespace {
constexpr Duration kNeededLookEvery = 250ms;
constexpr std::size_t kLatestBlocksMax = 4;

/// Returns how many nodes may be lost while the block can still be read; less than 0 if it cannot be read now.
template <class Copies>
int margin_of(const Copies& copies) {
  std::map<Layout, std::set<std::size_t>> nodes, slots;
  for (const auto& copy : copies) {
    nodes[copy.name.shard.layout].insert(copy.node);
    slots[copy.name.shard.layout].insert(copy.name.shard.slot);
  }
  int margin = -1;
  for (const auto& [layout, holders] : nodes) {
    const auto quorum = static_cast<int>(layout.read_quorum());
    const auto different = static_cast<int>(layout.is_coded() ? slots[layout].size() : holders.size());
    if (different >= quorum)
      margin = std::max({margin, 0, std::min(different, static_cast<int>(holders.size())) - quorum});
  }
  return margin;
}

/// `chordfs leave --force` does not wait for a node to take the leaver's vote.
bool is_leave_forced(RingWorld& ring, const Uuid& node) {
  wire::Peer peer;
  peer.set_node(node.bytes());
  const auto index = ring.index_of(peer);
  return index && ring.disk(*index).visible()->get(keys::node("leave")).value_or("").contains("forced");
}
}  // namespace

BlockOracle::BlockOracle(RingWorld& ring, Model& model) : ring_(ring), model_(model), arcs_(ring.map().count()) {
  ring.watch_files([this](RingWorld::Index node, FileEvent event, const std::string& file, const Bytes& contents) {
    spdlog::debug("node {} {} {}", node, event == FileEvent::written ? "writes" : "erases", file);
    event == FileEvent::written ? written(file, contents) : erased(node, file, contents);
  });
  ring.world().after_step([this] { look_at_leaders(); });
  check_needed_blocks();
}

void BlockOracle::expect_layout(Layout layout) {
  if (layout.is_coded()) parity_min_ = std::min<int>(parity_min_, layout.parity);
}

int BlockOracle::promised_margin() const {
  const auto replicas =
      std::min({ring_.options().replicas, ring_.replicas_set_min(), static_cast<int>(ring_.members().size())});
  return std::min(replicas - 1, parity_min_);
}

// ---- What is needed, and what is there ----

std::shared_ptr<const RecordView> BlockOracle::leader_records(ArcNumber arc) const {
  for (RingWorld::Index i = 0; i < ring_.node_count(); ++i) {
    const auto part = ring_.node(i) == nullptr ? nullptr : ring_.node(i)->arcs()->find(arc);
    if (part && part->serves() && part->raft->term() >= arcs_[arc].term) return ring_.disk(i).visible();
  }
  return nullptr;
}

std::optional<bool> BlockOracle::is_needed(const std::string& block) const {
  const auto arc = ring_.map().arc_of(Id::from_top(ino_of_block(block)));
  const auto disk = leader_records(arc);
  if (!disk) return std::nullopt;
  Overlay overlay(*disk);
  return tree::is_block_named(ArcRecords(arc, overlay), block);
}

void BlockOracle::add_needed(ArcNumber arc, const RecordView& disk, std::set<std::string>& blocks) const {
  const std::string first(kBlockIdBytes, '\0'), last(kBlockIdBytes, '\xff');
  for (const auto key_of : {tree::block_key, tree::old_block_key})
    disk.scan(keys::record(arc, key_of(first)), keys::record(arc, key_of(last)), [&](std::string_view key, auto) {
      const std::string block(key.substr(key.size() - kBlockIdBytes));
      if (!excused_.contains(block)) blocks.insert(block);
      return true;
    });
}

std::optional<std::set<std::string>> BlockOracle::needed_blocks() const {
  std::set<std::string> blocks;
  for (ArcNumber arc = 0; arc < arcs_.size(); ++arc) {
    const auto disk = leader_records(arc);
    if (!disk) return std::nullopt;
    add_needed(arc, *disk, blocks);
  }
  return blocks;
}

std::vector<BlockOracle::Copy> BlockOracle::sound_copies(const std::string& block) const {
  std::vector<Copy> copies;
  const auto known = blocks_.find(block);
  if (known == blocks_.end()) return copies;
  for (const auto& [file, name] : known->second.files)
    for (RingWorld::Index i = 0; i < ring_.node_count(); ++i)
      if (!ring_.gone(i) && ring_.disk(i).has_file(file) && ring_.blocks().whole(i, name) &&
          !block_index::quarantine_disk(*ring_.disk(i).visible(), name))
        copies.push_back({i, name});
  return copies;
}

bool BlockOracle::is_fully_redundant() {
  const auto needed = needed_blocks();
  return needed && std::ranges::all_of(*needed, [this](const std::string& block) {
           return margin_of(sound_copies(block)) >= promised_margin();
         });
}

int BlockOracle::least_margin(const std::vector<RingWorld::Index>& without) {
  int least = kReplicasMax;
  for (const auto& block : needed_blocks().value_or(std::set<std::string>())) {
    auto copies = sound_copies(block);
    std::erase_if(copies, [&](const Copy& copy) { return std::ranges::count(without, copy.node) > 0; });
    least = std::min(least, margin_of(copies));
  }
  return least;
}

std::optional<std::string> BlockOracle::find_garbage(Keeps keeps) {
  const auto needed = needed_blocks();
  if (!needed) return "an arc has no leader";
  for (RingWorld::Index i = 0; i < ring_.node_count(); ++i)
    for (const auto& file : ring_.gone(i) || failing_.contains(i) ? std::vector<FileInfo>() : ring_.disk(i).files())
      if (const auto name = BlockName::parse(file.name);
          name && (keeps == Keeps::nothing || !needed->contains(name->id)))
        return fmt::format("node {} has {}, which {} names", i, file.name,
                           needed->contains(name->id) ? "a record" : "nothing");
  return std::nullopt;
}

void BlockOracle::resume() {
  for (const auto& block : needed_blocks().value_or(std::set<std::string>()))
    if (margin_of(sound_copies(block)) < 0) excused_.insert(block);
  is_suspended_ = false;
}

// ---- Events ----

void BlockOracle::written(const std::string& file, const Bytes& contents) {
  const auto name = BlockName::parse(file);
  if (!name) return;
  const auto header = BlockHeader::decode(*name, contents.view());
  if (!header) return;
  auto& block = blocks_.try_emplace(name->id, Block{header->block_length, header->block_crc, {}}).first->second;
  if (block.files.empty()) latest_.push_front(name->id);
  if (latest_.size() > kLatestBlocksMax) latest_.pop_back();
  block.files.try_emplace(file, *name);
  if (block.length != header->block_length || block.crc != header->block_crc)
    ring_.violation(fmt::format("W6: block {} is stored with other contents than before", hex(name->id)));
}

void BlockOracle::erased(RingWorld::Index node, const std::string& file, const Bytes& contents) {
  const auto name = BlockName::parse(file);
  if (!name || is_suspended_ || excused_.contains(name->id) || !is_needed(name->id).value_or(false)) return;
  auto copies = sound_copies(name->id);
  const auto after = margin_of(copies);
  if (BlockWatch::is_whole(*name, contents)) copies.push_back({node, *name});
  if (after >= margin_of(copies)) return;
  if (after < 0)
    ring_.violation(fmt::format("W5: node {} erases {}, without which a needed block cannot be read", node, file));
  else if (after < promised_margin() && !model_.incidents().have_struck_nodes())
    ring_.violation(fmt::format("W7: node {} erases {}, and then only {} nodes may be lost", node, file, after));
}

/// This finds a block that is named after it was erased.
void BlockOracle::check_needed_blocks() {
  ring_.world().after(kNeededLookEvery, [this] { check_needed_blocks(); });
  std::set<std::string> needed;
  for (ArcNumber arc = 0; arc < arcs_.size() && !is_suspended_; ++arc)
    if (const auto disk = leader_records(arc)) {
      add_needed(arc, *disk, needed);
      if (supports(ring_.options().level, feature::kFinalBlockDeath)) check_dead_blocks(arc, *disk);
    }
  for (const auto& block : needed) {
    if (margin_of(sound_copies(block)) >= 0) continue;
    ring_.violation(fmt::format("W5: block {} is needed, and cannot be read", hex(block)));
    excused_.insert(block);
  }
}

/// Whether such a block is erased depends on when the outbox is emptied, so it is wrong before anything is lost.
void BlockOracle::check_dead_blocks(ArcNumber arc, const RecordView& disk) {
  Overlay overlay(disk);
  const ArcRecords records(arc, overlay);
  records.scan(tree::outbox_key(0), tree::outbox_key(kNoEnd), [&](auto, std::string_view block) {
    if (records.get(tree::block_key(block)))
      ring_.violation(fmt::format("W5: block {} is dead, and a file names it again", hex(block)));
    return true;
  });
}

void BlockOracle::look_at_leaders() {
  const auto* only = ring_.world().only_stepped();
  for (RingWorld::Index i = 0; i < ring_.node_count(); ++i) {
    if ((only != nullptr && only != &ring_.host(i)) || ring_.node(i) == nullptr) continue;
    for (const auto& [number, part] : ring_.node(i)->arcs()->parts()) {
      auto& arc = arcs_[number];
      if (!part->leads() || part->raft->term() < arc.term) continue;
      const auto& raft = *part->raft;
      arc.term = raft.term();
      if (!raft.view_committed() || std::exchange(arc.view_index, raft.view_index()) == raft.view_index()) continue;
      auto removed = std::exchange(arc.voters, {});
      const auto before = removed.size(), voters = raft.view().voters.size();
      for (const auto& voter : raft.view().voters) removed.erase(*arc.voters.insert(voter.node).first);
      const auto is_forced = [this](const Uuid& node) { return is_leave_forced(ring_, node); };
      if (voters < before && std::cmp_less(voters, ring_.replicas_set_min()) &&
          std::cmp_less(voters, ring_.options().replicas) && !is_suspended_ && std::ranges::none_of(removed, is_forced))
        ring_.violation(fmt::format("W8: arc {} goes from {} voters to {}", number, before, raft.view().text()));
    }
  }
}

}  // namespace chordfs::swarm
