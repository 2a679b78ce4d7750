#include "daemon/node/background/outboxes.h"

#include <algorithm>

#include "daemon/node/shared/delete_blocks.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/wire/block_id.h"

namespace chordfs {

namespace {
constexpr Duration kOutboxesEvery = 500ms;
TUNABLE(std::uint32_t, kOutboxEntriesAtOnce, 500, 32);
constexpr std::size_t kDropsAtOnce = 16;
/// In one round: orphans have to go as fast as a mount can make and remove files in its own directories.
constexpr int kPagesAtOnce = 8;
/// Orphans in one log entry. All other requests to the arc wait until it is applied.
TUNABLE(int, kPurgedAtOnce, 100, 1);
/// So many portions of extents are removed in one arc before it is the next arc's turn.
TUNABLE(int, kPortionsAtOnce, 100, 4);
}  // namespace

Outboxes::Outboxes(Runtime& runtime, Arcs& arcs, RingClient& client, SessionWatch& sessions, Leases& leases,
                   Trash& trash, LeaderNews& news, Propose propose)
    : runtime_(runtime),
      arcs_(arcs),
      client_(client),
      sessions_(sessions),
      leases_(leases),
      trash_(trash),
      news_(news),
      propose_(std::move(propose)),
      tasks_(runtime) {}

void Outboxes::start() {
  tasks_.spawn("empty outboxes", rounds());
}

awaitable<void> Outboxes::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void Outboxes::began_to_lead(ArcNumber arc) {
  orphans_.drop(arc);
  inherited_.erase(arc);
  if (filled_.contains(arc)) filled_[arc] = 0;
}

awaitable<void> Outboxes::look_for_entries(ArcNumber arc) {
  wire::Query query;
  query.mutable_list_outbox()->set_entries_max(1);
  auto listed = co_await ask(arcs_, arc, std::move(query));
  if (!listed || listed->outbox_size() > 0) expect(arc);
  if (listed && listed->outbox().empty()) note_inherited(arc, *listed);
}

/// Not among the Chores: this waits for other arcs, and one without a majority would hold up all other chores.
awaitable<void> Outboxes::rounds() {
  for (bool has_more = false;;) {
    const auto pause = std::exchange(has_more, false) ? kOutboxesEvery / 10 : kOutboxesEvery;
    co_await runtime_.sleep(runtime_.jitter(pause));
    for (const auto& [arc, orphan] : std::map(filled_)) {
      if (!arcs_.leads(arc)) filled_.erase(arc);
      int portions = kPortionsAtOnce;
      for (int page = 0; page < kPagesAtOnce && portions > 0 && arcs_.leads(arc); ++page) {
        const auto left = co_await go_through(arc, portions);
        has_more = has_more || (left.blocks && page == kPagesAtOnce - 1);
        if (!left.blocks && !left.orphans) break;
      }
      has_more = has_more || portions <= 0;
    }
  }
}

awaitable<Outboxes::Left> Outboxes::go_through(ArcNumber number, int& portions) {
  wire::Query query;
  query.mutable_list_outbox()->set_entries_max(kOutboxEntriesAtOnce);
  // Orphans that a session has open stay in the list. So a round begins behind the last orphan that the round before
  // has looked at, and after the end of the list the next one begins at its start.
  const auto after = orphans_.go_on_after(number, filled_[number], runtime_.now());
  query.mutable_list_outbox()->set_orphans_after(after);
  auto listed = co_await ask(arcs_, number, std::move(query));
  if (!listed) co_return Left();
  note_inherited(number, *listed);
  const bool none = listed->outbox().empty();
  filled_[number] = none ? 0 : listed->outbox().rbegin()->orphan();
  if (none && after == 0) filled_.erase(number);
  // Blocks come first, while the list is fresh: before feature::kFinalBlockDeath a writer may name one of them again.
  const auto cleared = co_await drop_blocks(number, *listed);
  co_await purge_orphans(number, *listed, portions);
  for (const auto& entry : listed->outbox())
    if (entry.orphan() != 0 && entry.named_again()) co_await clean(number, entry.orphan(), portions);
  const auto orphans = std::ranges::count_if(listed->outbox(), [](const auto& entry) { return entry.orphan() != 0; });
  // The list ends here, and the next round has more to do at its start.
  if (portions <= 0 && orphans < kOutboxEntriesAtOnce) filled_[number] = 0;
  co_return Left{.blocks = cleared >= kOutboxEntriesAtOnce, .orphans = orphans >= kOutboxEntriesAtOnce};
}

awaitable<std::size_t> Outboxes::drop_blocks(ArcNumber number, const wire::QueryAnswer& listed) {
  std::map<TableId, std::pair<std::vector<std::string>, std::vector<std::uint64_t>>> drops;
  std::set<Session> writers;
  wire::Operation cleared;
  for (const auto& entry : listed.outbox()) {
    if (entry.orphan() != 0) continue;
    writers.insert(session_of_block(entry.block()));
    if (entry.named_again()) {
      REACHED("block in the outbox is still named");
      cleared.mutable_clear_outbox()->add_seqs(entry.seq());
      continue;
    }
    auto& drop = drops[client_.table_of_block(entry.block())];
    drop.first.push_back(entry.block());
    drop.second.push_back(entry.seq());
  }
  for (const auto session : writers) sessions_.expect(number, session);
  // The change that no longer names a block must be synced before the block is deleted. If a loss of power took that
  // change back, the file would name a block that is gone.
  if (!drops.empty() && !co_await arcs_.sync(number)) co_return 0;
  if (!drops.empty()) trash_.expect_room();
  auto next = drops.begin();
  std::ignore = co_await at_once(runtime_, drops.size(), kDropsAtOnce, [&](std::size_t) -> awaitable<Result<void>> {
    auto& [holder, drop] = *next++;
    const auto deleted = co_await delete_dead_blocks(client_, holder, std::move(drop.first), Disposal::erase);
    REACHED_IF(deleted.has_value(), "outbox deletes blocks");
    REACHED_IF(!deleted, "outbox fails to delete blocks");
    if (deleted) cleared.mutable_clear_outbox()->mutable_seqs()->Add(drop.second.begin(), drop.second.end());
    co_return Result<void>();
  });
  if (!cleared.has_clear_outbox()) co_return 0;
  for (const auto session : writers) {
    if (sessions_.low_water_mark(session) == 0) continue;
    auto& mark = *cleared.mutable_clear_outbox()->add_marks();
    mark.set_session(session);
    mark.set_number(sessions_.low_water_mark(session));
  }
  const auto count = static_cast<std::size_t>(cleared.clear_outbox().seqs_size());
  co_return (co_await propose_(number, std::move(cleared))) ? count : 0;
}

void Outboxes::note_inherited(ArcNumber arc, const wire::QueryAnswer& listed) {
  auto& inherited = inherited_[arc];
  if (inherited.is_complete) return;
  std::uint32_t count = 0;
  for (const auto& entry : listed.outbox()) {
    if (entry.orphan() == 0) continue;
    ++count;
    if (!entry.named_again()) inherited.inos.insert(entry.orphan());
  }
  inherited.is_complete = count < kOutboxEntriesAtOnce;
}

awaitable<bool> Outboxes::may_have_unknown_opens(ArcNumber arc, std::uint64_t ino) {
  const bool is_early = orphans_.first_seen(arc, ino) < sessions_.listening_since(arc) + kAbsentAfter;
  if (!is_early && !inherited_[arc].inos.contains(ino)) co_return false;
  if (co_await sessions_.may_lack_opens(arc)) co_return true;
  inherited_[arc] = {.inos = {}, .is_complete = true};
  co_return false;
}

awaitable<void> Outboxes::purge_orphans(ArcNumber number, const wire::QueryAnswer& listed, int& portions) {
  wire::Operation orphans;
  for (const auto& entry : listed.outbox()) {
    if (entry.orphan() == 0 || entry.named_again()) continue;
    // Sessions repeat every kSessionRenewEvery what they have open. After kSessionTtl all have been heard.
    const bool certain = sessions_.listening_since(number) + kSessionTtl <= runtime_.now();
    const auto now = runtime_.now();
    const bool due = orphans_.is_due(number, entry.orphan(), now) &&
                     orphans_.first_seen(number, entry.orphan()) + news_.orphan_grace() <= now;
    if (orphans_.first_seen(number, entry.orphan()) == now) news_.announce_orphan(entry.orphan());
    // A file that was closed just before its removal counts as open for longer than the grace.
    if (!certain || !due || now < orphans_.first_seen(number, entry.orphan()) + kSessionTtl) trash_.expect_room();
    if (!certain || !due) continue;
    if (co_await may_have_unknown_opens(number, entry.orphan())) continue;
    if (sessions_.may_be_open(number, entry.orphan())) continue;
    orphans.mutable_purge()->add_inos(entry.orphan());
    if (orphans.purge().inos_size() == kPurgedAtOnce) co_await purge(number, std::exchange(orphans, {}), portions);
  }
  if (orphans.has_purge()) co_await purge(number, std::move(orphans), portions);
}

awaitable<void> Outboxes::purge(ArcNumber arc, wire::Operation operation, int& portions) {
  operation.mutable_purge()->set_keep_after(trash_.keep_after());
  // A session may open one of the orphans between two portions.
  const auto is_open = [&](auto ino) { return sessions_.may_be_open(arc, ino); };
  for (;;) {
    const auto answer = co_await propose_(arc, operation);
    if (answer) trash_.expect_room();
    if (!answer || answer->found() == 0 || portions <= 0) co_return;
    --portions;
    if (std::ranges::any_of(operation.purge().inos(), is_open)) co_return;
  }
}

awaitable<void> Outboxes::clean(ArcNumber arc, std::uint64_t ino, int& portions) {
  wire::Operation operation;
  operation.mutable_execute()->set_arc(arc);
  auto& hole = *operation.mutable_execute()->add_steps()->mutable_allocate();
  hole.set_ino(ino);
  hole.set_hole(true);
  bool cleaned = false;
  for (; portions > 0; --portions) {
    const auto answer = co_await propose_(arc, operation);
    if (answer && answer->error() != 0) break;
    cleaned = true;  // Also without an answer: it may have happened.
    if (!answer) break;
  }
  if (!cleaned) co_return;
  // Mounts with a lease on the file still know how much room it took before: they are told to forget it.
  Leases::Change change(leases_, arc, operation.execute().steps());
  std::ignore = co_await change.recall({});
}

}  // namespace chordfs
