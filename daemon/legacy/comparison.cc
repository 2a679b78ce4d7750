#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <deque>

#include "daemon/legacy/block_sums.h"
#include "daemon/legacy/replicator.h"
#include "proto/base/at_end.h"

namespace chordfs {

namespace {
constexpr Duration kSumsTimeout = 2s;
constexpr Duration kPushTimeout = 5s;
/// A member that did not answer is not asked again for so long, unless it is heard before: a dead node must not hold up
/// the comparison with the others.
constexpr Duration kSilenceTime = 3s;
constexpr Duration kRunRetry = 1s;
constexpr Duration kRunForgotten = 30s;
/// The lists of more buckets of a large arc would not fit into one reply.
constexpr std::uint64_t kBytesListedAtOnce = 64U << 20;
constexpr int kBucketsAtOnce = 16;

Buckets buckets_of(const wire::BlockSumsRequest& request) {
  Buckets buckets;
  for (const auto bucket : request.buckets())
    if (bucket < kBuckets) buckets.set(bucket);
  return buckets;
}

wire::BlockSumsRequest sums_request(ArcNumber arc) {
  wire::BlockSumsRequest request;
  request.set_arc(arc);
  return request;
}

/// Returns copies of `request` that together ask for all these buckets.
std::vector<wire::BlockSumsRequest> portions(const wire::BlockSumsRequest& request,
                                             const std::vector<std::uint32_t>& all, const wire::BlockSums& theirs) {
  std::vector<wire::BlockSumsRequest> requests;
  std::uint64_t bytes = 0;
  for (auto bucket : all) {
    if (requests.empty() || requests.back().buckets_size() == kBucketsAtOnce || bytes >= kBytesListedAtOnce) {
      requests.push_back(request);
      bytes = 0;
    }
    requests.back().add_buckets(bucket);
    bytes += theirs.bytes(static_cast<int>(bucket));
  }
  return requests;
}
}  // namespace

awaitable<Result<std::vector<BlockStore::Listed>>> Replicator::held_in(ArcNumber arc, Buckets buckets) {
  std::vector<BlockStore::Listed> held;
  for (std::string after;;) {
    CO_TRY(auto page, co_await blocks_.list(arc, buckets, after));
    std::ranges::copy_if(page.blocks, std::back_inserter(held), &BlockStore::Listed::is_held);
    if (!page.more) co_return held;
    after = position_in_arc(page.blocks.back().name.id);
  }
}

awaitable<Result<wire::BlockSums>> Replicator::sums(wire::BlockSumsRequest request) {
  auto members = members_of(request.arc());
  if (!members) co_return Error{Errc::not_owner, fmt::format("this node has no replica of arc {}", request.arc())};
  if (request.has_to()) CO_TRY_VOID(meant_for(members->self, request.to()));
  if (request.has_asker()) {
    Replica asker{.generation = {request.asker().term(), request.asker().index()}};
    if (!Uuid::parse(request.asker().peer().node(), asker.node))
      co_return Error{Errc::bad_message, "malformed request: the sender's node ID is missing"};
    if (!members->view.has(asker) || members->term < request.term())
      co_return Error{
          Errc::stale,
          fmt::format("arc {}: this replica has not yet learned of the current leader or replica set", request.arc())};
  }
  wire::BlockSums reply;
  if (request.buckets().empty()) {
    write(BlockSums(blocks_, request.arc()), reply);
    co_return reply;
  }
  CO_TRY(auto held, co_await held_in(request.arc(), buckets_of(request)));
  for (auto& block : held) {
    auto& out = *reply.add_blocks();
    out.set_block(std::move(block.name.id));
    out.set_length(block.entry.length);
  }
  co_return reply;
}

awaitable<Result<wire::BlockSums>> Replicator::ask_sums(Replica of, wire::BlockSumsRequest request) {
  Request out;
  *request.mutable_to() = to_wire(of);
  *out.header.mutable_block_sums() = std::move(request);
  CO_TRY(auto reply, co_await call(of, std::move(out), kSumsTimeout));
  co_return std::move(*reply.header.mutable_block_sums());
}

// ---- Fetching what others have ----

awaitable<Result<void>> Replicator::compare_with(ArcNumber arc, std::uint64_t term, Replica self, Replica other) {
  auto alone = co_await one_comparison_.try_emplace(arc, 1).first->second.acquire();
  if (auto silent = silent_.find(other.node); silent != silent_.end() &&
                                              silent->second + kSilenceTime > runtime_.now() &&
                                              hooks_.last_heard(other.node) <= silent->second)
    co_return Error{
        Errc::timed_out,
        fmt::format("blocks are not compared with node {} for now, because a recent request to that node timed out",
                    other.at.text())};
  auto place = co_await comparisons_.acquire();
  auto request = sums_request(arc);
  *request.mutable_asker() = to_wire(self);
  request.set_term(term);
  auto asked = co_await ask_sums(other, request);
  if (asked.code() == Errc::timed_out)
    silent_[other.node] = runtime_.now();
  else
    silent_.erase(other.node);
  CO_TRY(auto theirs, std::move(asked));
  BlockSums ours(blocks_, arc);
  CO_TRY(auto buckets, differing(ours, theirs));
  const AtEnd compared([&] { left_.erase(arc); });
  for (auto bucket : buckets) {
    auto there = theirs.bytes(static_cast<int>(bucket));
    left_[arc] += there - std::min(there, ours.bytes[bucket]);
  }
  for (auto& portion : portions(request, buckets, theirs)) {
    CO_TRY(auto listed, co_await ask_sums(other, portion));
    CO_TRY_VOID(co_await fetch_all(arc, other, std::move(listed)));
  }
  co_return Result<void>();
}

/// Blocks that are being fetched from one member.
struct Replicator::Fetching {
  ArcNumber arc;
  Replica from;
  std::deque<wire::BlockSums::Block> todo = {};
  std::size_t workers = kTransfersAtOnce;
  std::optional<Error> failed = {};
  OneShot<Nothing> done = {};
};

awaitable<Result<void>> Replicator::fetch_all(ArcNumber arc, Replica from, wire::BlockSums listed) {
  auto fetching = std::make_shared<Fetching>(Fetching{arc, from});
  std::vector<std::string> never_told;
  for (auto& block : *listed.mutable_blocks()) {
    CO_TRY(const bool is_here, co_await blocks_.holds(arc, block.block()));
    if (is_here) continue;
    if (dropped(arc, block.block()))
      never_told.push_back(std::move(*block.mutable_block()));
    else
      fetching->todo.push_back(std::move(block));
  }
  // `from` still has blocks that were dropped while it was down. The leader that was to tell it may be down by now, so
  // this member does.
  if (!never_told.empty()) CO_TRY_VOID(co_await tell_dropped(arc, from, never_told));
  if (fetching->todo.empty()) co_return Result<void>();
  for (std::size_t worker = 0; worker < kTransfersAtOnce; ++worker) tasks_.spawn("fetch blocks", fetch_some(fetching));
  co_await fetching->done.wait();
  if (fetching->failed) co_return *fetching->failed;
  co_return Result<void>();
}

awaitable<void> Replicator::fetch_some(std::shared_ptr<Fetching> fetching) {
  auto arc = fetching->arc;
  // After a broken copy the other blocks are still fetched. If the other node is gone, or the disk here is full, they
  // would fail as well.
  while (!fetching->todo.empty() && (!fetching->failed || fetching->failed->code == Errc::corrupt)) {
    auto block = std::move(fetching->todo.front());
    fetching->todo.pop_front();
    {
      auto place = co_await transfers_.acquire();
      Result<void> kept;
      if ((co_await blocks_.holds(arc, block.block())).value_or(false)) {
        // Another member has sent it meanwhile.
      } else if (auto room = check_room_for_copies(); !room) {
        kept = room;
      } else {
        auto part = co_await fetch(arc, block.block(), fetching->from);
        if (part)
          kept = co_await keep(arc, block.block(), std::move(*part));
        else if (part.code() != Errc::no_block)  // Dropped meanwhile.
          kept = part.error();
      }
      if (!kept) fetching->failed = kept.error();
    }
    if (auto left = left_.find(arc); left != left_.end())
      left->second -= std::min<std::uint64_t>(left->second, block.length());
  }
  if (--fetching->workers == 0) fetching->done.set({});
}

// ---- Asked for by the leader ----

struct Replicator::Run {
  std::uint64_t id;
  ArcNumber arc;
  std::uint64_t term;
  ArcView view;
  Replica self;
  std::optional<Replica> leader;
  Time asked{};
  std::set<Key> compared = {};
  bool done = false;
  bool abandoned = false;
  Signal changed = {};

  bool complete() const {
    if (leader && !(*leader == self) && !compared.contains(key(*leader))) return false;
    return majority(view, [this](const Replica& one) { return one == self || compared.contains(key(one)); });
  }
};

awaitable<Result<wire::CompareProgress>> Replicator::compare(wire::CompareBlocks ask) {
  auto arc = ask.arc();
  auto members = members_of(arc);
  if (!members) co_return Error{Errc::not_owner, fmt::format("this node has no replica of arc {}", arc)};
  if (ask.has_to()) CO_TRY_VOID(meant_for(members->self, ask.to()));
  auto view = view_from(ask.view());
  Uuid leader;
  if (!view || !Uuid::parse(ask.leader(), leader))
    co_return Error{Errc::bad_message,
                    "malformed request to compare blocks: the Raft configuration or the leader is missing"};
  if (!view->has(members->self))
    co_return Error{Errc::stale, fmt::format("arc {}: this replica is not in the leader's Raft configuration", arc)};
  auto found = runs_.find(arc);
  auto current = found == runs_.end() ? nullptr : found->second;
  if (!current || current->id != ask.run()) {
    abandon_run(arc);
    const auto* leading = view->find(leader);
    current = std::make_shared<Run>(Run{ask.run(), arc, ask.term(), *view, members->self, {}});
    if (leading) current->leader = *leading;
    current->asked = runtime_.now();
    runs_[arc] = current;
    tasks_.spawn("compare blocks for the leader", run(current));
  }
  current->asked = runtime_.now();
  auto until = runtime_.now() + kCompareReplyTime;
  while (!current->done && !current->abandoned && runtime_.now() < until)
    co_await current->changed.wait_for(runtime_, until - runtime_.now());
  wire::CompareProgress progress;
  progress.set_done(current->done);
  progress.set_bytes_left(bytes_left(arc));
  co_return progress;
}

awaitable<void> Replicator::run(std::shared_ptr<Run> run) {
  auto others = run->view.all_voters();
  std::erase(others, run->self);
  // The leader comes first: it has most blocks, and little is then left to fetch from the others.
  if (auto first = std::ranges::find(others, run->leader); first != others.end()) std::swap(*first, others.front());
  while (!(run->done = run->complete())) {
    if (run->abandoned || run->asked + kRunForgotten < runtime_.now()) {
      if (auto at = runs_.find(run->arc); at != runs_.end() && at->second == run) abandon_run(run->arc);
      co_return;
    }
    for (const auto& other : others) {
      if (run->compared.contains(key(other)) || run->complete() || run->abandoned) continue;
      auto compared = co_await compare_with(run->arc, run->term, run->self, other);
      if (compared)
        run->compared.insert(key(other));
      else
        spdlog::debug("arc {}: cannot compare blocks with {}: {}", run->arc, other.at.text(), compared.error().text());
    }
    if (!run->complete()) co_await runtime_.sleep(runtime_.jitter(kRunRetry));
  }
  run->changed.notify_all();
}

void Replicator::abandon_run(ArcNumber arc) {
  auto at = runs_.find(arc);
  if (at == runs_.end()) return;
  at->second->abandoned = true;
  at->second->changed.notify_all();
  runs_.erase(at);
}

std::uint64_t Replicator::bytes_left(ArcNumber arc) const {
  auto left = left_.find(arc);
  return left == left_.end() ? 0 : left->second;
}

// ---- Handing back the blocks of a removed replica ----

awaitable<Result<bool>> Replicator::hand_back(ArcNumber arc, ArcView members) {
  std::set<Key> full;
  for (const auto& member : members.everybody()) {
    if (auto now = members_of(arc); now && now->view.has(now->self)) co_return false;
    auto pushed = co_await push_to(arc, member);
    if (pushed.code() == Errc::disk_full)
      full.insert(key(member));
    else
      CO_TRY_VOID(std::move(pushed));
  }
  // Members whose disks are full may lack some blocks. If a majority has them all, these are as safe as after a put,
  // and may be deleted here: otherwise a full ring would never get room.
  if (!majority(members, [&](const Replica& member) { return !full.contains(key(member)); }))
    co_return Error{Errc::disk_full,
                    fmt::format("a majority of the replicas of arc {} have no free space for this node's blocks", arc)};
  co_return true;
}

awaitable<Result<void>> Replicator::push_to(ArcNumber arc, Replica member) {
  auto request = sums_request(arc);
  CO_TRY(auto theirs, co_await ask_sums(member, request));
  CO_TRY(auto buckets, differing(BlockSums(blocks_, arc), theirs));
  for (auto& portion : portions(request, buckets, theirs)) {
    CO_TRY(auto listed, co_await ask_sums(member, portion));
    CO_TRY(const auto held, co_await held_in(arc, buckets_of(portion)));
    std::set<std::string> there;
    for (const auto& block : listed.blocks()) there.insert(block.block());
    for (const auto& block : held)
      if (!there.contains(block.name.id)) CO_TRY_VOID(co_await push(arc, block.name.id, block.entry.length, member));
  }
  co_return Result<void>();
}

awaitable<Result<void>> Replicator::push(ArcNumber arc, std::string block, std::uint32_t length, Replica to) {
  auto place = co_await transfers_.acquire();
  auto part = co_await blocks_.get(arc, block, 0, length);
  if (part.code() == Errc::no_block) co_return Result<void>();  // Dropped meanwhile.
  if (part.code() == Errc::corrupt) {
    spdlog::error("cannot hand block {} of arc {} over to the other replicas: {}", hex(block), arc,
                  part.error().text());
    co_return Result<void>();  // A broken copy is of no use to the member.
  }
  if (!part) co_return part.error();
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_table(arc);
  put.set_block(std::move(block));
  put.set_crc(part->block_crc);
  put.set_passed_on(true);
  put.set_copy(true);
  request.payload = std::move(part->bytes);
  auto put_there = co_await call(to, std::move(request), kPushTimeout);
  if (!put_there && put_there.code() != Errc::stale) co_return put_there.error();  // stale: it was dropped there.
  co_return Result<void>();
}

}  // namespace chordfs
