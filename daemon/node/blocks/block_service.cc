// This part of the BlockService joins its classes, and speaks for the node's blocks as a whole.
#include "daemon/node/blocks/block_service.h"

#include <algorithm>

namespace chordfs {

namespace {
constexpr Duration kFarewellWait = 5s, kLookAtRosterEvery = 100ms;

std::string sole_voter_of(const Arcs& arcs, ArcNumber number) {
  const auto arc = arcs.find(number);
  if (!arc || !arc->raft || arc->raft->view().voters.size() > 1 || arc->raft->view().all_voters().size() != 1)
    return {};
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
      legacy_(runtime_, arcs, store,
              {.custody = std::bind_front(&BlockService::custody, this),
               .may_have_tables = [this] { return is_upgraded(); },
               // A new leader's cached table may not list the nodes that have the blocks now.
               .fetch_table =
                   [this](ArcNumber arc) { return is_upgraded() ? tables_.fetch(arc) : tables_.at_least(arc, 0); }}),
      peers_(client, options_.self, options_.network),
      roster_(roster),
      table_keeper_(runtime_, arcs, tables_, roster_, peers_),
      finder_(runtime_, tables_, peers_),
      deleter_(client, store, peers_),
      surveyor_(client, store, tables_, peers_, finder_, deleter_, roster),
      fetcher_(runtime_, store, tables_, peers_, finder_, deleter_, surveyor_, options_.evict_after),
      writer_(runtime_, peers_,
              {.missed = std::bind_front(&Surveyor::missed, &surveyor_),
               .sole_voter = [&arcs](ArcNumber arc) { return sole_voter_of(arcs, arc); }}),
      scrubber_(runtime_, store),
      balancer_(runtime_, store) {
  store_.on_change([this](TableId id) {
    if (!id.is_among(tables_.arcs())) return;
    surveyor_.store_changed(id);
    if (id.is_default() && custody(id.arc()) == BlockCustody::members) legacy_.changed(id.arc());
  });
}

BlockCustody BlockService::custody(ArcNumber arc) const {
  if (arc >= tables_.arcs()) return BlockCustody::unknown;
  if (tables_.known(arc)) return BlockCustody::table;
  return tables_.has_none(arc) ? BlockCustody::members : BlockCustody::unknown;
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
  store_.on_change([](TableId) {});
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

void BlockService::roster_changed() {
  fetcher_.set_spares_writers(roster_.lacks_capacity());
  store_.disks().set_classes(roster_.known().classes());
}

bool BlockService::is_just_deleted(TableId id, const std::string& block) const {
  return deleter_.is_just_deleted(id, block) || (id.is_default() && legacy_.is_just_deleted(id.arc(), block));
}

void BlockService::table_changed(TableId id, const TablePtr& before) {
  if (id.is_default() && (!before || !tables_.known(id))) legacy_.changed(id.arc());
  surveyor_.table_changed(id, before);
}

void BlockService::receive(const wire::PlacementNews& news) {
  for (int i = 0; i < std::min(news.tables_size(), news.versions_size()); ++i)
    if (const auto id = TableId::from_number(news.tables(i)); id.is_among(tables_.arcs()))
      tables_.heard(id, news.versions(i));
  for (const auto number : news.compare())
    if (const auto id = TableId::from_number(number); id.is_among(tables_.arcs())) surveyor_.survey_soon(id);
}

TagSpaces BlockService::describe_tags() const {
  const auto& disks = store_.disks();
  const auto* listed = find_in_roster(roster_.known(), options_.self.node());
  auto tags = disks.tag_spaces();
  for (auto& space : tags) {
    space.clear_total();
    space.clear_free();
    const auto may_return = [&](const BlockDisk* disk) {
      return disk->tag() == space.tag() && disks.has_just_failed(disk->number(), options_.evict_after);
    };
    const auto* before = listed == nullptr ? nullptr : find_tag(listed->tags(), space.tag());
    if (before != nullptr && std::ranges::any_of(disks.all(), may_return))
      space.set_weight(std::max(space.weight(), before->weight()));
  }
  return tags;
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
  *self.mutable_tags() = describe_tags();
  self.set_state(state_);
  self.set_replaces(disks.adopted_from());
  self.set_has_failed_disk(
      std::ranges::any_of(disks.all(), [](const BlockDisk* disk) { return disk->failure().has_value(); }));
  return self;
}

void BlockService::add_store_status(wire::BlockStatus& status) const {
  store_.add_status(status);
  for (auto number = static_cast<ClassNumber>(status.usage_size()); count_classes() > 1 && number < count_classes();
       ++number)
    status.mutable_usage()->Add(usage_in(status, number));
  for (int number = 0; number < status.usage_size(); ++number)
    status.mutable_usage(number)->set_trash_bytes(options_.trash_bytes(static_cast<ClassNumber>(number)));
}

wire::NodeSpace BlockService::describe_space() const {
  wire::NodeSpace space;
  space.set_total(arcs_.disk_space().total);
  space.set_free(arcs_.disk_space().free);
  for (ClassNumber number = 0; number < count_classes(); ++number)
    space.set_trash_bytes(space.trash_bytes() + options_.trash_bytes(number));
  wire::BlockStatus blocks;
  add_store_status(blocks);
  *space.mutable_disks() = std::move(*blocks.mutable_disks());
  *space.mutable_tags() = std::move(*blocks.mutable_tags());
  *space.mutable_classes() = std::move(*blocks.mutable_usage());
  return space;
}

/// A node that is about to hand blocks over needs no other space.
bool BlockService::is_nearly_full(ClassNumber number) const {
  const auto& disks = store_.disks();
  auto space = arcs_.disk_space();
  if (const auto tag = class_tag(disks.classes(), number); !tag.empty())
    space = {.total = disks.capacity(tag), .free = disks.free(tag), .used = disks.capacity(tag) - disks.free(tag)};
  if (!space.is_nearly_full()) return false;
  return std::ranges::none_of(store_.tables(), [&](TableId id) {
    const auto& table = tables_.known(id);
    return table && covers_disks(disks.classes(), number, id.storage_class()) &&
           (store_.buckets(id) & ~table->held_by(peers_.self_in(*table))).any();
  });
}

ClassSet BlockService::report_nearly_full() {
  for (ClassNumber number = 0; number < count_classes(); ++number) said_nearly_full_[number] = is_nearly_full(number);
  return said_nearly_full_;
}

bool BlockService::is_ring_nearly_full(ClassNumber number) {
  if (!is_nearly_full(number)) return false;
  if (!said_nearly_full_[number]) roster_.hurry();
  return !roster_.has_space(number) && !roster_.lacks_capacity();
}

bool BlockService::is_short_of_space(ClassNumber number) const {
  return arcs_.disk_space().room > Room::copies || !roster_.has_space(number) || is_nearly_full(number);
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
  add_store_status(blocks);
  *blocks.mutable_classes() = roster_.known().classes();
  blocks.set_classes_roster(blocks.classes().empty() ? 0 : roster_.known().number());
  blocks.set_layout(settings_.known().layout());
  blocks.set_decodings(finder_.decodings());
  surveyor_.add_status(blocks, with_placement ? range : ArcRange{0, 0});
  writer_.add_status(blocks);
  fetcher_.add_status(blocks);
  if (const auto* listed = find_in_roster(roster_.known(), options_.self.node());
      listed != nullptr && listed->state() == state_ && listed->weight() != 0)
    blocks.set_roster(roster_.known().number());
  if (with_placement) table_keeper_.add_status(blocks, range);

  std::set<TableId> sent;
  for (const auto& table : blocks.tables()) sent.insert(table_in(table));
  // A leader vouches for the blocks of an arc by its table, or by saying that the members keep them.
  for (auto& row : *status.mutable_arcs())
    if (with_placement && !row.members().empty() && custody(row.arc()) != BlockCustody::members &&
        !sent.contains(row.arc()))
      row.set_lacks_blocks(true);
}

void BlockService::set_leave(Leave how) {
  state_ = how == Leave::no ? wire::Roster::IN : wire::Roster::LEAVING;
  surveyor_.set_leave(how);
  roster_.hurry();
}

bool BlockService::has_handed_over(ClassNumber number) const {
  for (ArcNumber arc = 0; arc < tables_.arcs(); ++arc) {
    const TableId id(arc, number);
    const auto& table = tables_.known(id);
    if (!table && !options_.is_upgraded) continue;
    if (!table || table->listing(peers_.self_in(*table)).any() || !store_.usage(id).is_empty()) return false;
  }
  return true;
}

bool BlockService::has_handed_over() const {
  for (ClassNumber number = 0; number < count_classes(); ++number)
    if (!has_handed_over(number)) return false;
  return !tables_.has_changes_running();
}

std::set<std::string> BlockService::tags_in_use() const {
  std::set<std::string> tags;
  for (ClassNumber number = 1; number < count_classes(); ++number)
    if (!has_handed_over(number)) tags.emplace(class_tag(store_.disks().classes(), number));
  return tags;
}

awaitable<void> BlockService::say_farewell() {
  state_ = wire::Roster::FORGOTTEN;
  roster_.hurry();
  const bool has_roster = options_.is_upgraded && roster_.known().number() != 0;
  for (const auto until = runtime_.now() + kFarewellWait; has_roster && runtime_.now() < until;) {
    const auto* listed = find_in_roster(roster_.known(), options_.self.node());
    if (listed != nullptr && listed->state() == state_) break;
    co_await runtime_.sleep(kLookAtRosterEvery);
  }
}

}  // namespace chordfs
