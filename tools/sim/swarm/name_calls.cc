// The calls of a Program on directories and their entries.
#include <fmt/format.h>

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/client/whole_ring.h"
#include "tools/sim/swarm/audit.h"
#include "tools/sim/swarm/program.h"

namespace chordfs::swarm {

namespace {
constexpr std::initializer_list<Errc> kNotUpgraded{Errc::not_supported};

std::string text_of(const Entry& entry) {
  return fmt::format("{} in {:x}", entry.name, entry.directory->ino);
}

/// The entry has the inode that the call has made. If the call has failed, it may have any.
void note_created(Changes& changes, Entry& entry, const ChangePtr& change, Inode& inode) {
  entry.ino.retract(change);
  entry.ino.add(0, 1, inode.ino, change);
  inode.creation = change;
  changes.footprint(*change).inodes.push_back(inode.ino);
}
}  // namespace

Entry& Program::any_entry() {
  const auto& job = run_.stranded;
  if (job.entry != nullptr && (job.mount == client_.id() || run_.config.contends_for_stranded) && rng_.chance(0.5))
    return way_to(rng_.chance(0.5) ? *job.entry : pick(rng_, job.entry->directory->entries));
  auto& live = model_.live_directories();
  auto* directory = rng_.chance(0.4) ? live.back() : pick(rng_, live);
  while (directory->known_only_to.value_or(client_.id()) != client_.id()) directory = pick(rng_, live);
  return pick(rng_, directory->entries);
}

Entry& Program::way_to(Entry& entry) const {
  auto* next = &entry;
  while (next->directory->known_only_to.value_or(client_.id()) != client_.id()) next = next->directory->made_as;
  return *next;
}

bool Program::reserve(Entry& entry) {
  if (std::exchange(entry.is_busy, true)) return false;
  if (reserved_.empty()) reserved_since_ = model_.now();
  reserved_.push_back(&entry);
  return true;
}

void Program::release_entries() {
  for (auto* entry : std::exchange(reserved_, {})) entry->is_busy = false;
}

/// There are several if a delayed or failed change may have met the entry since it was looked up.
std::set<Ino> Program::possible_inodes(const Entry& entry) {
  std::set<Ino> inodes;
  for (const auto runs = entry.ino.possible(0, 1, reader(reserved_since_)); const auto& one : runs.front().versions)
    if (one.change != change_) inodes.insert(one.value);
  if (inodes.contains(History::kAny)) inodes.insert(0);
  return inodes;
}

void Program::note_removal(const Entry& entry, Ino found) {
  auto inodes = possible_inodes(entry);
  inodes.insert(found);
  for (const auto ino : inodes)
    if (model_.knows(ino)) model_.inode(ino).removers.insert(client_.id());
}

/// The call changes the reserved entries, and the links of the `named` inodes.
ChangePtr Program::begin_name_change(const std::set<Ino>& named, Cached cached) {
  Footprint footprint{.cached = cached};
  for (const auto* entry : reserved_) {
    footprint.inodes.push_back(entry->directory->ino);
    footprint.fields.push_back(&entry->ino);
  }
  for (const auto ino : named) {
    if (ino == 0) continue;
    footprint.inodes.push_back(ino);
    if (model_.is_directory(ino))
      for (const auto& entry : model_.directory(ino).entries) footprint.fields.push_back(&entry.ino);
    else
      for (const auto field : {&File::bytes, &File::mode, &File::xattr})
        footprint.fields.push_back(&(model_.file(ino).*field));
  }
  auto change = begin_change(std::move(footprint));
  change->is_replayed = true;
  return change;
}

void Program::end_name_change(const std::vector<Entry*>& entries, const ChangePtr& change, Errc code, Errc refusal) {
  constexpr std::array kOfTheEntry{Errc::exists,       Errc::not_found,     Errc::not_empty,
                                   Errc::is_directory, Errc::not_directory, Errc::invalid};
  for (const auto* entry : entries)
    if (is_gone(*entry->directory, code) ||
        (std::ranges::count(kOfTheEntry, code) > 0 && possible_inodes(*entry).size() > 1))
      refusal = code;
  model_.changes().end(change, code, {refusal});
  ok(code == Errc::ok ? Result<void>() : Error{code, {}}, {refusal});
  for (const auto* entry : entries) model_.check_removal(*entry->directory);
}

awaitable<std::optional<Ino>> Program::look_up(Entry& entry) {
  const auto begun = begin("look up " + text_of(entry));
  const auto attr =
      co_await invoke([&](FileSystem& files, CallNumber) { return files.lookup(entry.directory->ino, entry.name); });
  if (is_gone(*entry.directory, attr.code()) && attr.code() != Errc::not_found) co_return std::nullopt;
  if (!ok(attr, {Errc::not_found}) && attr.code() != Errc::not_found) co_return std::nullopt;
  const auto ino = attr ? attr->ino() : 0;
  model_.check_entry(entry, ino, reader(begun));
  if (attr && attr->type() == wire::FILE_DIRECTORY)
    if (auto& maker = model_.directory(ino).known_only_to; maker != client_.id()) maker.reset();
  if (attr && attr->type() == wire::FILE_REGULAR) model_.check_attributes(model_.file(ino), *attr, reader(begun));
  co_return ino != 0 && model_.inode(ino).is_damaged ? std::nullopt : std::optional(ino);
}

awaitable<void> Program::on_entry(Call call, Entry& entry) {
  const InodeLock locked(client_, entry.directory->ino);
  if (!locked) co_return;
  client_.last_entry = &entry;
  if (call == Call::open || call == Call::rewrite) {
    const auto found = (co_await look_up(entry)).value_or(0);
    if (found == 0 || model_.is_directory(found)) co_return;
    auto& file = model_.file(found);
    if (call == Call::rewrite) co_return co_await rewrite(file);
    if (rng_.chance(0.15)) co_return co_await read_once(file);
    co_await open(file);
    co_return;
  }
  if (!reserve(entry)) co_return;
  const AtEnd release([this] { release_entries(); });
  const auto found = co_await look_up(entry);
  if (!found) co_return;
  if (*found != 0) {
    if (call == Call::rename) co_await rename(entry, *found, any_entry());
    if (call == Call::unlink) {
      if (model_.is_directory(*found)) {
        co_await rmdir(entry, model_.directory(*found));
      } else {
        co_await unlink(entry, *found);
      }
    }
    co_return;
  }
  if (call == Call::create || call == Call::replace) co_await write_new_file(call, entry);
  if (call == Call::create_unnamed) co_await create_unnamed(entry);
  if (call == Call::build || (call == Call::mkdir && model_.live_directories().size() < run_.config.directories_max))
    co_await mkdir(entry);
  if (call == Call::link && !open_.empty() && !open_.back().file->is_log) co_await link(entry, *open_.back().file);
  if (call == Call::restore) co_await restore(entry);
}

awaitable<Program::Open*> Program::create(Entry& entry) {
  auto& directory = *entry.directory;
  begin("create " + text_of(entry));
  const auto change = begin_name_change({});
  entry.ino.add(0, 1, History::kAny, change);
  const auto opened = co_await invoke([&](FileSystem& files, CallNumber call) {
    return files.create(directory.ino, entry.name, {.mode = kFirstMode}, {}, call);
  });
  end_name_change({&entry}, change, opened.code());
  if (!opened) co_return nullptr;
  auto& file = model_.file(opened->attr.ino());
  note_created(model_.changes(), entry, change, file);
  co_return &add_open(opened->handle, file);
}

/// A later link gives the file its name.
awaitable<void> Program::create_unnamed(Entry& entry) {
  begin(fmt::format("create an unnamed file in {:x}", entry.directory->ino));
  const auto change = begin_change({{entry.directory->ino}, {}});
  const auto opened = co_await invoke([&](FileSystem& files, CallNumber call) {
    return files.create(entry.directory->ino, "", {.mode = kFirstMode}, {}, call);
  });
  model_.changes().end(change, opened.code());
  if (is_gone(*entry.directory, opened.code()) || !ok(opened, kNotUpgraded)) co_return;
  auto& file = model_.file(opened->attr.ino());
  file.creation = change;
  file.removers.insert(client_.id());
  model_.changes().footprint(*change).inodes = {file.ino};
  const auto [offset, length] = draw_range();
  co_await write(add_open(opened->handle, file), offset, length);
  if (!reserved_.empty() && rng_.chance(0.7)) co_await link(entry, file);
}

awaitable<void> Program::mkdir(Entry& entry) {
  auto& directory = *entry.directory;
  begin("mkdir " + text_of(entry));
  const auto change = begin_name_change({});
  entry.ino.add(0, 1, History::kAny, change);
  const auto made = co_await invoke([&](FileSystem& files, CallNumber call) {
    return files.make(directory.ino, entry.name, {.type = wire::FILE_DIRECTORY, .mode = 0755}, {}, call);
  });
  end_name_change({&entry}, change, made.code());
  if (!made) co_return;
  auto& child = model_.directory(made->ino());
  note_created(model_.changes(), entry, change, child);
  child.known_only_to = client_.id();
  child.made_as = &entry;
}

awaitable<void> Program::unlink(Entry& entry, Ino ino) {
  auto& directory = *entry.directory;
  begin("unlink " + text_of(entry));
  note_removal(entry, ino);
  const auto change = begin_name_change({ino});
  entry.ino.add(0, 1, 0, change);
  const auto done = co_await invoke(
      [&](FileSystem& files, CallNumber call) { return files.unlink(directory.ino, entry.name, call); });
  end_name_change({&entry}, change, done.code());
}

/// Programs of other mounts may be creating entries in the directory.
awaitable<void> Program::rmdir(Entry& entry, Directory& directory) {
  const InodeLock locked(client_, directory.ino);
  if (!locked) co_return;
  begin("rmdir " + text_of(entry));
  const bool was_remover = directory.removers.contains(client_.id());
  note_removal(entry, directory.ino);
  const auto change = begin_name_change({directory.ino});
  entry.ino.add(0, 1, 0, change);
  const auto done = co_await invoke([&](FileSystem& files, CallNumber call) {
    return files.remove_directory(entry.directory->ino, entry.name, call);
  });
  const bool is_empty = std::ranges::all_of(
      directory.entries, [this](const Entry& one) { return possible_inodes(one) == std::set<Ino>{0}; });
  end_name_change({&entry}, change, done.code(), is_empty ? Errc::ok : Errc::not_empty);
  if (done.code() == Errc::not_empty && !was_remover) directory.removers.erase(client_.id());
  if (!done) co_return;
  if (possible_inodes(entry).size() == 1) directory.removal = change;
  model_.check_removal(directory);
  std::erase(model_.live_directories(), &directory);
}

awaitable<void> Program::rename(Entry& from, Ino ino, Entry& to) {
  const InodeLock locked(client_, to.directory->ino);
  if ((!locked && to.directory != from.directory) || !reserve(to)) co_return;
  const auto target = co_await look_up(to);
  if (!target || *target == ino) co_return;
  const bool has_directory = model_.is_directory(ino) || model_.is_directory(*target);
  auto how = rng_.chance(0.2) ? Rename::no_replace : Rename::plain;
  if (*target != 0) how = has_directory || rng_.chance(0.2) ? Rename::exchange : Rename::plain;
  if (how == Rename::plain) note_removal(to, *target);

  const auto begun =
      begin(fmt::format("rename {} to {}, mode {}", text_of(from), text_of(to), std::to_underlying(how)));
  const auto change = begin_name_change({ino, *target}, how == Rename::no_replace ? Cached::no : Cached::in_journal);
  // A file that has lost contents must not replace another.
  call_.inodes = {ino, how == Rename::exchange ? *target : ino};
  call_.reports_since = 0;
  if (how == Rename::plain && !possible_inodes(to).contains(0)) model_.changes().orders_after_contents(*change, ino);
  for (auto* entry : {&from, &to}) entry->ino.add(0, 1, History::kAny, change);
  const auto done = co_await invoke([&](FileSystem& files, CallNumber call) {
    return files.rename(from.directory->ino, from.name, to.directory->ino, to.name, how, std::nullopt, call);
  });
  for (auto* entry : {&from, &to}) entry->ino.retract(change);
  const auto window = reader(begun);
  const auto moved = from.ino.possible(0, 1, window).front(), replaced = to.ino.possible(0, 1, window).front();
  for (const auto& version : moved.versions) to.ino.add(0, 1, version.value, change);
  for (const auto& version : replaced.versions) from.ino.add(0, 1, how == Rename::exchange ? version.value : 0, change);
  // A directory cannot move below itself.
  end_name_change({&from, &to}, change, done.code(), has_directory ? Errc::invalid : Errc::ok);
}

awaitable<void> Program::link(Entry& entry, File& file) {
  const InodeLock locked(client_, file.ino);
  if (!locked) co_return;
  begin(fmt::format("link {:x} as {}", file.ino, text_of(entry)));
  const auto change = begin_name_change({file.ino}, Cached::no);
  entry.ino.add(0, 1, file.ino, change);
  const auto done = co_await invoke(
      [&](FileSystem& files, CallNumber call) { return files.link(file.ino, entry.directory->ino, entry.name, call); });
  end_name_change({&entry}, change, done.code(), is_gone(file, done.code()) ? done.code() : Errc::ok);
}

awaitable<void> Program::restore(Entry& entry) {
  auto& directory = *entry.directory;
  // The command `chordfs restore` has no supervisor that would repeat its call.
  if (client_.options().has_keeper) co_return;
  begin(fmt::format("list the trash of {:x}", directory.ino));
  auto removed = co_await invoke([&](FileSystem& files, CallNumber) -> awaitable<Result<std::vector<Removed>>> {
    CO_TRY_VOID(co_await files.flush_journal());
    co_return co_await list_removed(files.client(), directory.ino);
  });
  if (is_gone(directory, removed.code()) || !ok(removed, kNotUpgraded)) co_return;
  std::erase_if(*removed, [this](const Removed& one) {
    return one.what.type() != wire::FILE_REGULAR || model_.file(one.what.ino()).is_damaged;
  });
  if (removed->empty()) co_return;
  const auto chosen = pick(rng_, *removed);
  begin(fmt::format("restore {:x} as {}", chosen.what.ino(), text_of(entry)));
  const auto change = begin_name_change({chosen.what.ino()});
  entry.ino.add(0, 1, chosen.what.ino(), change);
  const auto done =
      co_await invoke([&](FileSystem& files, CallNumber) { return files.restore(chosen, directory.ino, entry.name); });
  end_name_change({&entry}, change, done.code(), Errc::not_found);
}

awaitable<void> Program::list(Directory& directory) {
  const InodeLock locked(client_, directory.ino);
  if (!locked) co_return;
  const auto begun = reserved_since_ = begin(fmt::format("list {:x}", directory.ino));
  const auto page_size = log_uniform(rng_, 1, 1000);
  const auto entries = co_await list_entries(client_, directory.ino, page_size, rng_.chance(0.5));
  if (is_gone(directory, entries.code()) || !ok(entries)) co_return;
  for (auto& entry : directory.entries) {
    const auto found = std::ranges::find(*entries, entry.name, &DirectoryEntry::name);
    if (std::ranges::count(*entries, entry.name, &DirectoryEntry::name) > 1 && possible_inodes(entry).size() == 1)
      run_.ring.violation(fmt::format("I27: {} is listed twice", text_of(entry)));
    model_.check_entry(entry, found == entries->end() ? 0 : found->ino, reader(begun));
    if (found != entries->end() && found->attr && found->type == wire::FILE_REGULAR)
      model_.check_attributes(model_.file(found->ino), *found->attr, reader(begun));
  }
}

/// The directory 0 stands for the mount point.
awaitable<void> Program::sync_directory(Ino dir) {
  begin(fmt::format("fsync directory {:x}", dir));
  call_.inodes = {0};
  end_sync(dir, co_await invoke([&](FileSystem& files, CallNumber call) {
             return dir != 0 ? files.sync_directory(dir, call) : files.sync_all(call);
           }));
}

}  // namespace chordfs::swarm
