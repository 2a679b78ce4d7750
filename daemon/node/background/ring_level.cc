#include "daemon/node/background/ring_level.h"

#include <spdlog/spdlog.h>

#include "daemon/arc/arc_records.h"
#include "daemon/node/shared/propose.h"
#include "proto/tree/records/state.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {
constexpr Duration kRaiseEvery = 200ms;
/// The command of version 0.2 names no level, and has checked only that all nodes know this one.
constexpr std::uint32_t kLevelUnlessNamed = 6;
}  // namespace

awaitable<Result<void>> RingLevel::adopt(std::uint32_t level) {
  if (!is_known_level(level))
    co_return Error{
        Errc::wrong_version,
        fmt::format("the ring has feature version {}, and this chordfs-node ({}) supports up to {}: install the "
                    "version that the other nodes run",
                    level, CHORDFS_VERSION, kLevelCurrent)};
  const auto turn = co_await adopting_.acquire();
  if (level <= level_) co_return Result<void>();
  CO_TRY_VOID(co_await keep_(level));
  level_ = level;
  transport_.require_version(level);
  co_return Result<void>();
}

void RingLevel::catch_up(Client& client, std::uint64_t roster, OnFailure on_failure) {
  const bool may_be_behind = is_known_level(level_ + 1);
  if (may_be_behind && roster > checked_roster_ && !std::exchange(is_catching_up_, true))
    tasks_.spawn("adopt the ring's level", ask_and_adopt(client, roster, std::move(on_failure)));
}

awaitable<void> RingLevel::ask_and_adopt(Client& client, std::uint64_t roster, OnFailure on_failure) {
  // Only such a ring has a roster.
  auto adopted = co_await adopt(feature::kPlacement.first_level);
  if (!adopted) co_return on_failure(adopted.error());
  if (const auto level = co_await client.level_of(0)) {
    if (*level > level_) adopted = co_await adopt(*level);
    checked_roster_ = roster;
  }
  if (!adopted) on_failure(adopted.error());
  is_catching_up_ = false;
}

void RingLevel::start(Arcs& arcs) {
  arcs_ = &arcs;
  tasks_.spawn("raise the level of arcs", raise());
}

awaitable<void> RingLevel::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<Result<RingLevel::Found>> RingLevel::look(std::uint32_t level) const {
  std::vector<ArcNumber> arcs;
  for (const auto& arc : arcs_->all()) arcs.push_back(arc->number);
  auto found = std::make_shared<Found>();
  CO_TRY_VOID(co_await disk_.read([arcs = std::move(arcs), found, level](const RecordView& view) {
    Overlay overlay(view);
    for (const auto arc : arcs) {
      std::uint32_t reached = 0;
      if (!ArcRecords::guard([&] { reached = tree::level_of(ArcRecords(arc, overlay)); }) || reached < level)
        found->below.push_back(arc);
      else
        ++found->raised;
    }
  }));
  co_return std::move(*found);
}

awaitable<Result<Reply>> RingLevel::upgrade(wire::UpgradeRequest request) {
  if (!arcs_) co_return Error{Errc::busy, "this node is starting"};
  const auto wanted = request.level() != 0 ? request.level() : kLevelUnlessNamed;
  if (request.step() != wire::UpgradeRequest::LOOK) CO_TRY_VOID(co_await adopt(wanted));
  if (request.step() == wire::UpgradeRequest::BEGIN && !std::exchange(begun_, true)) begin_.notify_all();
  CO_TRY(const auto found, co_await look(wanted));
  Reply reply;
  auto& progress = *reply.header.mutable_upgrade();
  progress.set_level(level_);
  progress.set_level_max(kLevelCurrent);
  progress.set_arcs_left(static_cast<std::uint32_t>(found.below.size()));
  for (auto& program : transport_.programs_below(wanted)) progress.add_old_programs(std::move(program));
  co_return reply;
}

awaitable<void> RingLevel::raise() {
  // A node that was restarted half-way goes on: that some arcs are raised means that all nodes are prepared.
  if (auto found = co_await look(level_); found && found->raised > 0) begun_ = true;
  for (;;) {
    while (!begun_) co_await begin_.wait();
    const auto level = level_;
    const auto found = co_await look(level);
    if (found && found->below.empty() && level == level_) {
      begun_ = false;
      continue;
    }
    if (found)
      for (const auto arc : found->below) {
        if (!arcs_->leads(arc)) continue;
        wire::Operation operation;
        operation.mutable_raise_level()->set_level(level);
        if (auto raised = co_await propose(runtime_, *arcs_, arc, std::move(operation)); !raised)
          spdlog::warn("arc {}: its feature version is not raised yet: {}", arc, raised.error().text());
      }
    co_await runtime_.sleep(kRaiseEvery);
  }
}

}  // namespace chordfs
