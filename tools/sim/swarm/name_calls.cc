// The calls of a Program on directories and their entries.
#include <fmt/format.h>

#include <algorithm>

#include "proto/client/whole_ring.h"
#include "tools/sim/swarm/audit.h"
#include "tools/sim/swarm/program.h"

namespace chordfs::swarm {

namespace {
constexpr std::initializer_list<Errc> kNotUpgraded{Errc::not_supported};

/// Keeps other programs from changing an entry, if none of them does now.
class Reservation {
 public:
  explicit Reservation(Entry& entry) : entry_(std::exchange(entry.is_busy, true) ? nullptr : &entry) {}
  ~Reservation() {
    if (entry_ != nullptr) entry_->is_busy = false;
  }
  Reservation(const Reservation&) = delete;
  explicit operator bool() const { return entry_ != nullptr; }

 private:
  Entry* entry_;
};

std::string text_of(const Entry& entry) {
  return fmt::format("{} in {:x}", entry.name, entry.directory->ino);
}

/// The entry has the inode that the call has made. If the call has failed, it may have any.
void note_created(Entry& entry, const ChangePtr& change, Inode& inode) {
  entry.ino.retract(change);
  entry.ino.add(0, 1, inode.ino, change);
  inode.creation = change;
  inode.was_at_risk |= change->at_risk != kNever;
}
}  // namespace

Entry& Program::any_entry() {
  auto& live = model_.live_directories();
  auto* directory = rng_.chance(0.4) ? live.back() : pick(rng_, live);
  while (directory->known_only_to.value_or(client_.id()) != client_.id()) directory = pick(rng_, live);
  return pick(rng_, directory->entries);
}

Inode& Program::inode(Ino ino) {
  return model_.is_directory(ino) ? static_cast<Inode&>(model_.directory(ino)) : model_.file(ino);
}

void Program::end_name_change(const ChangePtr& change, Directory& directory, Errc code,
                              std::initializer_list<Errc> refusals) {
  model_.end(change, code, refusals);
  model_.closed(client_.id(), directory, model_.now());
  if (is_gone(directory, code)) return;
  ok(code == Errc::ok ? Result<void>() : Error{code, {}}, change->begun, refusals);
}

awaitable<std::optional<Ino>> Program::look_up(Entry& entry) {
  const auto begun = begin("look up " + text_of(entry));
  const auto attr = co_await client_.call(
      [&](FileSystem& files, CallNumber) { return files.lookup(entry.directory->ino, entry.name); });
  if (is_gone(*entry.directory, attr.code()) && attr.code() != Errc::not_found) co_return std::nullopt;
  if (!ok(attr, begun, {Errc::not_found}) && attr.code() != Errc::not_found) co_return std::nullopt;
  const auto ino = attr ? attr->ino() : 0;
  model_.check_entry(entry, ino, reader(begun));
  if (attr && attr->type() == wire::FILE_DIRECTORY)
    if (auto& maker = model_.directory(ino).known_only_to; maker != client_.id()) maker.reset();
  if (attr && attr->type() == wire::FILE_REGULAR) model_.check_attributes(model_.file(ino), *attr, reader(begun));
  co_return ino != 0 && inode(ino).is_damaged ? std::nullopt : std::optional(ino);
}

awaitable<void> Program::on_entry(Call call, Entry& entry) {
  const InodeLock locked(client_, entry.directory->ino);
  if (!locked) co_return;
  if (call == Call::open) {
    const auto found = (co_await look_up(entry)).value_or(0);
    if (found == 0 || model_.is_directory(found)) co_return;
    auto& file = model_.file(found);
    co_await (!file.is_log && rng_.chance(0.15) ? read_once(file) : open(file));
    co_return;
  }
  const Reservation reserved(entry);
  const auto found = reserved ? co_await look_up(entry) : std::nullopt;
  if (!found) co_return;
  if (*found != 0) {
    if (call == Call::rename) co_await rename(entry, *found, any_entry());
    if (call == Call::unlink)
      co_await (model_.is_directory(*found) ? rmdir(entry, model_.directory(*found)) : unlink(entry, *found));
    co_return;
  }
  if (call == Call::create) co_await create(entry);
  if (call == Call::create_unnamed) co_await create_unnamed(entry);
  if (call == Call::mkdir && model_.live_directories().size() < run_.config.directories_max) co_await mkdir(entry);
  if (call == Call::link && !open_.empty() && !open_.back().file->is_log) co_await link(entry, *open_.back().file);
  if (call == Call::restore) co_await restore(entry);
}

awaitable<void> Program::create(Entry& entry) {
  auto& directory = *entry.directory;
  const auto begun = begin("create " + text_of(entry));
  const auto change = model_.begin(client_.id(), {&directory});
  entry.ino.add(0, 1, History::kAny, change);
  const auto opened = co_await client_.call([&](FileSystem& files, CallNumber call) {
    return files.create(directory.ino, entry.name, {.mode = kFirstMode}, {}, call);
  });
  end_name_change(change, directory, opened.code(), {});
  if (!opened) co_return;
  auto& file = model_.file(opened->attr.ino());
  note_created(entry, change, file);
  model_.also_changes(change, file);
  auto& open = open_.emplace_back(opened->handle, &file, begun, begun);
  // Most files are written once, and closed.
  if (rng_.chance(0.5)) co_return;
  co_await on_file(Call::stream, open);
  co_await close(open);
}

/// A later link gives the file its name.
awaitable<void> Program::create_unnamed(Entry& entry) {
  const auto begun = begin(fmt::format("create an unnamed file in {:x}", entry.directory->ino));
  const auto opened = co_await client_.call([&](FileSystem& files, CallNumber call) {
    return files.create(entry.directory->ino, "", {.mode = kFirstMode}, {}, call);
  });
  if (is_gone(*entry.directory, opened.code()) || !ok(opened, begun, kNotUpgraded)) co_return;
  auto& file = model_.file(opened->attr.ino());
  file.may_be_removed = true;
  open_.push_back({opened->handle, &file, begun, begun});
  const auto [offset, length] = draw_range();
  co_await write(open_.back(), offset, length);
  if (rng_.chance(0.7)) co_await link(entry, file);
}

awaitable<void> Program::mkdir(Entry& entry) {
  auto& directory = *entry.directory;
  begin("mkdir " + text_of(entry));
  const auto change = model_.begin(client_.id(), {&directory});
  entry.ino.add(0, 1, History::kAny, change);
  const auto made = co_await client_.call([&](FileSystem& files, CallNumber call) {
    return files.make(directory.ino, entry.name, {.type = wire::FILE_DIRECTORY, .mode = 0755}, {}, call);
  });
  end_name_change(change, directory, made.code(), {});
  if (!made) co_return;
  note_created(entry, change, model_.directory(made->ino()));
  model_.directory(made->ino()).known_only_to = client_.id();
}

awaitable<void> Program::unlink(Entry& entry, Ino ino) {
  auto& directory = *entry.directory;
  begin("unlink " + text_of(entry));
  inode(ino).may_be_removed = true;
  const auto change = model_.begin(client_.id(), {&directory});
  inode(ino).name_changes.push_back(change);
  entry.ino.add(0, 1, 0, change);
  const auto done = co_await client_.call(
      [&](FileSystem& files, CallNumber call) { return files.unlink(directory.ino, entry.name, call); });
  end_name_change(change, directory, done.code(), {});
}

awaitable<void> Program::rmdir(Entry& entry, Directory& directory) {
  const InodeLock locked(client_, directory.ino);
  std::deque<Reservation> reserved;
  for (auto& one : directory.entries)
    if (!locked || !reserved.emplace_back(one)) co_return;
  const auto begun = begin("rmdir " + text_of(entry));
  const bool was_doubtful = std::exchange(directory.may_be_removed, true);
  const auto change = model_.begin(client_.id(), {entry.directory});
  entry.ino.add(0, 1, 0, change);
  const auto done = co_await client_.call([&](FileSystem& files, CallNumber call) {
    return files.remove_directory(entry.directory->ino, entry.name, call);
  });
  end_name_change(change, *entry.directory, done.code(), {Errc::not_empty});
  if (done.code() == Errc::not_empty) directory.may_be_removed = was_doubtful;
  if (!done) co_return;
  for (auto& one : directory.entries)
    if (!one.ino.may_have(0, 0, model_.since(begun)) && !model_.was_disturbed_since(begun))
      run_.ring.violation(fmt::format("W3: directory {:x} is removed with its entry {}", directory.ino, one.name));
  std::erase(model_.live_directories(), &directory);
}

awaitable<void> Program::rename(Entry& from, Ino ino, Entry& to) {
  const Reservation reserved(to);
  const InodeLock locked(client_, to.directory->ino);
  if (!reserved || (!locked && to.directory != from.directory)) co_return;
  const auto target = co_await look_up(to);
  if (!target || *target == ino) co_return;
  const bool has_directory = model_.is_directory(ino) || model_.is_directory(*target);
  auto how = rng_.chance(0.2) ? Rename::no_replace : Rename::plain;
  if (*target != 0) how = has_directory || rng_.chance(0.2) ? Rename::exchange : Rename::plain;
  if (*target != 0 && how == Rename::plain) inode(*target).may_be_removed = true;

  const auto begun =
      begin(fmt::format("rename {} to {}, mode {}", text_of(from), text_of(to), std::to_underlying(how)));
  const auto change = model_.begin(client_.id(), {from.directory, to.directory});
  for (const auto named : {ino, *target})
    if (named != 0) inode(named).name_changes.push_back(change);
  for (auto* entry : {&from, &to}) entry->ino.add(0, 1, History::kAny, change);
  const auto done = co_await client_.call([&](FileSystem& files, CallNumber call) {
    return files.rename(from.directory->ino, from.name, to.directory->ino, to.name, how, std::nullopt, call);
  });
  for (auto* entry : {&from, &to}) entry->ino.retract(change);
  const auto window = model_.since(begun);
  const auto moved = from.ino.possible(0, 1, window).front(), replaced = to.ino.possible(0, 1, window).front();
  for (const auto& version : moved.versions) to.ino.add(0, 1, version.value, change);
  for (const auto& version : replaced.versions) from.ino.add(0, 1, how == Rename::exchange ? version.value : 0, change);
  // A directory cannot move below itself. A file that has lost contents must not replace another.
  const auto own_reason = has_directory ? Errc::invalid : Errc::ok;
  const bool is_incomplete = inode(ino).was_at_risk && *target != 0 && done.code() == Errc::io_error;
  if (is_incomplete)
    model_.end(change, done.code());
  else
    end_name_change(change, model_.may_be_gone(*to.directory) ? *to.directory : *from.directory, done.code(),
                    {own_reason});
}

awaitable<void> Program::link(Entry& entry, File& file) {
  const InodeLock locked(client_, file.ino);
  if (!locked) co_return;
  begin(fmt::format("link {:x} as {}", file.ino, text_of(entry)));
  const auto change = model_.begin(client_.id(), {entry.directory});
  file.name_changes.push_back(change);
  entry.ino.add(0, 1, file.ino, change);
  const auto done = co_await client_.call(
      [&](FileSystem& files, CallNumber call) { return files.link(file.ino, entry.directory->ino, entry.name, call); });
  if (is_gone(file, done.code()))
    model_.end(change, done.code(), {done.code()});
  else
    end_name_change(change, *entry.directory, done.code(), {});
}

awaitable<void> Program::restore(Entry& entry) {
  auto& directory = *entry.directory;
  // The command `chordfs restore` has no supervisor that would repeat its call.
  if (client_.options().has_keeper) co_return;
  const auto begun = begin(fmt::format("list the trash of {:x}", directory.ino));
  auto removed = co_await client_.call([&](FileSystem& files, CallNumber) -> awaitable<Result<std::vector<Removed>>> {
    CO_TRY_VOID(co_await files.flush_journal());
    co_return co_await list_removed(files.client(), directory.ino);
  });
  if (is_gone(directory, removed.code()) || !ok(removed, begun, kNotUpgraded)) co_return;
  std::erase_if(*removed, [this](const Removed& one) {
    return one.what.type() != wire::FILE_REGULAR || model_.file(one.what.ino()).is_damaged;
  });
  if (removed->empty()) co_return;
  const auto chosen = pick(rng_, *removed);
  begin(fmt::format("restore {:x} as {}", chosen.what.ino(), text_of(entry)));
  const auto change = model_.begin(client_.id(), {&directory});
  entry.ino.add(0, 1, chosen.what.ino(), change);
  const auto done = co_await client_.call(
      [&](FileSystem& files, CallNumber) { return files.restore(chosen, directory.ino, entry.name); });
  end_name_change(change, directory, done.code(), {Errc::not_found});
}

awaitable<void> Program::list(Directory& directory) {
  const InodeLock locked(client_, directory.ino);
  if (!locked) co_return;
  const auto begun = begin(fmt::format("list {:x}", directory.ino));
  const auto entries = co_await list_entries(client_, directory.ino, log_uniform(rng_, 1, 1000), rng_.chance(0.5));
  if (is_gone(directory, entries.code()) || !ok(entries, begun)) co_return;
  for (auto& entry : directory.entries) {
    const auto found = std::ranges::find(*entries, entry.name, &DirectoryEntry::name);
    model_.check_entry(entry, found == entries->end() ? 0 : found->ino, reader(begun));
    if (found != entries->end() && found->attr && found->type == wire::FILE_REGULAR)
      model_.check_attributes(model_.file(found->ino), *found->attr, reader(begun));
  }
}

awaitable<void> Program::sync_directory(Directory& directory) {
  const auto begun = begin(fmt::format("fsync directory {:x}", directory.ino));
  const auto done =
      co_await client_.call([&](FileSystem& files, CallNumber) { return files.sync_directory(directory.ino); });
  // The first fsync after a fault may report any loss in the directory.
  const auto last = std::exchange(client_.synced.try_emplace(directory.ino, client_.mounted).first->second, begun);
  if (ok(done, directory.was_at_risk ? client_.mounted : last))
    model_.synced(client_.id(), &directory, {client_.last_error, begun});
}

awaitable<void> Program::sync_mount() {
  const auto begun = begin("sync the mount");
  const auto done = co_await client_.call([](FileSystem& files, CallNumber) { return files.sync_all(); });
  if (ok(done, client_.mounted)) model_.synced(client_.id(), nullptr, {client_.last_error, begun});
}

/// No result is known here. But no call may hang, and `verify` must find the links right.
awaitable<void> Program::race() {
  const InodeLock locked(client_, run_.arena);
  // A worker that is killed between the two steps below would leave a handle open.
  if (client_.options().has_keeper) co_return;
  const auto any_name = [this] { return fmt::format("r{}", rng_.below(run_.config.names_per_directory)); };
  for (auto left = locked ? log_uniform(rng_, 1, 8) : 0; left > 0; --left) {
    const auto name = any_name(), other = any_name();
    const auto kind = rng_.below(4);
    begin(fmt::format("race for {} and {} in way {}", name, other, kind));
    std::ignore = co_await client_.call([&](FileSystem& files, CallNumber call) -> awaitable<Result<void>> {
      if (kind == 0) co_return co_await files.unlink(run_.arena, name, call);
      if (kind == 1) co_return co_await files.rename(run_.arena, name, run_.arena, other, Rename::plain, {}, call);
      CO_TRY(const auto opened, co_await files.create(run_.arena, name, {.mode = kFirstMode}, {}, call));
      co_await files.release(opened.handle);
      co_return Result<void>();
    });
    // Mounts that are far apart in time would hardly ever meet.
    constexpr Duration kBeat = 50ms;
    auto& runtime = run_.ring.world().runtime();
    co_await runtime.sleep(kBeat - runtime.now().time_since_epoch() % kBeat);
  }
}

}  // namespace chordfs::swarm
