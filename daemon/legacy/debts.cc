// What the leader owes to members that missed something. One that missed a put is asked to compare its blocks with the
// others; one that missed a drop is told of it.

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/legacy/replicator.h"
#include "proto/base/at_end.h"

namespace chordfs {

namespace {
constexpr Duration kDropTimeout = 1s;
constexpr Duration kCompareTimeout = 2s;
constexpr Duration kComparePause = 20ms;
constexpr Duration kBusyPause = 100ms;
constexpr std::size_t kDropsAtOnce = 4096;
}  // namespace

void Replicator::start_settling(ArcNumber arc, const Replica& member) {
  auto& debt = owe(arc, member);
  if (std::exchange(debt.running, true)) return;
  tasks_.spawn("settle what a member missed", settle(arc, member));
}

awaitable<void> Replicator::settle(ArcNumber arc, Replica member) {
  auto pause = kRetryFirst;
  for (;;) {
    auto members = members_of(arc);
    auto& debt = owe(arc, member);
    if (!members || !members->leads || !members->view.has(member)) {
      debts_.erase({arc, key(member)});
      co_return;
    }
    auto votes = members->view.votes(member);
    if (!debt.any(votes)) {
      debt.running = false;
      co_return;
    }
    // Attempts at a member that is down would only lengthen the pause, and so delay the repair when it is back.
    if (!members->live.contains(member.node)) {
      pause = kRetryFirst;
      co_await runtime_.sleep(runtime_.jitter(pause));
      continue;
    }
    auto paid = co_await pay(arc, member, votes);
    if (paid) {
      pause = kRetryFirst;
      continue;
    }
    spdlog::debug("arc {}: cannot send {} the blocks that it missed yet: {}", arc, member.at.text(),
                  paid.error().text());
    co_await runtime_.sleep(runtime_.jitter(pause));
    pause = std::min(2 * pause, kRetryLast);
  }
}

awaitable<Result<void>> Replicator::pay(ArcNumber arc, Replica member, bool votes) {
  if (const auto& owed = owe(arc, member).drops; !owed.empty()) {
    std::vector<std::string> drops;
    for (const auto& block : owed) {
      if (drops.size() == kDropsAtOnce) break;
      drops.push_back(block);
    }
    CO_TRY_VOID(co_await tell_dropped(arc, member, drops));
    for (const auto& block : drops) owe(arc, member).drops.erase(block);
  }
  if (votes && owe(arc, member).missed > owe(arc, member).settled) {
    auto missed = owe(arc, member).missed;
    CO_TRY_VOID(co_await let_compare(arc, member));
    owe(arc, member).settled = missed;
  }
  co_return Result<void>();
}

awaitable<Result<void>> Replicator::tell_dropped(ArcNumber arc, Replica member, std::vector<std::string> blocks) {
  Request request;
  auto& drop = *request.header.mutable_drop_block();
  drop.set_table(arc);
  drop.set_passed_on(true);
  for (auto& block : blocks) drop.add_blocks(std::move(block));
  CO_TRY_VOID(co_await call(member, std::move(request), kDropTimeout));
  co_return Result<void>();
}

awaitable<Result<void>> Replicator::let_compare(ArcNumber arc, Replica member) {
  while (owe(arc, member).comparing) co_await runtime_.sleep(runtime_.jitter(kBusyPause));
  owe(arc, member).comparing = true;
  const AtEnd compared([&] {
    if (auto debt = debts_.find({arc, key(member)}); debt != debts_.end()) debt->second.comparing = false;
  });
  auto first = members_of(arc);
  if (!first) co_return Error{Errc::stale, fmt::format("arc {}: this node no longer has a replica", arc)};
  auto run = runtime_.random();
  for (bool done = false;;) {
    auto members = members_of(arc);
    // Checked also after the comparison has ended: the member may have missed puts of another leader in the meantime.
    if (!members || !members->leads || !members->view.has(member) || members->term != first->term ||
        members->view_index != first->view_index)
      co_return Error{Errc::stale, fmt::format("arc {}: its leader or Raft configuration has changed", arc)};
    if (done) co_return Result<void>();
    wire::CompareBlocks ask;
    ask.set_arc(arc);
    *ask.mutable_view() = to_wire(members->view);
    ask.set_view_index(members->view_index);
    ask.set_run(run);
    ask.set_leader(members->self.node.bytes());
    ask.set_term(members->term);
    *ask.mutable_to() = to_wire(member);
    CO_TRY(auto progress, co_await ask_to_compare(std::move(ask), member, members->self));
    owe(arc, member).bytes_left = progress.bytes_left();
    done = progress.done();
    if (!done) co_await runtime_.sleep(kComparePause);
  }
}

awaitable<Result<wire::CompareProgress>> Replicator::ask_to_compare(wire::CompareBlocks ask, Replica member,
                                                                    Replica self) {
  if (member == self) co_return co_await compare(std::move(ask));
  Request request;
  *request.header.mutable_compare_blocks() = std::move(ask);
  CO_TRY(auto reply, co_await call(member, std::move(request), kCompareTimeout));
  co_return std::move(*reply.header.mutable_compare_blocks());
}

awaitable<Result<bool>> Replicator::make_complete(ArcNumber arc, Replica member) {
  if (hooks_.custody(arc) == BlockCustody::table) co_return true;
  auto missed = owe(arc, member).missed;
  CO_TRY_VOID(co_await let_compare(arc, member));
  if (owe(arc, member).missed != missed) co_return false;
  owe(arc, member).settled = missed;
  co_return true;
}

bool Replicator::owes_nothing(ArcNumber arc, const Replica& member) const {
  auto found = debts_.find({arc, key(member)});
  return found == debts_.end() || found->second.missed == found->second.settled ||
         hooks_.custody(arc) == BlockCustody::table;
}

void Replicator::resume_settling(ArcNumber arc, const Members& members) {
  for (const auto& member : members.view.all_voters()) {
    auto found = debts_.find({arc, key(member)});
    if (found != debts_.end() && found->second.any(true)) start_settling(arc, member);
  }
}

std::uint64_t Replicator::bytes_left_at(ArcNumber arc, const Replica& member) const {
  auto found = debts_.find({arc, key(member)});
  return found == debts_.end() || hooks_.custody(arc) == BlockCustody::table ? 0 : found->second.bytes_left;
}

}  // namespace chordfs
