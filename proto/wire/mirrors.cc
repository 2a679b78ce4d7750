#include "proto/wire/mirrors.h"

#include <algorithm>

#include "proto/wire/posix/names.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {
std::chrono::seconds seconds_between(std::int64_t from, std::int64_t to) {
  return std::chrono::floor<std::chrono::seconds>(std::chrono::nanoseconds(from > 0 && to > from ? to - from : 0));
}
}  // namespace

const wire::Mirror* find_mirror(const wire::RingSettings& settings, std::uint64_t dir) {
  for (const auto& mirror : settings.mirrors())
    if (mirror.dir() == dir) return &mirror;
  return nullptr;
}

const wire::Hold* find_hold(const wire::RingSettings& settings, std::uint64_t snapshot) {
  for (const auto& hold : settings.holds())
    if (hold.snapshot().id() == snapshot) return &hold;
  return nullptr;
}

bool is_held(const wire::RingSettings& settings, const wire::Snapshot& snapshot) {
  const auto* mirror = find_mirror(settings, snapshot.dir());
  return (mirror != nullptr && mirror->base().id() == snapshot.id()) ||
         std::ranges::any_of(settings.holds(), [&](const wire::Hold& hold) {
           const auto& held = hold.snapshot();
           return held.id() == snapshot.id() && held.dir() == snapshot.dir() && held.name() == snapshot.name();
         });
}

std::uint64_t owner_of_holds(std::string_view secret) {
  return name_hash(secret) | 1U;
}

std::chrono::seconds lag_of(const wire::Mirror& mirror, std::int64_t now) {
  return seconds_between(has_commit(mirror) ? mirror.committed().at() : mirror.added(), now);
}

std::chrono::seconds lag_allowed(const wire::Mirror& mirror) {
  // A round may take a whole interval, during which the snapshot before it goes on ageing.
  return 2 * std::chrono::seconds(mirror.every_seconds()) + kSnapshotWithin;
}

std::chrono::seconds late_by(const wire::RingSettings& settings, const wire::Hold& hold, std::int64_t now) {
  // A demoted directory does not change, so its snapshots do not grow.
  const auto* own = find_mirror(settings, hold.snapshot().dir());
  return own != nullptr && own->state() == wire::Mirror::DEMOTED ? std::chrono::seconds()
                                                                 : seconds_between(hold.late_at(), now);
}

wire::MirrorLag worst_lag(const wire::RingSettings& settings, std::int64_t now) {
  const auto larger = [](std::uint64_t seconds, std::chrono::seconds other) {
    return std::max(seconds, static_cast<std::uint64_t>(std::max<std::int64_t>(other.count(), 0)));
  };
  wire::MirrorLag worst;
  for (const auto& mirror : settings.mirrors()) {
    if (mirror.state() != wire::Mirror::SECONDARY) continue;
    worst.set_seconds(larger(worst.seconds(), lag_of(mirror, now)));
    worst.set_late_seconds(larger(worst.late_seconds(), lag_of(mirror, now) - lag_allowed(mirror)));
    worst.set_differences(worst.differences() + mirror.verdict().differences());
  }
  for (const auto& hold : settings.holds())
    worst.set_hold_late_seconds(larger(worst.hold_late_seconds(), late_by(settings, hold, now)));
  return worst;
}

void hide_mirror_secrets(wire::RingSettings& settings) {
  for (auto* list : {settings.mutable_mirrors(), settings.mutable_former_mirrors()})
    for (auto& mirror : *list) {
      mirror.clear_secret();
      mirror.clear_failback_owner();
    }
  for (auto& hold : *settings.mutable_holds()) hold.clear_former_owner();
}

}  // namespace chordfs
