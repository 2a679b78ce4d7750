#include "tools/sim/swarm/audit.h"

#include <fmt/format.h>

#include <algorithm>

namespace chordfs::swarm {

namespace {
/// No file of the swarm is longer.
constexpr std::size_t kAuditedBytesMax = 1'000'000;

awaitable<Result<Ino>> origin_of(Mount& mount, Ino ino) {
  return mount.call([ino](FileSystem& files, CallNumber) -> awaitable<Result<Ino>> {
    co_return files.is_in_snapshot(ino) ? files.origin_of(ino) : ino;
  });
}

/// No lock may outlast its program or its machine.
awaitable<Result<bool>> wait_for_lock(Mount& mount, Handle handle, Ino ino) {
  return mount.call([=](FileSystem& files, CallNumber) {
    return files.lock(handle, whole_file_lock(ino, handle), std::make_shared<Interruption>());
  });
}

awaitable<Result<Bytes>> audit_file(Model& model, Mount& mount, Ino ino, std::optional<Window> taken) {
  CO_TRY(const auto origin, co_await origin_of(mount, ino));
  const auto begun = model.now();
  CO_TRY(const auto opened, co_await mount.call([&](FileSystem& files, CallNumber) { return files.open(ino); }));
  if (!taken && !model.was_recovered() && model.locks().was_asked_by_others(mount.id(), ino))
    CO_TRY_VOID(co_await wait_for_lock(mount, opened.handle, ino));
  const auto bytes = co_await mount.call(
      [&](FileSystem& files, CallNumber) { return files.read(opened.handle, 0, kAuditedBytesMax); });
  std::ignore = co_await mount.release(opened.handle);
  if (!bytes) co_return Error{bytes.code(), fmt::format("file {:x}: {}", origin, bytes.error().context)};
  const auto reader = taken ? Reader{std::nullopt, *taken} : Reader{mount.id(), model.since(begun)};
  if (auto& file = model.file(origin); file.is_log)
    model.check_log(file, bytes->view(), reader);
  else
    model.check_read(file, 0, kAuditedBytesMax, bytes->view(), reader);
  co_return bytes;
}
}  // namespace

awaitable<Result<std::vector<DirectoryEntry>>> list_entries(Mount& mount, Ino dir, std::size_t page_entries,
                                                            bool plus) {
  std::vector<DirectoryEntry> entries;
  for (;;) {
    const auto cookie = entries.empty() ? 0 : entries.back().cookie;
    CO_TRY(auto page, co_await mount.call([&](FileSystem& files, CallNumber) {
      return files.read_directory(dir, cookie, page_entries, plus);
    }));
    if (page.empty()) co_return entries;
    std::ranges::move(page, std::back_inserter(entries));
  }
}

awaitable<Result<void>> audit(Model& model, Mount& mount, Ino dir, std::optional<Window> taken) {
  CO_TRY(const auto origin, co_await origin_of(mount, dir));
  const auto begun = model.now();
  CO_TRY(const auto entries, co_await list_entries(mount, dir, kDirEntriesPerPageMax, false));
  const auto reader = taken ? Reader{std::nullopt, *taken} : Reader{mount.id(), model.since(begun)};
  // A job may add entries meanwhile.
  auto& known = model.directory(origin).entries;
  for (std::size_t i = 0; i < known.size(); ++i) {
    auto& entry = known[i];
    const auto found = std::ranges::find(entries, entry.name, &DirectoryEntry::name);
    const Ino listed = found == entries.end() ? 0 : found->ino;
    CO_TRY(const auto ino, co_await origin_of(mount, listed));
    if (!entry.is_damaged) model.check_entry(entry, ino, reader);
  }
  for (const auto& entry : entries) {
    CO_TRY(const auto ino, co_await origin_of(mount, entry.ino));
    const bool is_directory = entry.type == wire::FILE_DIRECTORY;
    // After `chordfs recover` link counts may be wrong, so that an unlink removes a file with another name.
    const auto& inode = is_directory ? static_cast<Inode&>(model.directory(ino)) : model.file(ino);
    if (model.was_recovered() && (inode.is_damaged || !inode.removers.empty())) continue;
    if (is_directory) {
      CO_TRY_VOID(co_await audit(model, mount, entry.ino, taken));
    } else {
      CO_TRY_VOID(co_await audit_file(model, mount, entry.ino, taken));
    }
  }
  co_return Result<void>();
}

awaitable<Result<void>> salvage(Model& model, Mount& mount, Ino dir) {
  const auto begun = model.now();
  CO_TRY(const auto entries, co_await list_entries(mount, dir, kDirEntriesPerPageMax, false));
  auto& directory = model.directory(dir);
  directory.is_damaged = false;
  directory.creation = nullptr;
  directory.known_only_to.reset();
  if (std::ranges::count(model.live_directories(), &directory) == 0) model.live_directories().push_back(&directory);
  for (auto& entry : directory.entries) {
    const auto found = std::ranges::find(entries, entry.name, &DirectoryEntry::name);
    const auto ino = found == entries.end() ? 0 : found->ino;
    model.check_entry(entry, ino, {mount.id(), model.since(begun)});
    model.adopt(entry, ino);
  }
  for (const auto& entry : entries) {
    const auto attr =
        co_await mount.call([&](FileSystem& files, CallNumber) { return files.get_attributes(entry.ino); });
    // Arcs may have gone back to different moments, so a directory may have two names.
    bool is_sound = attr && attr->nlink() > 0 && (entry.type != wire::FILE_DIRECTORY || attr->parent() == dir);
    if (is_sound && entry.type == wire::FILE_DIRECTORY) {
      const bool is_met = model.is_directory(entry.ino) && !model.directory(entry.ino).is_damaged;
      is_sound = false;
      if (!is_met) is_sound = (co_await salvage(model, mount, entry.ino)).has_value();
    } else if (is_sound) {
      const auto bytes = co_await audit_file(model, mount, entry.ino, std::nullopt);
      if (bytes) model.adopt(model.file(entry.ino), bytes->view());
      is_sound = bytes.has_value();
    }
    const auto known = std::ranges::find(directory.entries, entry.name, &Entry::name);
    if (!is_sound && known != directory.entries.end()) known->is_damaged = known->is_busy = true;
  }
  co_return Result<void>();
}

}  // namespace chordfs::swarm
