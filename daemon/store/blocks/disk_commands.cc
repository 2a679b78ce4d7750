// This part of Disks adds, adopts, tags, drains and forgets disks.
#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/store/blocks/disks.h"
#include "proto/base/text/printable.h"

namespace chordfs {

static Error no_such_disk(const std::string& path) {
  return {Errc::not_found, path + " is not a disk of this node: see chordfs disk ls"};
}

Result<BlockDisk*> Disks::further_disk(const std::string& path) const {
  auto* disk = with_path(path);
  if (disk == nullptr) return no_such_disk(path);
  if (disk->number() == 0)
    return {
        Errc::not_permitted,
        path + " holds the node's metadata: to replace it, stop the node, and start it with an empty directory there"};
  if (disk->is_readable() && disk->record().adoption() == wire::DiskRecord::INDEXING)
    return {Errc::busy, path + " is being adopted, and not all of its blocks are known yet: try again later"};
  return disk;
}

Result<void> Disks::check_filesystem(const std::string& path, const VolumeProbe& found, const BlockDisk* known) const {
  for (const auto& [number, other] : disks_)
    if (other.get() != known && other->is_readable() && other->filesystem() == found.filesystem)
      return {Errc::invalid, fmt::format("{} is on the same filesystem as {}: is its disk mounted? Give each disk once",
                                         path, other->record().path())};
  return {};
}

Result<void> Disks::check_new(const std::string& path, const VolumeProbe& found) const {
  if (found.marker)
    return {Errc::not_permitted,
            path + " is a disk of another node. If that node is lost, take the disk over with chordfs disk adopt"};
  TRY_VOID(check_filesystem(path, found, nullptr));
  if (!found.is_empty) return {Errc::not_permitted, path + " is not empty: name an empty directory on that disk"};
  if (all().size() >= kDisksMax) return {Errc::invalid, fmt::format("a node can have at most {} disks", kDisksMax)};
  return {};
}

awaitable<Result<VolumeProbe>> Disks::probe(std::string path) {
  if (!path.starts_with('/') || path.contains('\0'))
    co_return Error{Errc::invalid, "the path of a disk must be absolute"};
  auto found = co_await candidate(path).probe();
  if (!candidate(path).is_busy()) candidates_.erase(path);
  co_return found;
}

/// The disk counts as forgotten until activate().
BlockDisk& Disks::add_record(wire::DiskRecord record) {
  record.set_number(disks_.rbegin()->first + 1U);
  record.set_use(wire::DiskRecord::FORGOTTEN);
  auto& disk = *(disks_[static_cast<DiskNumber>(record.number())] = make(record));
  if (is_started_) tasks_.spawn("watch a disk", watch(disk.number()));
  return disk;
}

awaitable<Result<void>> Disks::activate(BlockDisk& disk, BlockDisk::Opens what) {
  // The record is durable before the marker, so that a crash leaves no disk that seems to be another node's.
  disk.record().set_is_pending(disk.is_forgotten());
  auto opened = co_await save();
  if (opened) opened = co_await disk.open(what, owner_);
  // The next start completes what a start has failed to do, but no command that has reported its failure.
  if (!opened && is_started_) {
    disk.record().set_is_pending(false);
    std::ignore = co_await save();
  }
  CO_TRY_VOID(opened);
  set_active(disk);
  CO_TRY_VOID(co_await save());
  changed_();
  co_return Result<void>();
}

void Disks::set_active(BlockDisk& disk) {
  // This disk takes the place of those that were forgotten.
  for (const auto& [number, other] : disks_)
    if (other->is_forgotten()) other->record().clear_size();
  disk.record().set_use(wire::DiskRecord::ACTIVE);
  disk.record().set_is_pending(false);
  disk.record().set_size(disk.last_space().total);
}

awaitable<Result<void>> Disks::add(std::string path) {
  const auto turn = co_await one_command_.acquire();
  const auto* there = with_path(path);
  if (there != nullptr && there->is_active()) co_return Error{Errc::exists, path + " is a disk of this node already"};

  CO_TRY(const auto found, co_await probe(path));
  auto* disk = with_marker(found.marker);
  if (there != nullptr && there != disk)
    co_return Error{
        Errc::not_permitted,
        fmt::format("the disk that belongs at {} is missing. Mount it, or remove it with chordfs disk forget", path)};
  if (disk != nullptr && disk != there && disk->is_readable())
    co_return Error{Errc::exists,
                    fmt::format("{} is already in use as the disk {} of this node", path, disk->record().path())};
  CO_TRY_VOID(disk != nullptr ? check_filesystem(path, found, disk) : check_new(path, found));
  if (disk == nullptr) {
    disk = &add_record(candidate(path).record());
    // An earlier probe of this path may still hang.
    if (auto probed = std::move(candidates_.extract(path).mapped()); probed->is_busy())
      replaced_.push_back(std::move(probed));
  } else if (disk->record().path() != path) {
    disk = &move_to(*disk, path);
  }
  CO_TRY_VOID(co_await activate(*disk, BlockDisk::Opens::empty));
  spdlog::info("the disk {} was added and now stores blocks", printable(path));
  co_return Result<void>();
}

awaitable<Result<std::optional<Disks::Marked>>> Disks::read_marker(std::string path) {
  const auto turn = co_await one_command_.acquire();
  CO_TRY(const auto found, co_await probe(path));
  if (!found.marker) co_return std::optional<Marked>();
  const auto identity = identity_in_marker(*found.marker);
  if (!identity) co_return Error{Errc::corrupt, "the marker file of " + path + " is damaged"};
  co_return std::optional(Marked{*identity, DiskOwner::parse(found.owner)});
}

awaitable<Result<void>> Disks::adopt(std::string path, Marked marked) {
  const auto turn = co_await one_command_.acquire();
  CO_TRY(const auto found, co_await probe(path));
  if (found.marker != marker_of(marked.identity.bytes()))
    co_return Error{Errc::stale, "another disk has just been mounted at " + path + ": try again"};
  auto* disk = with_marker(found.marker);
  if (disk != nullptr && disk->is_readable())
    co_return Error{Errc::exists, fmt::format("{} is a disk of this node already", disk->record().path())};
  if (const auto* there = with_path(path); there != nullptr && there != disk)
    co_return Error{Errc::not_permitted,
                    fmt::format("another disk of this node belongs at {}: mount this one elsewhere, or remove that one "
                                "with chordfs disk forget",
                                path)};
  CO_TRY_VOID(check_filesystem(path, found, disk));
  if (all().size() >= kDisksMax)
    co_return Error{Errc::invalid, fmt::format("a node can have at most {} disks", kDisksMax)};

  if (disk == nullptr) {
    wire::DiskRecord record;
    record.set_path(path);
    record.set_identity(marked.identity.bytes());
    disk = &add_record(std::move(record));
  } else if (disk->record().path() != path) {
    disk = &move_to(*disk, path);
  }
  disk->record().set_adoption(wire::DiskRecord::INDEXING);
  disk->record().clear_is_claimed();
  if (!marked.owner.node.empty() && marked.owner.node != owner_.node)
    disk->record().set_adopted_from(marked.owner.node.bytes());
  CO_TRY_VOID(co_await activate(*disk, BlockDisk::Opens::foreign));
  spdlog::info("the disk {} was adopted: its blocks are being indexed and checked", printable(path));
  co_return Result<void>();
}

awaitable<Result<void>> Disks::set_adoption(DiskNumber number, wire::DiskRecord::Adoption stage) {
  disks_.at(number)->record().set_adoption(stage);
  changed_();
  return save();
}

bool Disks::is_adopting() const {
  return std::ranges::any_of(disks_, [](const auto& one) {
    return one.second->is_readable() && one.second->record().adoption() != wire::DiskRecord::DONE;
  });
}

awaitable<void> Disks::write_owner() {
  const auto turn = co_await one_command_.acquire();
  for (auto* disk : all())
    if (disk->number() != 0 && !disk->failure()) std::ignore = co_await disk->write_owner(owner_);
}

bool Disks::is_indexing() const {
  return std::ranges::any_of(disks_, [](const auto& one) {
    return one.second->is_readable() && one.second->record().adoption() == wire::DiskRecord::INDEXING;
  });
}

std::string Disks::adopted_from() const {
  std::string node;
  for (const auto* disk : all())
    if (!disk->record().adopted_from().empty()) node = disk->record().adopted_from();
  return node;
}

awaitable<Result<void>> Disks::set_tag(std::string path, std::string tag, Veto veto) {
  CO_TRY_VOID(check_tag(tag));
  const auto turn = co_await one_command_.acquire();
  auto* disk = with_path(path);
  if (disk == nullptr) co_return no_such_disk(path);
  const auto before = disk->record().tag();
  disk->record().mutable_tag()->set_name(tag);
  disk->record().mutable_tag()->set_is_guess(false);
  auto done = veto ? veto() : Result<void>();
  // A failed disk gets its marker when it is back.
  const bool has_marker = disk->number() != 0 && !disk->failure();
  if (done && has_marker) done = co_await disk->write_owner(owner_);
  if (done) done = co_await save();
  if (!done) {
    *disk->record().mutable_tag() = before;
    if (has_marker) std::ignore = co_await disk->write_owner(owner_);
    co_return done;
  }
  spdlog::info("the disk {} has the tag {} now", printable(path), tag);
  co_return done;
}

bool Disks::drains_last_of_tag() const {
  return std::ranges::any_of(classes_, [this](const wire::StorageClass& one) {
    return !one.tag().empty() && !has_disk_for(one.tag()) && std::ranges::any_of(all(), [&](const BlockDisk* disk) {
      return disk->record().use() == wire::DiskRecord::DRAINING && stored_on(*disk, one.tag()) > 0;
    });
  });
}

/// Blocks of a class that has no other disk here move to other nodes.
Result<void> Disks::check_space_to_drain() const {
  std::map<std::string_view, std::uint64_t> needed;
  for (const auto* disk : all()) {
    if (disk->record().use() != wire::DiskRecord::DRAINING) continue;
    for (ClassNumber number = 0; number < kClassesMax; ++number) {
      const auto tag = class_tag(classes_, number);
      const auto bytes = disk->contents().bytes_of_class.at(number);
      if (tag.empty() || has_disk_for(tag)) needed[{}] += bytes;
      if (!tag.empty() && has_disk_for(tag)) needed[tag] += bytes;
    }
  }
  for (const auto& [tag, bytes] : needed) {
    std::uint64_t free = 0;
    for (const auto* disk : all()) free += free_of(*disk, tag);
    if (bytes > free)
      return {
          Errc::disk_full,
          fmt::format("{} MiB would have to move, and the node's other {}{}disks have {} MiB free: add a disk first",
                      bytes >> 20U, tag, tag.empty() ? "" : " ", free >> 20U)};
  }
  return {};
}

awaitable<Result<void>> Disks::drain(std::string path, Veto veto) {
  const auto turn = co_await one_command_.acquire();
  CO_TRY(auto* disk, further_disk(path));
  if (const auto& failure = disk->failure(); failure && !disk->is_readable())
    co_return Error{Errc::io_error,
                    fmt::format("{} has failed ({}): remove it with chordfs disk forget", path, failure->why)};
  const auto before = disk->record();
  disk->record().set_use(wire::DiskRecord::DRAINING);
  disk->record().clear_size();
  auto allowed = check_space_to_drain();
  if (allowed && veto) allowed = veto();
  if (!allowed) {
    disk->record() = before;
    co_return allowed;
  }
  co_return co_await save();
}

awaitable<Result<void>> Disks::forget(std::string path, bool force) {
  const auto turn = co_await one_command_.acquire();
  CO_TRY(auto* disk, further_disk(path));
  if (const auto blocks = disk->stored().blocks + disk->contents().incoming;
      !disk->failure() && (disk->is_active() || blocks > 0))
    co_return Error{
        Errc::not_permitted,
        fmt::format("{} is working and holds {} blocks: empty it with chordfs disk drain first", path, blocks)};
  if (disk->is_read_only() && disk->stored().blocks > 0 && !force)
    co_return Error{Errc::not_permitted,
                    fmt::format("{} is read-only, and its {} blocks can still be read: move them with chordfs disk "
                                "drain first, or use --force",
                                path, disk->stored().blocks)};
  if (const auto damaged = disk->contents().damaged.blocks; damaged > 0 && disk->is_readable() && !force)
    co_return Error{
        Errc::not_permitted,
        fmt::format("{} holds {} damaged blocks that are not repaired yet, and parts of them may be readable "
                    "only there: see chordfs verify, or use --force",
                    path, damaged)};
  disk->record().set_use(wire::DiskRecord::FORGOTTEN);
  disk->close_files();
  CO_TRY_VOID(co_await save());
  spdlog::info("the disk {} is forgotten: the node no longer uses it", printable(path));
  changed_();
  co_return Result<void>();
}

}  // namespace chordfs
