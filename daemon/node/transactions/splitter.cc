#include "daemon/node/transactions/splitter.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/node/shared/propose.h"
#include "daemon/node/transactions/partition_repair.h"
#include "proto/base/at_end.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs {

namespace {
constexpr Duration kRetry = 1s, kRefusedFor = 60s;
constexpr std::size_t kNotesAtOnce = 100;

/// The hash from which on names go to another arc: the upper half of them, or fewer if that were too many for one
/// message. Hashes are spread evenly, so half of the range has about half of the names.
std::uint64_t cut(const wire::Answer::Place& place, std::uint64_t entries_max) {
  const auto range = place.end() - place.from();
  const auto part = std::min(0.5, static_cast<double>(entries_max) / static_cast<double>(place.entries()));
  const auto upper = static_cast<std::uint64_t>(static_cast<double>(range) * part);
  return place.end() - std::min(upper, range - 1);
}

wire::Transaction plan(const ArcMap& arcs, const wire::Answer::Place& place, std::uint64_t at) {
  const auto dir = place.dir();
  const auto home = arc_of_partition(arcs, dir, 0);
  wire::Transaction transaction;
  auto& split = *step_in(transaction, arc_of_partition(arcs, dir, place.from())).mutable_split_partition();
  split.set_dir(dir);
  split.set_from(place.from());
  split.set_end(place.end());
  split.set_at(at);
  auto& take = *step_in(transaction, arc_of_partition(arcs, dir, at)).mutable_take_partition();
  take.set_dir(dir);
  take.set_from(at);
  take.set_end(place.end());
  for (auto from : {place.from(), at}) {
    auto& note = *step_in(transaction, home).mutable_note_partition();
    note.set_dir(dir);
    note.set_from(from);
  }
  return transaction;
}

}  // namespace

Splitter::Splitter(Runtime& runtime, Arcs& arcs, RingClient& client, std::uint64_t entries_max, Change change)
    : runtime_(runtime),
      arcs_(arcs),
      client_(client),
      entries_max_(entries_max),
      change_(std::move(change)),
      tasks_(runtime) {}

awaitable<void> Splitter::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void Splitter::look_at(ArcNumber arc, bool owned, wire::Answer& answer) {
  const auto entries_max = owned ? kOwnedTimes * entries_max_ : entries_max_;
  for (auto& place : *answer.mutable_places()) {
    if (client_.arc_of_ino(place.dir()) != arc) untold_[arc].insert(place.dir());
    const Key key{arc, place.dir(), place.from()};
    auto wait = not_before_.find(key);
    const bool may = wait == not_before_.end() || wait->second <= runtime_.now();
    if (place.entries() > entries_max && client_.arcs().count() > 1 && may && splitting_.insert(key).second)
      tasks_.spawn("split a directory", split(arc, std::move(place)));
  }
  answer.clear_places();
}

// ---- Splitting ----

awaitable<void> Splitter::split(ArcNumber arc, wire::Answer::Place place) {
  const Key key{arc, place.dir(), place.from()};
  const AtEnd ended([&] { splitting_.erase(key); });
  auto done = co_await split_once(arc, place);
  std::erase_if(not_before_, [this](const auto& one) { return one.second <= runtime_.now(); });
  if (done) co_return;
  const bool refused = done.code() == Errc::not_permitted;
  not_before_[key] = runtime_.now() + (refused ? kRefusedFor : runtime_.jitter(kRetry));
  spdlog::debug("arc {}: cannot split directory {:x} at hash {:x}: {}", arc, place.dir(), place.from(),
                done.error().text());
}

awaitable<Result<void>> Splitter::split_once(ArcNumber arc, wire::Answer::Place place) {
  if (!place.partitioned()) {
    wire::Transaction partition;
    step_in(partition, arc).mutable_partition_directory()->set_dir(place.dir());
    auto partitioned = accepted(co_await change_(std::move(partition)));
    if (!partitioned && partitioned.code() != Errc::exists) co_return partitioned.error();
  }
  const auto at = cut(place, entries_max_ / 2 + 1);
  auto transaction = plan(client_.arcs(), place, at);
  if (transaction.parts(0).arc() != arc)
    co_return Error{Errc::invalid, "the directory was split, and these entries are in another arc"};
  CO_TRY_VOID(co_await check_split(client_, transaction.parts(0).steps(0).split_partition()));
  CO_TRY_VOID(accepted(co_await change_(std::move(transaction))));
  co_return Result<void>();
}

// ---- Repairing ----

awaitable<void> Splitter::repair(std::uint64_t dir, std::uint64_t hash, Duration within) {
  if (!tasks_.stopping() && repairing_.insert(dir).second)
    tasks_.spawn("repair a split directory", close_gap(dir, hash));
  for (const auto until = runtime_.now() + within; repairing_.contains(dir) && runtime_.now() < until;)
    co_await repaired_.wait_for(runtime_, until - runtime_.now());
}

awaitable<void> Splitter::close_gap(std::uint64_t dir, std::uint64_t hash) {
  const AtEnd end([&] {
    repairing_.erase(dir);
    repaired_.notify_all();
  });
  for (;;) {
    auto planned = co_await plan_partition_repair(client_, dir, hash);
    if (!planned || !*planned) co_return;
    const bool is_lost = (*planned)->parts().rbegin()->steps().rbegin()->has_take_partition();
    if (!accepted(co_await change_(**std::move(planned)))) co_return;
    if (is_lost)
      spdlog::warn(
          "directory {:x}: chordfs recover has lost some of its names. Run chordfs verify to learn which files have no "
          "name now",
          dir);
  }
}

// ---- Telling ----

void Splitter::tick() {
  for (auto& [arc, dirs] : std::exchange(untold_, {})) {
    if (!arcs_.leads(arc)) continue;
    for (auto dir : dirs)
      if (telling_.emplace(arc, dir).second)
        tasks_.spawn("tell a directory of a partition", tell_of(arc, dir));
      else
        untold_[arc].insert(dir);
  }
}

awaitable<void> Splitter::tell_of(ArcNumber arc, std::uint64_t dir) {
  const AtEnd ended([&] { telling_.erase({arc, dir}); });
  if (co_await flush_times(arc, dir)) co_return;
  if (arcs_.leads(arc)) untold_[arc].insert(dir);
}

awaitable<Result<void>> Splitter::flush_times(ArcNumber arc, std::uint64_t dir) {
  wire::Query query;
  query.mutable_find_partitions()->set_dir(dir);
  CO_TRY(auto found, co_await ask(arcs_, arc, std::move(query)));
  std::map<std::uint64_t, wire::Operation> operations;
  for (auto& note : *found.mutable_notes()) {
    auto& part = *operations[note.dir()].mutable_execute();
    part.set_arc(client_.arc_of_ino(note.dir()));
    if (part.steps_size() < static_cast<int>(kNotesAtOnce))
      *part.add_steps()->mutable_note_partition() = std::move(note);
  }
  Result<void> all;
  for (auto& [told, operation] : operations)
    if (auto done = co_await tell_home(told, std::move(operation)); !done) all = std::move(done);
  co_return all;
}

awaitable<Result<void>> Splitter::tell_home(std::uint64_t dir, wire::Operation operation) {
  auto told = accepted(co_await client_.operate(client_.arc_of_ino(dir), std::move(operation)));
  const bool gone = removed_meanwhile(told.code());
  co_return told || gone ? Result<void>() : told.error();
}

}  // namespace chordfs
