#include "proto/tree/admin/ring_settings.h"

#include <algorithm>

#include "proto/base/check.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"
#include "proto/wire/features.h"
#include "proto/wire/settings.h"
#include "proto/wire/storage_class.h"

namespace chordfs::tree {

wire::RingSettings get_settings(const Records& records, const wire::GetSettings& query) {
  wire::RingSettings settings;
  if (const auto value = records.get(ring_settings_key()))
    CHECK(settings.ParseFromString(*value), "the ring's settings of {} bytes", value->size());
  if (query.snapshots_of() == 0) return settings;
  wire::RingSettings some;
  for (auto& snapshot : *settings.mutable_snapshots())
    if (snapshot.dir() == query.snapshots_of() && (query.name().empty() || snapshot.name() == query.name()))
      *some.add_snapshots() = std::move(snapshot);
  return some;
}

wire::Answer put_ring_settings(State& state, const wire::PutSettings& operation) {
  if (state.own_arc().number != 0) return refusal(Errc::invalid, "the ring's settings must be stored in arc 0");
  const auto before = get_settings(state.records(), {});
  if (operation.settings().number() != before.number() ||
      (supports(state.level(), feature::kSnapshotCatalog) && lists_snapshots(operation.settings()) &&
       !lists_snapshots(before)))
    return refusal(Errc::stale, "the ring's settings were changed concurrently");
  if (const auto good = check_settings(operation.settings()); !good) return refusal(good.code(), good.error().context);
  if (supports(state.level(), feature::kStorageClasses)) {
    if (const auto good = check_classes(operation.settings().classes()); !good)
      return refusal(good.code(), good.error().context);
    if (operation.settings().classes_size() < before.classes_size())
      return refusal(Errc::invalid, "a storage class cannot be deleted");
  }
  wire::Answer answer;
  auto& settings = *answer.mutable_settings() = operation.settings();
  // After `chordfs recover` nodes may know a number that this arc has lost. One from the clock is above that, too.
  settings.set_number(std::max(before.number() + 1, static_cast<std::uint64_t>(state.next_moment())));
  state.records().put(ring_settings_key(), serialize(settings));
  return answer;
}

}  // namespace chordfs::tree
