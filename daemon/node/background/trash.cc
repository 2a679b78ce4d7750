#include "daemon/node/background/trash.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <limits>
#include <utility>

namespace chordfs {

namespace {
constexpr Duration kTrashEvery = 250ms;
/// Writers pause, and the space should be there when they go on.
constexpr Duration kWriterExpectedFor = 1min;
/// Between two shortages while a disk is nearly full: it takes about so long until what was given up is free. Once it
/// is full, writers wait, and each round counts.
constexpr Duration kShortageEvery = 1s;
/// When the time to keep has been halved to less than this, everything goes, whatever time it bears.
constexpr Duration kKeptAtLeast = 1s;
/// For so long after inodes have left the trash, their blocks may still take room.
constexpr Duration kFreedWithin = 3s;
constexpr Duration kLogGivingWayEvery = 1h;
constexpr int kExpiriesAtOnce = 20;
}  // namespace

Trash::Trash(Runtime& runtime, Arcs& arcs, const SettingsWatch& settings, RingClock& clock, Options options,
             Propose propose)
    : runtime_(runtime),
      arcs_(arcs),
      settings_(settings),
      clock_(clock),
      options_(std::move(options)),
      propose_(std::move(propose)),
      tasks_(runtime) {}

awaitable<void> Trash::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

// ---- For how long ----

Duration Trash::keep() const {
  const auto& settings = settings_.known();
  return settings.has_keep_deleted_seconds() ? std::chrono::seconds(settings.keep_deleted_seconds()) : options_.keep;
}

std::int64_t Trash::keep_after() const {
  const auto now = clock_.now();
  const bool gave_up_all =
      runtime_.now() < short_at_ + 2 * kShortageEvery && now - given_up_to_ < (2 * kKeptAtLeast).count();
  // Then also those go that were removed while a clock was far ahead.
  if (gave_up_all || (settings_.is_confirmed() && keep() == Duration::zero()))
    return std::numeric_limits<std::int64_t>::max();
  return std::max(std::min(given_up_to_, now), settings_.is_confirmed() ? clock_.at_least_ago(keep()) : 0);
}

void Trash::look_at_own_disk() {
  if (!std::exchange(has_refused_, false)) {
    if (runtime_.now() >= writer_at_ + kWriterExpectedFor || !options_.is_ring_nearly_full()) return;
    if (arcs_.disk_space().room == Room::blocks && runtime_.now() < short_at_ + kShortageEvery) return;
  }
  options_.tell(++shortages_);
  give_way();
}

void Trash::heard(std::uint64_t shortages) {
  if (shortages <= shortages_) return;
  // The first count that a node hears after its start may be of shortages long ago.
  const bool is_news = std::exchange(shortages_, shortages) != 0;
  options_.tell(shortages_);
  if (is_news && runtime_.now() >= short_at_ + kTrashEvery / 2) give_way();
}

void Trash::give_way() {
  short_at_ = runtime_.now();
  const auto now = clock_.now();
  given_up_to_ = now - std::clamp<std::int64_t>(now - given_up_to_, 0, keep().count()) / 2;
}

// ---- What is there ----

void Trash::filled(ArcNumber arc) {
  // What comes now is younger than what is known to be there.
  if (!filled_.contains(arc) || looking_ == arc) look_at(arc);
}

std::uint64_t Trash::bytes() const {
  std::uint64_t sum = 0;
  for (const auto& [arc, usage] : filled_)
    if (arcs_.leads(arc)) sum += usage.bytes();
  return sum;
}

void Trash::add_status(wire::Status& status) const {
  bool any = runtime_.now() < freed_at_ + kFreedWithin;
  for (const auto& [arc, usage] : filled_) any = any || (usage.inodes() > 0 && arcs_.leads(arc));
  status.set_trash_bytes(bytes());
  status.set_trash_gives_way(any);
}

awaitable<bool> Trash::look(ArcNumber arc) {
  wire::Query query;
  query.mutable_arc_usage();
  unknown_.erase(arc);
  looking_ = arc;
  const auto usage = co_await ask(arcs_, arc, std::move(query));
  looking_.reset();
  if (!usage && arcs_.leads(arc)) look_at(arc);
  if (usage && usage->trash().has_oldest())
    filled_[arc] = usage->trash();
  else if (usage)
    filled_.erase(arc);
  co_return static_cast<bool>(usage) && filled_.contains(arc);
}

awaitable<void> Trash::expire(ArcNumber arc) {
  for (int portion = 0; portion < kExpiriesAtOnce; ++portion) {
    const auto before = keep_after(), now = clock_.now();
    // Names stay up to a hundredth of their time longer, so that many go in one log entry.
    const auto grace = portion == 0 && before < now ? std::min(now - before, keep().count()) / 100 : 0;
    const auto had = filled_.at(arc);
    if (had.oldest() >= before - grace) co_return;
    if (std::min(had.oldest(), now) > now - keep().count() && runtime_.now() >= logged_at_ + kLogGivingWayEvery) {
      logged_at_ = runtime_.now();
      spdlog::warn("the ring is nearly full: files are purged from the trash early, the oldest first");
    }
    wire::Operation operation;
    operation.mutable_expire()->set_before(before);
    std::ignore = co_await propose_(arc, std::move(operation));
    if (had.inodes() > 0) expect_room();
    if (!co_await look(arc) || filled_.at(arc).oldest() == had.oldest()) co_return;
  }
}

awaitable<void> Trash::rounds() {
  for (;;) {
    co_await runtime_.sleep(kTrashEvery);
    look_at_own_disk();
    for (const auto arc : std::set(unknown_)) co_await look(arc);
    std::erase_if(filled_, [this](const auto& one) { return !arcs_.leads(one.first); });
    for (const auto& [arc, usage] : std::map(filled_)) co_await expire(arc);
  }
}

}  // namespace chordfs
