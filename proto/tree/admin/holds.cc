#include "proto/tree/admin/holds.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/tree/admin/catalog_records.h"
#include "proto/tree/admin/members.h"
#include "proto/tree/records/state.h"
#include "proto/wire/features.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"

namespace chordfs::tree {

namespace {
bool is_mirror_key(const Records& records, const std::string& key, std::uint64_t dir) {
  wire::FindKey query;
  query.set_key(key);
  const auto found = find_key(records, query);
  return !found.members().empty() && found.members(0).mirror_of() == dir && found.members(0).revoked() == 0;
}

Result<void> add_hold(const Records& records, const wire::ChangeSnapshots& change, std::int64_t now,
                      wire::RingSettings& settings) {
  const auto& snapshot = change.add();
  // Otherwise a mirror key could hold somebody else's snapshot, and then remove it.
  if (CatalogReader(records).find(snapshot.dir(), snapshot.name()))
    return {Errc::exists, "the directory already has a snapshot of this name"};
  const auto of_directory = [&](const wire::Hold& one) { return one.snapshot().dir() == snapshot.dir(); };
  if (settings.holds_size() >= kHoldsMax ||
      std::ranges::count_if(settings.holds(), of_directory) >= kHoldsPerDirectoryMax)
    return {Errc::invalid, fmt::format("mirrors can hold at most {} snapshots of a directory, and {} in a ring: "
                                       "see chordfs mirror status at the primary",
                                       kHoldsPerDirectoryMax, kHoldsMax)};
  auto& hold = *settings.add_holds();
  hold.mutable_snapshot()->set_id(snapshot.id());
  hold.mutable_snapshot()->set_dir(snapshot.dir());
  hold.mutable_snapshot()->set_name(snapshot.name());
  hold.set_owner(owner_of_holds(change.holder().secret()));
  const std::chrono::nanoseconds allowed =
      std::chrono::seconds(std::min<std::uint64_t>(change.holder().late_after_seconds(), kSettingTimeMax.count()));
  for (auto& one : *settings.mutable_holds())
    if (one.owner() == hold.owner()) one.set_late_at(now + allowed.count());
  return {};
}
}  // namespace

Result<void> change_hold(const Records& records, const wire::ChangeSnapshots& change, std::int64_t now,
                         wire::RingSettings& settings) {
  const auto& snapshot = change.has_add() ? change.add() : change.remove();
  const auto& key = change.holder().key();
  if (!key.empty() && !is_mirror_key(records, key, snapshot.dir()))
    return {Errc::not_permitted, "this needs a key from \"chordfs invite mirror\" for this directory"};
  const auto* hold = find_hold(settings, snapshot.id());
  if (hold == nullptr) return change.has_add() ? add_hold(records, change, now, settings) : Result<void>();
  const auto& holder = change.holder();
  const bool is_foreign_failback = hold->owner() == 0 && holder.former_owner() != hold->former_owner() &&
                                   supports(level_of(records), feature::kMirrorKeys);
  // Workers of version 0.4 send a secret and no proof. Their rounds go on, and the hold stays.
  if (!key.empty() && is_foreign_failback && holder.former_owner() == 0 && !holder.secret().empty()) return {};
  const bool is_own =
      key.empty() || (hold->owner() == 0 ? !is_foreign_failback : hold->owner() == owner_of_holds(holder.secret()));
  if (!is_own || hold->snapshot().dir() != snapshot.dir() || hold->snapshot().name() != snapshot.name())
    return {Errc::not_permitted, "the snapshot is held by another mirror"};
  if (change.has_remove())
    erase_where(*settings.mutable_holds(), [&](const auto& one) { return one.snapshot().id() == snapshot.id(); });
  return {};
}

}  // namespace chordfs::tree
