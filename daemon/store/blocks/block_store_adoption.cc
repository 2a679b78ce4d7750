// This part of the BlockStore deals with block files that have no index entry. A crash leaves them behind, and a power
// loss can bring back an erased file while another disk has the block too.
#include <algorithm>

#include "daemon/store/blocks/block_store.h"

namespace chordfs {
namespace {

constexpr Duration kWatchDuplicatesEvery = 5s, kDuplicateBackoffMax = 1h;

}  // namespace

awaitable<Result<std::size_t>> BlockStore::adopt(DiskNumber number, std::vector<std::string> files) {
  const auto names = std::make_shared<std::vector<BlockName>>();
  for (const auto& file : files)
    if (auto name = BlockName::parse(file)) names->push_back(*std::move(name));
  if (names->empty()) co_return std::size_t{0};
  const auto entered = std::make_shared<std::size_t>();
  CO_TRY_VOID(co_await disk_.read([names, number, entered](const RecordView& view) {
    std::erase_if(*names, [&](const BlockName& name) {
      const auto entry = block_index::find(view, name);
      if (entry && entry->disk == number) ++*entered;
      return entry ? entry->disk == number : block_index::quarantine_disk(view, name) == number;
    });
  }));
  if (!names->empty()) CO_TRY_VOID(co_await to_the_end(enter(number, std::move(*names), entered)));
  co_return *entered;
}

/// Garbage collection walks the index, so a file without an entry would stay until the next start.
awaitable<void> BlockStore::adopt_later(DiskNumber number, std::string file) {
  for (auto code = Errc::disk_full; code == Errc::disk_full;) {
    co_await runtime_.sleep(kRetryOnFullDiskEvery);
    if (!disks_.is_readable(number)) co_return;
    code = (co_await adopt(number, std::vector(1, file))).code();
  }
}

bool BlockStore::is_working(DiskNumber number) {
  return disks_.is_readable(number) && !disks_.find(number)->failure();
}

awaitable<Result<BlockStore::IndexedFile>> BlockStore::find_indexed_file(BlockName name) {
  CO_TRY(const auto entry, co_await find(name));
  if (entry) co_return IndexedFile{.disk = entry->disk, .entry = entry};
  const auto file = std::make_shared<IndexedFile>();
  if (quarantined_ > 0)
    CO_TRY_VOID(co_await disk_.read(
        [file, name](const RecordView& view) { file->disk = block_index::quarantine_disk(view, name); }));
  co_return *file;
}

/// The index alone is no proof: it may have lost the record of a move, and the file may have rotted unnoticed.
awaitable<Result<BlockStore::FileState>> BlockStore::examine(DiskNumber number, BlockName name,
                                                             std::optional<BlockEntry> entry) {
  auto* disk = disks_.find(number);
  if (disk == nullptr || disk->is_forgotten()) co_return FileState::missing;
  if (!disk->is_readable()) co_return FileState::unreadable;
  const auto sizes = co_await disk->sizes_of(std::vector(1, name.file()));
  if (is_unreadable(sizes.code())) co_return FileState::unreadable;
  if (!sizes) co_return sizes.error();
  const auto size = sizes->front();
  if (!size) co_return FileState::missing;
  // Reads go by the entry's length, so they do not mind padding at the end of the file.
  const bool covers_entry = entry && entry->length > 0 && *size > entry->length;
  const auto length = covers_entry ? entry->length : block_length_of_file(*size);
  if (!length) co_return FileState::truncated;
  if (entry && (entry->damaged || entry->length != *length)) co_return FileState::unreadable;
  const auto whole = co_await reader_.read(*disk, name, *length, 0, *length);
  if (whole) co_return FileState::sound;
  if (!is_unreadable(whole.code())) co_return whole.error();
  reader_.forget(name);
  // A file without an entry cannot be marked, so its error would count against the disk at every attempt.
  if (!entry) disk->ignore_read_error(name.file());
  co_return FileState::unreadable;
}

/// An unreadable file may recover, so only a sound one replaces it. Two unreadable files both stay.
awaitable<Result<BlockStore::Adoption>> BlockStore::decide_adoption(DiskNumber number, BlockName name,
                                                                    IndexedFile indexed) {
  if (!indexed.disk || *indexed.disk == number) co_return Adoption::enter;
  const auto other_disk = *indexed.disk;
  CO_TRY(const auto other, co_await examine(other_disk, name, indexed.entry));
  if (other == FileState::sound && (is_working(other_disk) || !is_working(number))) co_return Adoption::erase;
  CO_TRY(const auto own, co_await examine(number, name, std::nullopt));
  co_return own == FileState::sound || own > other ? Adoption::enter : Adoption::defer;
}

awaitable<Result<void>> BlockStore::enter(DiskNumber number, std::vector<BlockName> names,
                                          std::shared_ptr<std::size_t> entered) {
  auto& disk = *disks_.find(number);
  std::set<TableId> tables;
  std::vector<BlockName> suspects;
  {
    const auto locked = co_await lock(names);
    std::vector<std::string> files;
    for (const auto& name : names) {
      files.push_back(name.file());
      tables.insert(name.table);
    }
    CO_TRY(const auto sizes, co_await disk.sizes_of(std::move(files)));
    std::vector adoptions(names.size(), Adoption::enter);
    std::vector<std::pair<DiskNumber, BlockName>> duplicates;
    for (std::size_t i = 0; i < names.size() && disks_.all().size() > 1; ++i) {
      if (!sizes[i]) continue;
      CO_TRY(const auto indexed, co_await find_indexed_file(names[i]));
      CO_TRY(adoptions[i], co_await decide_adoption(number, names[i], indexed));
      if (!indexed.disk || adoptions[i] == Adoption::erase) continue;
      const bool replaces = adoptions[i] == Adoption::enter;
      duplicates.emplace_back(replaces ? *indexed.disk : number, names[i]);
      if (replaces || (indexed.entry && !indexed.entry->damaged)) suspects.push_back(names[i]);
    }
    const auto surplus = std::make_shared<std::vector<std::string>>();
    const auto edited = co_await edit(
        [names, sizes, adoptions, number, surplus, entered](IndexEdit& index) {
          for (std::size_t i = 0; i < names.size(); ++i) {
            const auto& size = sizes[i];
            const auto quarantined_on = index.quarantine_disk(names[i]);
            if (!size || quarantined_on == number) continue;
            if (adoptions[i] == Adoption::erase) surplus->push_back(names[i].file());
            if (adoptions[i] != Adoption::enter) continue;
            ++*entered;
            if (const auto entry = index.find(names[i]); entry && entry->disk == number) continue;
            if (quarantined_on) index.end_quarantine(names[i]);
            const auto length = block_length_of_file(*size);
            index.set(names[i], BlockEntry{.length = length.value_or(0), .disk = number, .damaged = !length});
            index.set_unconfirmed(names[i], true);
          }
        },
        Sync::yes);
    // An edit whose sync has failed may have moved the entries.
    for (const auto& [on, name] : duplicates) add_duplicate(on, name);
    CO_TRY_VOID(edited);
    // A disk that is read-only keeps them.
    for (auto& file : *surplus) std::ignore = co_await disk.erase_file(std::move(file));
  }
  // The mark of damage has the block repaired.
  for (const auto& name : suspects) co_await check(name);
  for (const auto table : tables) changed_(table);
  co_return Result<void>();
}

/// A disk that has failed is compared with the index as a whole when it returns.
void BlockStore::add_duplicate(DiskNumber number, const BlockName& name) {
  if (!disks_.is_readable(number)) return;
  duplicates_.try_emplace({block_index::position_of(name), number}, Duplicate{.name = name});
  if (!tasks_.stopping() && !std::exchange(is_adopting_duplicates_, true))
    tasks_.spawn("adopt duplicate block files", adopt_duplicates());
}

/// An attempt may read bad sectors, so the attempts back off until the block is repaired or erased.
awaitable<void> BlockStore::adopt_duplicates() {
  while (!duplicates_.empty()) {
    co_await runtime_.sleep(kWatchDuplicatesEvery);
    auto duplicates = std::exchange(duplicates_, {});
    for (auto& [place, duplicate] : duplicates) {
      const auto number = place.second;
      const auto found = co_await find_indexed_file(duplicate.name);
      const auto indexed = found.value_or(duplicate.indexed);
      // A read-only disk keeps the files of erased blocks, and they must not be entered again.
      if (indexed.entry ? !disks_.is_readable(number) : !is_working(number)) continue;
      if (std::exchange(duplicate.indexed, indexed) != indexed || runtime_.now() >= duplicate.retry_at) {
        const auto adopted = co_await adopt(number, std::vector(1, duplicate.name.file()));
        // A deferred adoption has added the duplicate again.
        if (adopted && !duplicates_.contains(place)) continue;
        duplicate.backoff = std::clamp(2 * duplicate.backoff, kWatchDuplicatesEvery, kDuplicateBackoffMax);
        duplicate.retry_at = runtime_.now() + duplicate.backoff;
      }
      duplicates_.insert_or_assign(place, std::move(duplicate));
    }
  }
  is_adopting_duplicates_ = false;
}

}  // namespace chordfs
