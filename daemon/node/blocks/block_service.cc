// This part of the BlockService joins its classes, and speaks for the node's blocks as a whole.
#include "daemon/node/blocks/block_service.h"

#include <algorithm>

namespace chordfs {

namespace {
constexpr Duration kFarewellWait = 5s, kLookAtRosterEvery = 100ms;

std::string sole_voter_of(const Arcs& arcs, ArcNumber number) {
  const auto arc = arcs.find(number);
  if (!arc || !arc->raft || arc->raft->view().all_voters().size() != 1) return {};
  return arc->raft->view().voters.front().node.bytes();
}
}  // namespace

BlockService::BlockService(RingClient& client, Arcs& arcs, BlockStore& store, const SettingsWatch& settings,
                           RosterWatch& roster, Options options)
    : runtime_(client.runtime()),
      client_(client),
      arcs_(arcs),
      store_(store),
      settings_(settings),
      options_(std::move(options)),
      tables_(client, options_.is_upgraded, std::bind_front(&BlockService::table_changed, this)),
      peers_(client, options_.self, options_.network),
      roster_(roster),
      table_keeper_(runtime_, arcs, tables_, roster_, peers_),
      finder_(runtime_, tables_, peers_),
      deleter_(client, store, peers_),
      surveyor_(client, store, tables_, peers_, finder_, deleter_),
      fetcher_(runtime_, store, tables_, peers_, finder_, deleter_, surveyor_, options_.evict_after),
      writer_(runtime_, peers_,
              {.missed = std::bind_front(&Surveyor::missed, &surveyor_),
               .sole_voter = [&arcs](ArcNumber arc) { return sole_voter_of(arcs, arc); }}),
      scrubber_(runtime_, store),
      balancer_(runtime_, store) {
  store_.on_change([this](ArcNumber arc) {
    if (arc >= tables_.arcs()) return;
    surveyor_.store_changed(arc);
    if (legacy_.custody(arc) == BlockCustody::members) legacy_.changed(arc);
  });
}

void BlockService::start() {
  is_started_ = true;
  store_.disks().start();
  scrubber_.start();
  balancer_.start();
  if (options_.is_upgraded) start_placement();
}

void BlockService::upgrade() {
  if (!std::exchange(options_.is_upgraded, true) && is_started_) start_placement();
}

void BlockService::start_placement() {
  table_keeper_.start();
  surveyor_.start();
  fetcher_.start();
}

awaitable<void> BlockService::stop() {
  store_.on_change([](ArcNumber) {});
  co_await balancer_.stop();
  co_await scrubber_.stop();
  co_await fetcher_.stop();
  co_await surveyor_.stop();
  co_await table_keeper_.stop();
  co_await finder_.stop();
  co_await writer_.stop();
  co_await tables_.stop();
}

void BlockService::settings_changed() {
  const auto& settings = settings_.known();
  store_.rate_limit().set(settings.repair_rate());
  fetcher_.set_paused(settings.rebalance_paused());
  balancer_.set_paused(settings.rebalance_paused());
}

bool BlockService::is_just_deleted(ArcNumber arc, const std::string& block) const {
  return deleter_.is_just_deleted(arc, block) || legacy_.is_just_deleted(arc, block);
}

void BlockService::table_changed(ArcNumber arc, const TablePtr& before) {
  if (!before || !tables_.known(arc)) legacy_.changed(arc);
  surveyor_.table_changed(arc, before);
}

void BlockService::receive(const wire::PlacementNews& news) {
  for (int i = 0; i < std::min(news.arcs_size(), news.versions_size()); ++i)
    if (news.arcs(i) < tables_.arcs()) tables_.heard(news.arcs(i), news.versions(i));
  for (const auto arc : news.compare())
    if (arc < tables_.arcs()) surveyor_.survey_soon(arc);
}

wire::Roster::Node BlockService::describe_self() {
  count_nodes_on_disk();
  const auto& disks = store_.disks();
  // Nothing moves to other nodes for a disk that may be back in a moment.
  const bool waits = std::ranges::any_of(
      disks.all(), [&](const BlockDisk* disk) { return disks.has_just_failed(disk->number(), options_.evict_after); });
  if (waits && weight_ == 0)
    if (const auto* listed = find_in_roster(roster_.known(), options_.self.node())) weight_ = listed->weight();
  if (!waits) weight_ = disks.capacity();
  wire::Roster::Node self;
  *self.mutable_peer() = options_.self;
  self.set_host(options_.host);
  self.set_zone(options_.zone);
  self.set_filesystem(store_.records().filesystem());
  self.set_weight(std::max({weight_, disks.capacity(), std::uint64_t{1}}));
  self.set_state(state_);
  self.set_replaces(disks.adopted_from());
  self.set_has_failed_disk(
      std::ranges::any_of(disks.all(), [](const BlockDisk* disk) { return disk->failure().has_value(); }));
  return self;
}

wire::NodeSpace BlockService::describe_space() const {
  wire::NodeSpace space;
  space.set_total(arcs_.disk_space().total);
  space.set_free(arcs_.disk_space().free);
  space.set_trash_bytes(options_.trash_bytes());
  wire::BlockStatus blocks;
  store_.add_status(blocks);
  *space.mutable_disks() = std::move(*blocks.mutable_disks());
  return space;
}

/// A node that is about to hand blocks over needs no other space.
bool BlockService::is_nearly_full() const {
  if (!arcs_.disk_space().is_nearly_full()) return false;
  for (ArcNumber arc = 0; arc < tables_.arcs(); ++arc)
    if (const auto& table = tables_.known(arc))
      if (const auto self = peers_.self_in(*table); (store_.buckets(arc) & ~table->held_by(self)).any()) return false;
  return true;
}

bool BlockService::is_ring_nearly_full() {
  if (!is_nearly_full()) return false;
  if (!has_said_nearly_full_) roster_.hurry();
  return !roster_.has_space() && !roster_.lacks_capacity();
}

void BlockService::count_nodes_on_disk() {
  auto& disk = store_.disks().first();
  const auto others = std::ranges::count_if(roster_.known().nodes(), [&](const auto& node) {
    return node.state() <= wire::Roster::LEAVING && node.peer().node() != options_.self.node() &&
           node.host() == options_.host && node.filesystem() == disk.filesystem();
  });
  disk.scheduler().set_nodes(disk.filesystem() == 0 ? 1 : 1 + static_cast<int>(others));
}

void BlockService::add_status(wire::Status& status, const wire::StatusRequest& request, ArcRange range) const {
  const bool with_placement = request.placement();
  if (with_placement && roster_.known().number() > request.roster()) *status.mutable_roster() = roster_.known();
  auto& blocks = *status.mutable_blocks();
  store_.add_status(blocks);
  blocks.set_layout(settings_.known().layout());
  blocks.set_decodings(finder_.decodings());
  surveyor_.add_status(blocks, with_placement ? range : ArcRange{0, 0});
  writer_.add_status(blocks);
  fetcher_.add_status(blocks);
  if (const auto* listed = find_in_roster(roster_.known(), options_.self.node());
      listed != nullptr && listed->state() == state_ && listed->weight() != 0)
    blocks.set_roster(roster_.known().number());
  if (with_placement) table_keeper_.add_status(blocks, range);

  std::set<ArcNumber> sent;
  for (const auto& table : blocks.tables()) sent.insert(table.arc());
  // A leader vouches for the blocks of an arc by its table, or by saying that the members keep them.
  for (auto& row : *status.mutable_arcs())
    if (with_placement && !row.members().empty() && legacy_.custody(row.arc()) != BlockCustody::members &&
        !sent.contains(row.arc()))
      row.set_lacks_blocks(true);
}

void BlockService::set_leaving(bool is_leaving) {
  state_ = is_leaving ? wire::Roster::LEAVING : wire::Roster::IN;
  roster_.hurry();
}

bool BlockService::has_handed_over() const {
  for (ArcNumber arc = 0; arc < tables_.arcs(); ++arc) {
    const auto& table = tables_.known(arc);
    if (!table && !options_.is_upgraded) continue;
    if (!table || table->listing(peers_.self_in(*table)).any() || !store_.usage(arc).is_empty()) return false;
  }
  return !tables_.has_changes_running();
}

awaitable<void> BlockService::say_farewell() {
  state_ = wire::Roster::FORGOTTEN;
  roster_.hurry();
  for (const auto until = runtime_.now() + kFarewellWait; options_.is_upgraded && runtime_.now() < until;) {
    const auto* listed = find_in_roster(roster_.known(), options_.self.node());
    if (listed != nullptr && listed->state() == state_) break;
    co_await runtime_.sleep(kLookAtRosterEvery);
  }
}

}  // namespace chordfs
