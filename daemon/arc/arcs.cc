#include "daemon/arc/arcs.h"

#include <spdlog/spdlog.h>

#include "daemon/arc/arc.pb.h"
#include "daemon/arc/arc_records.h"
#include "daemon/arc/keys.h"
#include "daemon/arc/log_reader.h"
#include "daemon/store/commit_when_room.h"
#include "daemon/store/records/log_record.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {
constexpr Duration kRoomPause = 100ms, kRoomPatience = 5s;

template <class M>
bool parse_sealed(const std::string& key, const std::string& stored, M& message) {
  auto text = open_record(key, stored);
  return text && message.ParseFromArray(text->data(), static_cast<int>(text->size()));
}

awaitable<void> store_outvoted(Runtime& runtime, Disk& disk, ArcPtr arc, std::function<void(Error)> fatal) {
  const auto store = [&]() -> awaitable<Result<void>> {
    // The mark must not follow the batch that erases the records.
    if (!arc->broken || !arc->raft || arc->replacing || arc->raft->passive()) co_return Result<void>();
    Batch batch;
    batch.put(keys::outvoted(arc->number), "1");
    co_return co_await disk.commit(std::move(batch), Sync::yes);
  };
  const auto stored = co_await when_room(runtime, store);
  if (!stored && stored.code() != Errc::cancelled) fatal(stored.error());
}
}  // namespace

Arcs::Arcs(Runtime& runtime, PeerHealth& health, Disk& disk, BlockStore& blocks,
           std::shared_ptr<const StateMachine> machine, Options options, Hooks hooks)
    : runtime_(runtime),
      health_(health),
      disk_(disk),
      blocks_(blocks),
      machine_(std::move(machine)),
      options_(std::move(options)),
      hooks_(std::move(hooks)),
      messenger_(options_.self, hooks_.post, static_cast<std::uint64_t>(runtime.wall_now())),
      news_log_(runtime),
      room_(runtime, blocks.disks(), news_log_),
      stalls_(blocks.disks().first().writes(), blocks.disks().first().space_requests()),
      writer_(runtime, disk, blocks.disks().first().writes(),
              {.written = [this](const ArcPtr& arc) { touch(arc); }, .fatal = hooks_.fatal}),
      applier_(runtime, disk, machine_, options_.log_memory,
               {.applied = [this](const ArcPtr& arc) { touch(arc); },
                .answer_lost = hooks_.answer_lost,
                .broken = std::bind_front(&Arcs::mark_broken, this),
                .fatal = hooks_.fatal}),
      snapshots_(runtime, disk, machine_,
                 {.call = std::bind_front(&Arcs::call_replica, this),
                  .find = [this](ArcNumber arc) { return find(arc); },
                  .touch = [this](const ArcPtr& arc) { touch(arc); },
                  .damaged = std::bind_front(&Arcs::mark_damaged, this),
                  .fatal = hooks_.fatal,
                  .has_space = [this] { return blocks_.disks().first().last_space().room <= Room::copies; }}),
      seeker_(runtime, {.silent = [this] { return silent_members(); }, .find = hooks_.find}),
      changer_(runtime, messenger_, options_.evict_after,
               {.arcs = [this] { return all(); },
                .replica_blocks = hooks_.replica_blocks,
                .check_membership = [this](const ArcPtr& arc) { check_membership(arc); },
                .desired = hooks_.desired,
                .room_of = [this](const Uuid& node) { return room_of(node); },
                .evicts = [this](const Replica& member) { note_eviction(member); },
                .touch = [this](const ArcPtr& arc) { touch(arc); },
                .is_in_maintenance = hooks_.is_in_maintenance,
                .is_evicted = hooks_.is_evicted,
                .is_overloaded = [this] { return health_.is_overloaded(); }}),
      checker_(runtime, {.call = std::bind_front(&Arcs::call_replica, this),
                         .find = [this](ArcNumber arc) { return find(arc); },
                         .outvoted =
                             [this](const ArcPtr& arc, const Error& why) {
                               mark_broken(arc, why);
                               tasks_.spawn("store that a replica is outvoted",
                                            store_outvoted(runtime_, disk_, arc, hooks_.fatal));
                             },
                         .undecided = std::bind_front(&Arcs::report_damage, this)}),
      news_(options_.evict_after),
      tasks_(runtime) {
  writer_.set_relaxed(options_.raft.relaxed);
  Uuid::parse(options_.self.node(), self_);
}

Arcs::~Arcs() = default;

awaitable<Result<void>> Arcs::create(ArcMap map) {
  // The log begins behind a snapshot at index 1. If it began at 0, an empty replica would look like the beginning, and
  // would replay the log without the records that are made here (M5).
  constexpr std::uint64_t kFirst = 1;
  Replica self{.node = self_, .at = endpoint_of(options_.self), .generation = {kFirst, kFirst}};
  RaftLog log(kFirst, kFirst, ArcView{.voters = {self}}, kFirst);
  disk::HardState hard;
  hard.set_term(kFirst);
  disk::ArcReplica replica;
  replica.set_term(kFirst);
  replica.set_index(kFirst);
  CO_TRY_VOID(co_await disk_.update([machine = machine_, map, log, hard, replica](const RecordView& view) {
    Overlay overlay(view);
    for (ArcNumber arc = 0; arc < map.count(); ++arc) {
      ArcRecords records(arc, overlay);
      machine->create(arc, records);
    }
    auto batch = overlay.take();
    for (ArcNumber arc = 0; arc < map.count(); ++arc) {
      batch.put(keys::replica(arc), seal_record(keys::replica(arc), replica.SerializeAsString()));
      batch.put(keys::hard_state(arc), seal_record(keys::hard_state(arc), hard.SerializeAsString()));
      put_base(batch, arc, log, log.base(), false);
      put_applied(batch, arc, log.base());
    }
    return batch;
  }));
  CO_TRY_VOID(co_await disk_.commit({}, Sync::yes));
  co_return co_await recover(map);
}

awaitable<Result<void>> Arcs::doubt() {
  CO_TRY_VOID(co_await disk_.update([](const RecordView& view) {
    Batch batch;
    view.scan("v", "w", [&](std::string_view key, std::string_view value) {
      disk::HardState hard;
      if (!parse_sealed(std::string(key), std::string(value), hard)) return true;  // recover() reports the damage.
      // In the next term this replica has acknowledged nothing yet. The higher term also makes the leader step down,
      // which would go on counting on what this disk has lost.
      hard.set_term(hard.term() + 1);
      hard.clear_vote();
      hard.set_doubt(hard.term());
      batch.put(std::string(key), seal_record(std::string(key), hard.SerializeAsString()));
      return true;
    });
    return batch;
  }));
  co_return co_await disk_.commit({}, Sync::yes);
}

awaitable<Result<void>> Arcs::recover(ArcMap map) {
  map_ = map;
  auto found = std::make_shared<std::vector<ArcNumber>>();
  CO_TRY_VOID(co_await disk_.read([found](const RecordView& view) {
    view.scan("m", "n", [&](std::string_view key, std::string_view) {
      if (key.size() == keys::kPrefixBytes) found->push_back(read_u32(key.substr(1)));
      return true;
    });
  }));
  for (auto arc : *found) CO_TRY_VOID(co_await recover_arc(arc));
  CO_TRY(staged_, co_await snapshots_.find_staged(*found));
  // Blocks of arcs that this node has left: start() has them handed back, because the members may lack them.
  for (const auto table : blocks_.tables()) {
    if (!table.is_default()) break;
    auto& place = arcs_[table.arc()];
    if (!place) place = std::make_shared<Arc>(table.arc());
  }
  co_return Result<void>();
}

awaitable<Result<void>> Arcs::recover_arc(ArcNumber number) {
  struct Found {
    std::optional<std::string> replica, hard, base, applied, outvoted;
  };
  auto found = std::make_shared<Found>();
  CO_TRY_VOID(co_await disk_.read([found, number](const RecordView& view) {
    found->replica = view.get(keys::replica(number));
    found->hard = view.get(keys::hard_state(number));
    found->base = view.get(keys::log_base(number));
    found->outvoted = view.get(keys::outvoted(number));
    found->applied = view.get(keys::applied(number));
  }));
  const auto damaged = damaged_state(number);
  disk::ArcReplica replica;
  disk::HardState hard;
  disk::LogBase base;
  if (!found->replica || !parse_sealed(keys::replica(number), *found->replica, replica)) co_return damaged;
  auto& place = arcs_[number];
  if (!place) place = std::make_shared<Arc>(number);
  auto arc = place;
  arc->highest = {replica.term(), replica.index()};
  if (replica.gone()) co_return Result<void>();
  if (!found->base || !parse_sealed(keys::log_base(number), *found->base, base)) co_return damaged;
  if (found->hard && !parse_sealed(keys::hard_state(number), *found->hard, hard)) co_return damaged;
  auto view = view_from(base.view());
  if (!view && base.index() != 0) co_return damaged;
  Raft::HardState hard_state{.term = hard.term(), .vote = {}, .doubt = hard.doubt()};
  if (!hard.vote().empty()) Uuid::parse(hard.vote(), hard_state.vote);
  REACHED_IF(base.installing(), "node restarts during a snapshot transfer");
  std::uint64_t applied = base.index();
  if (!base.installing() && found->applied && found->applied->size() == 8)
    applied = std::max(applied, read_u64(*found->applied));
  RaftLog empty(base.index(), base.term(), view.value_or(ArcView{}), base.view_index(),
                term_ends_from(base.term_ends()));
  CO_TRY(auto log, co_await load_log(disk_, number, std::move(empty), applied));
  make_replica(arc, {.arc = number,
                     .self = {.node = self_, .at = endpoint_of(options_.self), .generation = arc->highest},
                     .hard = hard_state,
                     .log = std::move(log),
                     .applied = applied,
                     .stable = base.stable(),
                     .passive = base.installing()});
  // After `chordfs recover` there may be no better replica.
  if (found->outvoted && arc->raft->view().voters != Replicas{arc->raft->self()})
    mark_broken(arc, {Errc::corrupt, "its records differed from those of a majority before this node's restart"});
  co_return Result<void>();
}

void Arcs::make_replica(const ArcPtr& arc, Raft::Start start) {
  arc->applied = start.applied;
  arc->broken.reset();
  arc->raft = std::make_shared<Raft>(
      std::move(start), [this](std::uint64_t below) { return runtime_.below(below); }, options_.raft);
}

void Arcs::start() {
  started_ = true;
  started_at_ = runtime_.now();
  writer_.start();
  applier_.start();
  hooks_.replica_blocks().start();
  room_.start();
  tasks_.spawn("tick", tick());
  tasks_.spawn("drive", drive());
  changer_.start();
  seeker_.start();
  checker_.start(map_.count(), options_.compare_every);
  for (const auto& [number, arc] : arcs_) {
    hooks_.replica_blocks().changed(number);
    if (!arc->raft) tasks_.spawn("hand back", retire(arc));
    if (arc->raft && staged_.contains(number)) snapshots_.resume(arc);
  }
}

awaitable<void> Arcs::stop() {
  tasks_.stop();
  co_await tasks_.join();
  co_await checker_.stop();
  co_await seeker_.stop();
  co_await changer_.stop();
  co_await hooks_.replica_blocks().stop();
  co_await room_.stop();
  co_await snapshots_.stop();
  co_await applier_.stop();
  co_await writer_.stop();
  for (const auto& [number, arc] : arcs_) {
    fail_waiting(*arc, {Errc::cancelled, "the node is stopping"});
    arc->changed.notify_all();
  }
}

void Arcs::leave(Leave how) {
  messenger_.leave(how);
  changer_.nudge();
}

void Arcs::set_slow(bool is_slow) {
  messenger_.set_slow(is_slow);
  changer_.nudge();
  if (is_slow)
    news_log_.warn(
        "this node is far slower than the others, and hands its arcs over to them. `chordfs status` says why");
  else
    news_log_.inform("this node is no longer slow");
}

void Arcs::ring_changed() {
  changer_.nudge();
}

ArcPtr Arcs::find(ArcNumber arc) const {
  if (!started_) return nullptr;
  auto found = arcs_.find(arc);
  return found == arcs_.end() ? nullptr : found->second;
}

bool Arcs::leads(ArcNumber arc) const {
  auto found = find(arc);
  return found && found->leads();
}

std::vector<ArcPtr> Arcs::all() const {
  std::vector<ArcPtr> arcs;
  for (const auto& [number, arc] : arcs_)
    if (arc->raft) arcs.push_back(arc);
  return arcs;
}

std::size_t Arcs::parts_left() const {
  std::size_t parts = 0;
  for (const auto& [number, arc] : arcs_) parts += arc->raft || arc->retiring || arc->replacing;
  return parts;
}

Error Arcs::not_owner(ArcNumber arc) const {
  return {Errc::not_owner, fmt::format("this node does not lead arc {}", arc)};
}

awaitable<Result<Reply>> Arcs::call_replica(const Replica& to, Request request, Duration timeout) {
  return hooks_.call(to.node == self_ ? options_.self : peer_of(to, messenger_.address_of(to)), std::move(request),
                     timeout);
}

std::optional<wire::Peer> Arcs::hint(ArcNumber number) const {
  auto arc = find(number);
  if (!arc || !arc->raft || !arc->raft->leader() || arc->raft->leads()) return std::nullopt;
  const auto& leader = *arc->raft->leader();
  return peer_of(leader, messenger_.address_of(leader));
}

std::optional<Duration> Arcs::majority_heard(ArcNumber number) const {
  auto arc = find(number);
  if (!arc || !arc->raft || arc->raft->fault()) return std::nullopt;
  const auto& raft = *arc->raft;
  const auto now = runtime_.now();
  Time heard{};
  if (!raft.in_doubt() && raft.view().votes(raft.self()))
    heard = Time(Duration(reached_by_majority(raft.view(), [&](const Replica& voter) {
      const auto last = voter.node == self_ ? now : messenger_.last_heard(voter.node);
      return static_cast<std::uint64_t>(last.time_since_epoch().count());
    })));
  // Members seldom hear one another, but they hear their leader. A leader that no majority answers steps down after
  // about an election timeout: so a majority lived that long before the leader was last heard.
  if (!raft.leads() && raft.heard_leader())
    heard = std::max(heard, messenger_.last_heard(raft.leader()->node) - options_.raft.election * kRaftTick);
  if (heard <= Time{}) return std::nullopt;
  return now - heard;
}

awaitable<Result<ArcPtr>> Arcs::begin(ArcNumber number, Time until) {
  for (;;) {
    auto arc = find(number);
    if (!arc || !arc->leads()) co_return not_owner(number);
    if (!arc->raft->is_abdicating()) {
      if (arc->broken) co_return *arc->broken;
      if (arc->serves() && !arc->raft->transferring()) co_return arc;
    }
    if (runtime_.now() >= until) co_return Error{Errc::busy, fmt::format("arc {} is not ready", number)};
    co_await arc->changed.wait_for(runtime_, until - runtime_.now());
  }
}

Room Arcs::room_of(const Uuid& node) const {
  if (node != self_) return messenger_.room_of(node);
  return is_full() ? Room::none : std::max(room_.room(), Room::growth);
}

Result<void> Arcs::check_room(const Arc& arc, Room purpose) const {
  std::string full;
  const bool can_write = majority(arc.raft->view(), [&](const Replica& voter) {
    if (room_of(voter.node) <= purpose) return true;
    full += fmt::format("{}{}", full.empty() ? "" : ", ", messenger_.address_of(voter).text());
    return false;
  });
  REACHED_IF(!can_write, "proposal is refused for lack of space");
  if (!can_write) return Error{Errc::disk_full, fmt::format("no free space on the disk of {}", full)};
  if (is_full())
    return Error{
        Errc::busy,
        fmt::format("arc {}: this node's disk is full, so it is handing leadership to another node", arc.number)};
  return {};
}

bool Arcs::has_room(ArcNumber number) const {
  const auto arc = find(number);
  return !arc || !arc->leads() || (room_.room() == Room::blocks && check_room(*arc, Room::growth).has_value());
}

awaitable<Result<std::string>> Arcs::propose(ArcNumber number, std::string operation, EntryKind kind,
                                             std::optional<std::uint64_t> term, Duration within, Room purpose,
                                             Time expires) {
  // An entry that no frame can carry would block the log behind it for ever.
  constexpr std::size_t kEntryBytesMax = kFrameHeaderBytesMax / 16 * 15;
  if (operation.size() > kEntryBytesMax)
    co_return Error{Errc::too_big,
                    fmt::format("arc {}: a change of {} bytes is too large for its log", number, operation.size())};
  auto until = runtime_.now() + within;
  CO_TRY(auto arc, co_await begin(number, until));
  // The store takes more room while it merges tables, and less afterwards. An operation that makes room waits for that
  // instead of failing.
  const auto room_until = runtime_.now() + kRoomPatience;
  while (purpose == Room::upkeep && check_room(*arc, purpose).code() == Errc::disk_full &&
         runtime_.now() < room_until) {
    REACHED("proposal waits for free space");
    co_await runtime_.sleep(kRoomPause);
    until = runtime_.now() + within;
    CO_TRY(arc, co_await begin(number, until));
  }
  if (term && arc->raft->term() != *term) co_return not_owner(number);
  CO_TRY_VOID(check_room(*arc, purpose));
  if (runtime_.now() >= expires) co_return Error{Errc::busy, fmt::format("arc {}: the request has expired", number)};
  auto index = arc->raft->propose(std::move(operation), kind);
  if (!index) co_return not_owner(number);
  auto done = arc->waiting.emplace(*index, Arc::Waiter{.term = arc->raft->term(), .done = {}}).first->second.done;
  touch(arc);
  for (;;) {
    if (auto answer = co_await done.wait_for(runtime_, until - runtime_.now())) co_return std::move(*answer);
    until = runtime_.now() + within;
    // The members live, but are slow. The caller must hear that in time, or it takes this node for dead.
    if (arc->leads() && arc->raft->heard_majority())
      co_return Error{Errc::timed_out, fmt::format("arc {}: timed out waiting for its replicas", number)};
  }
}

awaitable<Result<void>> Arcs::sync(ArcNumber number) {
  if (options_.raft.relaxed) CO_TRY_VOID(co_await propose(number, {}, EntryKind::nothing));
  co_return Result<void>();
}

awaitable<Result<std::string>> Arcs::query(ArcNumber number, std::string query, Duration within, Confirmed confirmed) {
  const auto until = runtime_.now() + within;
  CO_TRY(auto arc, co_await begin(number, until));
  auto raft = arc->raft;
  const auto term = raft->term();
  const auto index = raft->commit();
  const auto asked = runtime_.now();
  const bool by_itself = confirmed == Confirmed::lately && arc->sure_term == term && asked < arc->sure_at + kSureFor;
  const bool leasing = confirmed == Confirmed::lately && !by_itself && raft->lease();
  const auto round = by_itself ? 0 : raft->request_round();
  if (!by_itself) touch(arc);
  // ReadIndex (Ongaro 6.4): a majority says, after we were asked, that we lead; and all that was committed is applied.
  // A full disk cannot apply. The read may then precede those entries, because only applying them acknowledges them.
  while ((raft->confirmed_round() < round && !planted(Defect::stale_read)) || (arc->applied < index && !is_full())) {
    if (raft != arc->raft || !raft->leads() || raft->term() != term) co_return not_owner(number);
    if (runtime_.now() >= until)
      co_return Error{raft->heard_majority() ? Errc::timed_out : Errc::busy,
                      fmt::format("arc {}: its replicas do not answer", number)};
    co_await arc->changed.wait_for(runtime_, until - runtime_.now());
  }
  if (!raft->leads() || raft->term() != term) co_return not_owner(number);
  if (leasing && (arc->sure_term != term || arc->sure_at < asked)) {
    arc->sure_term = term;
    arc->sure_at = asked;
  }
  co_return co_await read_records(std::move(arc), std::move(query));
}

awaitable<Result<std::string>> Arcs::read_records(ArcPtr arc, std::string query) {
  const auto number = arc->number;
  const auto raft = arc->raft;
  struct Looked {
    std::string answer;
    bool corrupt = false;
  };
  auto looked = std::make_shared<Looked>();
  auto look = [machine = machine_, number, query = std::move(query), looked](const RecordView& view) {
    Overlay none(view);
    ArcRecords records(number, none);
    looked->corrupt = !ArcRecords::guard([&] { looked->answer = machine->query(number, records, query); });
  };
  Result<void> read;
  if (!disk_.try_read(look)) read = co_await disk_.read(std::move(look));
  // If the replica was removed or filled anew during the read, the answer may rest on half of the records.
  if (raft != arc->raft || arc->replacing || raft->passive() || arc->broken) co_return not_owner(number);
  if (!read || looked->corrupt) co_return read_failed(arc, read ? ArcRecords::checksum_error() : read.error());
  co_return std::move(looked->answer);
}

awaitable<Result<void>> Arcs::wait_until_ready(ArcNumber number) {
  CO_TRY_VOID(co_await begin(number, runtime_.now() + kAnswerWithin));
  co_return Result<void>();
}

}  // namespace chordfs
