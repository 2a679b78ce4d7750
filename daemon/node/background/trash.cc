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

/// Only one of the lists in which a file stands counts its inode.
bool has_inodes(const wire::TrashUsage& list) {
  return list.inodes() > 0 || list.bytes() > 0;
}

std::uint64_t reclaimable_bytes(const wire::TrashUsage& usage) {
  return usage.bytes() - usage.held_bytes();
}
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

std::int64_t Trash::keep_after(ClassNumber number) const {
  const auto& state = classes_.at(number);
  const auto now = clock_.now();
  const bool gave_up_all =
      runtime_.now() < state.short_at + 2 * kShortageEvery && now - state.given_up_to < (2 * kKeptAtLeast).count();
  // Then also those go that were removed while a clock was far ahead.
  if (gave_up_all || (settings_.is_confirmed() && keep() == Duration::zero()))
    return std::numeric_limits<std::int64_t>::max();
  return std::max(std::min(state.given_up_to, now), settings_.is_confirmed() ? clock_.at_least_ago(keep()) : 0);
}

std::int64_t Trash::keep_after() const {
  auto earliest = keep_after(kDefaultClass);
  for (ClassNumber number = 1; number < count_classes(settings_.known().classes()); ++number)
    earliest = std::min(earliest, keep_after(number));
  return earliest;
}

Time Trash::short_at() const {
  return std::ranges::max(classes_, {}, &ClassState::short_at).short_at;
}

void Trash::saw_writer(ClassNumber number, bool was_refused, const std::string& block) {
  auto& state = classes_.at(number);
  // A node's --capacity and its metadata limit every class.
  state.writer_at = classes_.front().writer_at = runtime_.now();
  if (!was_refused) return;
  // A writer first tries other holders, under other identifiers. It repeats a block only while it waits for the trash.
  if (block.empty() || refused_.contains(block) || options_.is_ring_nearly_full(number)) state.has_refused = true;
  refused_.put(block, true);
}

void Trash::look_at_own_disks(ClassNumber number) {
  auto& state = classes_.at(number);
  if (!std::exchange(state.has_refused, false)) {
    if (runtime_.now() >= state.writer_at + kWriterExpectedFor || !options_.is_ring_nearly_full(number)) return;
    if (arcs_.disk_space().room == Room::blocks && runtime_.now() < state.short_at + kShortageEvery) return;
  }
  const auto& classes = settings_.known().classes();
  for (ClassNumber other = 0; other < std::max(count_classes(classes), number + 1); ++other) {
    const bool is_part = class_tag(classes, number).empty() && !class_tag(classes, other).empty();
    if (other != number && !(is_part && options_.is_short_of_space(other))) continue;
    options_.tell(other, ++classes_.at(other).shortages);
    give_way(other);
  }
}

void Trash::heard(const wire::Request& request) {
  heard(kDefaultClass, request.shortages());
  for (int i = 0; i < std::min<int>(request.class_shortages_size(), kClassesMax - 1); ++i)
    heard(static_cast<ClassNumber>(i + 1), request.class_shortages(i));
}

void Trash::heard(ClassNumber number, std::uint64_t shortages) {
  auto& state = classes_.at(number);
  if (shortages <= state.shortages) return;
  // The first count that a node hears after its start may be of shortages long ago.
  const bool is_news = std::exchange(state.shortages, shortages) != 0;
  options_.tell(number, shortages);
  if (is_news) give_way(number);
}

void Trash::give_way(ClassNumber to) {
  const auto now = clock_.now();
  for (ClassNumber number = 0; number < kClassesMax; ++number) {
    auto& state = classes_.at(number);
    const auto& classes = settings_.known().classes();
    if (class_tag(classes, to) != class_tag(classes, number) || runtime_.now() < state.short_at + kTrashEvery / 2)
      continue;
    state.short_at = runtime_.now();
    state.given_up_to = now - std::clamp<std::int64_t>(now - state.given_up_to, 0, keep().count()) / 2;
  }
}

// ---- What is there ----

void Trash::filled(ArcNumber arc) {
  // What comes now is younger than what is known to be there.
  if (usage_of(arc, kDefaultClass) == nullptr || looking_ == arc) look_at(arc);
}

const wire::TrashUsage* Trash::usage_of(ArcNumber arc, ClassNumber list) const {
  const auto filled = filled_.find(arc);
  if (filled == filled_.end()) return nullptr;
  const auto& parts = filled->second.classes();
  const auto found = std::ranges::find(parts, list, &wire::TrashUsage::storage_class);
  return found == parts.end() ? nullptr : &*found;
}

std::uint64_t Trash::bytes(ClassNumber number) const {
  std::uint64_t sum = 0;
  for (const auto& [arc, all] : filled_)
    for (const auto& part : all.classes())
      sum += class_of(part) == number && arcs_.leads(arc) ? reclaimable_bytes(part) : 0;
  return sum;
}

void Trash::add_status(wire::Status& status) const {
  ClassSet filled, gives_way;
  for (const auto& [arc, usage] : filled_) {
    if (!arcs_.leads(arc)) continue;
    status.set_trash_bytes(status.trash_bytes() + reclaimable_bytes(usage));
    status.set_trash_held_bytes(status.trash_held_bytes() + usage.held_bytes());
    for (const auto& part : usage.classes())
      if (has_inodes(part)) filled.set(class_of(part));
  }
  if (runtime_.now() < freed_at_ + kFreedWithin) filled.set();
  const auto& classes = settings_.known().classes();
  for (ClassNumber to = 0; to < count_classes(classes); ++to)
    for (ClassNumber number = 0; number < kClassesMax; ++number)
      if (filled[number] && covers_disks(classes, to, number)) gives_way.set(to);
  status.set_trash_gives_way(gives_way[kDefaultClass]);
  status.set_trash_gives_way_to(static_cast<std::uint32_t>(gives_way.to_ulong()));
}

awaitable<bool> Trash::look(ArcNumber arc) {
  wire::Query query;
  query.mutable_arc_usage();
  unknown_.erase(arc);
  looking_ = arc;
  const auto usage = co_await ask(arcs_, arc, std::move(query));
  looking_.reset();
  if (!usage && arcs_.leads(arc)) look_at(arc);
  if (usage && usage->trash().held_bytes() > (filled_.contains(arc) ? filled_.at(arc).held_bytes() : 0))
    held_at_ = runtime_.now();
  if (usage && usage->trash().has_oldest())
    filled_[arc] = usage->trash();
  else if (usage)
    filled_.erase(arc);
  co_return static_cast<bool>(usage) && filled_.contains(arc);
}

awaitable<void> Trash::expire(ArcNumber arc, ClassNumber list) {
  for (int portion = 0; portion < kExpiriesAtOnce && usage_of(arc, list) != nullptr; ++portion) {
    const auto had = *usage_of(arc, list);
    const auto number = class_of(had);
    // The first list has the names of the files of all classes.
    const auto before = list == kDefaultClass && had.bytes() == 0 ? keep_after() : keep_after(number),
               now = clock_.now();
    // Names stay up to a hundredth of their time longer, so that many go in one log entry.
    const auto grace = portion == 0 && before < now ? std::min(now - before, keep().count()) / 100 : 0;
    if (had.oldest() >= before - grace) co_return;
    if (std::min(had.oldest(), now) > now - keep().count() && runtime_.now() >= logged_at_ + kLogGivingWayEvery) {
      logged_at_ = runtime_.now();
      spdlog::warn("{} is nearly full: files are purged from the trash early, the oldest first",
                   number == kDefaultClass ? "the ring" : "class " + class_name(settings_.known().classes(), number));
    }
    wire::Operation operation;
    operation.mutable_expire()->set_before(before);
    operation.mutable_expire()->set_storage_class(list);
    std::ignore = co_await propose_(arc, std::move(operation));
    if (has_inodes(had)) expect_room();
    if (!co_await look(arc)) co_return;
    if (const auto* left = usage_of(arc, list); left != nullptr && left->oldest() == had.oldest()) co_return;
  }
}

awaitable<void> Trash::rounds() {
  for (;;) {
    co_await runtime_.sleep(kTrashEvery);
    for (ClassNumber number = 0; number < kClassesMax; ++number) look_at_own_disks(number);
    for (const auto arc : std::set(unknown_)) co_await look(arc);
    std::erase_if(filled_, [this](const auto& one) { return !arcs_.leads(one.first); });
    for (const auto& [arc, usage] : std::map(filled_))
      for (const auto& part : usage.classes()) co_await expire(arc, part.storage_class());
  }
}

}  // namespace chordfs
