// Sequences of calls as real programs make them, which a random mix seldom would.
#include <fmt/format.h>

#include "tools/sim/swarm/program.h"

namespace chordfs::swarm {

namespace {
constexpr std::int64_t kRestoredMtime = 1'000'000'000;
/// Each call with an unknown outcome may double the work of the linearizability check.
constexpr std::size_t kFlagFailuresMax = 6;
/// The interrupted job makes the first few. The others are enough to split the directory in most seeds.
constexpr std::size_t kBuildEntries = 12, kInterruptedEntries = 4;
constexpr int kRedoLookupsMax = 8;
}  // namespace

/// As `cp -p` does. Each time the file gets new contents, with the same size and mtime.
awaitable<void> Program::rewrite(File& file) {
  auto* handle = co_await open(file);
  if (handle == nullptr) co_return;
  if (run_.config.rewrite_truncates) co_await truncate(*handle, 0);
  co_await write(*handle, 0, run_.config.job_bytes);
  // An older ring would miss the conflict.
  if (supports(run_.config.ring.level, feature::kChangeCounters)) {
    begin(fmt::format("restore the mtime of {:x}", file.ino), handle);
    const auto change = begin_change({{file.ino}, {&file.bytes}, Cached::dirty});
    const auto done = co_await invoke([&](FileSystem& files, CallNumber call) {
      return files.set_attributes(file.ino, {.mtime = kRestoredMtime}, call);
    });
    model_.changes().end(change, done.code());
    ok(done);
  }
  co_await close(*handle);
}

/// Most files are written once, and closed. An editor then renames the file over the old one.
awaitable<void> Program::write_new_file(Call call, Entry& entry) {
  auto* handle = co_await create(entry);
  if (handle == nullptr || (call == Call::create && rng_.chance(0.5))) co_return;
  auto& file = *handle->file;
  co_await on_file(Call::stream, *handle);
  co_await close(*handle);
  if (call == Call::replace && !reserved_.empty())
    co_await rename(entry, file.ino, pick(rng_, entry.directory->entries));
}

awaitable<void> Program::touch(Entry& entry) {
  const InodeLock locked(client_, entry.directory->ino);
  if (!locked || !reserve(entry)) co_return;
  if (co_await look_up(entry) == Ino{0})
    if (auto* handle = co_await create(entry)) co_await close(*handle);
  release_entries();
}

/// A new directory is delegated even among mounts that share everything.
awaitable<void> Program::build(Entry& place) {
  const auto& live = model_.live_directories();
  const auto* last = live.back();
  co_await on_entry(Call::build, place);
  if (live.back() != last && live.back()->made_as == &place && live.back()->known_only_to == client_.id())
    co_await build_in(*live.back());
}

awaitable<void> Program::build_in(Directory& directory) {
  directory.add_entries_up_to(kBuildEntries);
  auto& output = directory.entries[0];
  const auto others = open_.size();
  if (rng_.chance(0.6)) {
    co_await on_entry(Call::create, output);
  } else {
    co_await touch(output);
  }
  co_await on_entry(Call::rewrite, output);
  co_await sleep(rng_.between({}, 100ms));
  client_.last_entry = &output;
  if (!run_.job_half_done(client_)) co_return;
  if (open_.size() > others && rng_.chance(0.7)) {
    // Without a lease the call waits, until the program is killed.
    co_await sleep(kLeaseFor);
    if (rng_.chance(0.7)) co_return co_await write(open_.back(), 0, run_.config.job_bytes);
    co_return co_await truncate(open_.back(), 0);
  }
  for (auto i = rng_.below(kInterruptedEntries); i > 0; --i) co_await touch(directory.entries[i]);
  constexpr std::array kCalls{Call::rewrite, Call::rewrite, Call::rewrite, Call::unlink, Call::rename};
  co_await on_entry(pick(rng_, kCalls), output);
  co_await sync_directory(directory.ino);
  co_await on_entry(Call::open, output);
}

awaitable<void> Program::redo(Entry& entry) {
  for (int lookups = 0;; ++lookups) {
    if (lookups == kRedoLookupsMax) co_return;
    auto& next = way_to(entry);
    const auto found = co_await look_up(next);
    if (found && &next == &entry) break;
  }
  if (rng_.chance(0.8)) co_await on_entry(Call::rewrite, entry);
  auto& entries = entry.directory->entries;
  for (auto i = rng_.chance(0.7) ? kInterruptedEntries : entries.size(); i < entries.size(); ++i)
    co_await touch(entries[i]);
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
    std::ignore = co_await invoke([&](FileSystem& files, CallNumber call) -> awaitable<Result<void>> {
      if (kind == 0) co_return co_await files.unlink(run_.arena, name, call);
      if (kind == 1) co_return co_await files.rename(run_.arena, name, run_.arena, other, Rename::plain, {}, call);
      CO_TRY(const auto opened, co_await files.create(run_.arena, name, {.mode = kFirstMode}, {}, call));
      co_await files.release(opened.handle);
      co_return Result<void>();
    });
    co_await race_for_flag();
    // Mounts that are far apart in time would hardly ever meet.
    constexpr Duration kBeat = 50ms;
    auto& runtime = run_.ring.world().runtime();
    co_await runtime.sleep(kBeat - runtime.now().time_since_epoch() % kBeat);
  }
}

/// Looks up, makes or removes one name. The history of these calls must be linearizable.
awaitable<void> Program::race_for_flag() {
  using Kind = RegisterOperation::Kind;
  const auto& config = run_.config;
  const bool may_be_delayed =
      config.faults == FaultMode::any && (client_.options().has_delegations || config.ring.relaxed);
  const auto kind =
      may_be_delayed || run_.flag_failures >= kFlagFailuresMax || rng_.chance(0.5) ? Kind::read : Kind::cas;
  const bool makes = rng_.chance(0.5);
  auto& world = run_.ring.world();
  begin("race for the flag");
  const auto id = run_.flag.invoke(
      world.now(), {static_cast<std::uint32_t>(client_.id()), kind, "flag", makes ? "up" : "", makes ? "" : "up"});
  const auto done = co_await invoke([&](FileSystem& files, CallNumber call) -> awaitable<Result<void>> {
    if (kind == Kind::cas && !makes) co_return co_await files.remove_directory(run_.arena, "flag", call);
    CO_TRY_VOID(kind == Kind::read ? co_await files.lookup(run_.arena, "flag")
                                   : co_await files.make(run_.arena, "flag", {.type = wire::FILE_DIRECTORY}, {}, call));
    co_return Result<void>();
  });
  const bool is_known =
      ok(done, {Errc::exists, Errc::not_found}) || done.code() == Errc::exists || done.code() == Errc::not_found;
  if (kind == Kind::read)
    is_known ? run_.flag.returned_read(world.now(), id, done ? "up" : "") : run_.flag.forget(id);
  else if (is_known)
    run_.flag.returned_cas(world.now(), id, done.has_value());
  else
    ++run_.flag_failures;
}

}  // namespace chordfs::swarm
