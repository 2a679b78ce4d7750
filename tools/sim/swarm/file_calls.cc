// The calls of a Program on its open files.
#include <fmt/format.h>

#include <algorithm>

#include "proto/base/at_once.h"
#include "proto/wire/posix/lock_ranges.h"
#include "tools/sim/swarm/program.h"

namespace chordfs::swarm {

namespace {
constexpr std::size_t kRecordBytesMin = 12, kRecordBytesMax = 3000, kLogRecordsMax = 150;
constexpr std::size_t kLogBytesMax = kLogRecordsMax * kRecordBytesMax * 2;
/// Copies that are at risk may each double the possible values of a range. Beyond so many, the copy may have any.
constexpr std::size_t kCopiedVersionsMax = 64;
constexpr Duration kLockWaitMax = 500ms;
constexpr const char* kXattrName = "user.swarm";
}  // namespace

/// Returns an offset and a length.
std::pair<std::uint64_t, std::uint64_t> Program::draw_range() {
  const auto limit = run_.config.file_bytes_max;
  auto offset = rng_.chance(0.2) ? 0 : rng_.below(rng_.chance(0.3) ? std::min<std::uint64_t>(limit, 5000) : limit);
  auto length = log_uniform(rng_, rng_.chance(0.2) ? 1 : 256, limit);
  if (rng_.chance(0.3)) {
    offset = offset / kPageBytes * kPageBytes;
    length = (length / kPageBytes + 1) * kPageBytes;
  }
  return {offset, std::min(length, limit - offset)};
}

awaitable<void> Program::on_file(Call call, Open& open) {
  switch (call) {
    case Call::write: {
      const auto [offset, length] = draw_range();
      co_return co_await write(open, offset, length, rng_.chance(0.2) ? Source::mapping : Source::call);
    }
    case Call::scatter:
      for (auto left = log_uniform(rng_, 2, 64); left > 0; --left) {
        const auto [offset, length] = draw_range();
        co_await write(
            open, offset,
            rng_.chance(0.05) ? length : std::min(length, log_uniform(rng_, 8, run_.config.scattered_bytes_max)));
      }
      co_return;
    case Call::stream:
      for (auto left = log_uniform(rng_, 1, 12), length = log_uniform(rng_, 512, 16384); left > 0; --left) {
        if (open.position >= run_.config.file_bytes_max) open.position = 0;
        co_await write(open, std::exchange(open.position, open.position + length), length);
      }
      co_return;
    case Call::read:
      co_return co_await (rng_.chance(0.15) ? read_once(*open.file) : read(open));
    case Call::stat:
      co_return co_await stat(open);
    case Call::seek:
      co_return co_await seek(open);
    case Call::truncate:
      co_return co_await truncate(open);
    case Call::allocate:
      co_return co_await allocate(open);
    case Call::copy:
      co_return co_await copy(pick(rng_, open_), open);
    default:
      co_return co_await on_log(call, open);
  }
}

/// These calls suit every file, except the first two.
awaitable<void> Program::on_log(Call call, Open& open) {
  switch (call) {
    case Call::append:
      co_return co_await append(open);
    case Call::read_log: {
      const auto begun = begin(fmt::format("read log {:x}", open.file->ino));
      const auto bytes = co_await client_.call(
          [&](FileSystem& files, CallNumber) { return files.read(open.handle, 0, kLogBytesMax); });
      // A mount that is cut off does not know yet where its dirty records will stand.
      if (ok(bytes, open.opened) && !model_.was_disturbed_since(open.opened))
        model_.check_log(*open.file, bytes->view(), reader(begun));
      co_return;
    }
    case Call::close:
      co_return co_await close(open);
    case Call::flush: {
      const auto begun = begin(fmt::format("flush {:x}", open.file->ino));
      end_flush(open, begun,
                co_await client_.call([&](FileSystem& files, CallNumber) { return files.flush(open.handle); }));
      co_return;
    }
    case Call::fsync:
      co_return co_await fsync(open);
    case Call::lock:
      // A program that holds a lock for long mostly writes under it.
      if (open.lock && run_.config.mishaps.has(Mishap::mount_away) && rng_.chance(0.8))
        co_return co_await (open.file->is_log ? append(open) : on_file(Call::write, open));
      if (open.lock) co_return co_await unlock(open);
      if (!open.file->is_log && rng_.chance(0.3)) co_return co_await lock_beside_write_back(open);
      co_await lock(open);
      // Most programs hold a lock for one change.
      if (!open.lock || rng_.chance(0.3)) co_return;
      co_await (open.file->is_log ? append(open) : on_file(Call::write, open));
      co_return co_await unlock(open);
    case Call::xattr:
    case Call::chmod:
      co_return co_await set_attribute(call, open);
    default:
      co_return;
  }
}

awaitable<void> Program::open(File& file) {
  const auto begun = begin(fmt::format("open {:x}", file.ino));
  const auto opened =
      co_await client_.call([&](FileSystem& files, CallNumber call) { return files.open(file.ino, call); });
  if (opened && !opened->unchanged) client_.pages.invalidate(file.ino);
  if (!is_gone(file, opened.code()) && ok(opened, begun)) open_.push_back({opened->handle, &file, begun, begun});
}

awaitable<void> Program::close(Open& open) {
  if (run_.config.calls.has(Call::fsync) && rng_.chance(0.5)) co_await fsync(open);
  const auto begun = begin(fmt::format("close {:x}", open.file->ino));
  open.file->locks.erase(&open);
  end_flush(open, begun, co_await client_.call([&](FileSystem& files, CallNumber) {
    return files.close(open.handle, open.handle);
  }));
  std::ignore = co_await client_.release(open.handle);
  open_.remove_if([&](const Open& one) { return &one == &open; });
}

/// A child process or an exit ignores the error of a close. A later fsync must then report what was lost.
void Program::end_flush(Open& open, Moment begun, const Result<void>& done) {
  if (!done && model_.was_disturbed_since(open.opened) && rng_.chance(0.5))
    open.has_ignored_error = true;
  else if (ok(done, open))
    model_.closed(client_.id(), *open.file, begun);
}

/// As `cat` does. The close of a read-only handle flushes nothing, so the model hears nothing of it.
awaitable<void> Program::read_once(File& file) {
  const auto begun = begin(fmt::format("open {:x} to read", file.ino));
  const auto access = rng_.chance(0.5) ? Access::read_only : Access::execute;
  const auto opened =
      co_await client_.call([&](FileSystem& files, CallNumber call) { return files.open(file.ino, call, access); });
  if (is_gone(file, opened.code()) || !ok(opened, begun)) co_return;
  if (!opened->unchanged) client_.pages.invalidate(file.ino);
  Open open{opened->handle, &file, begun, begun};
  co_await read(open);
  // Its pages may outlast a lease meanwhile.
  if (run_.config.faults == FaultMode::any && rng_.chance(0.2)) {
    co_await run_.ring.world().runtime().sleep(rng_.between({}, 2s));
    co_await read(open);
  }
  begin(fmt::format("close {:x} after reading", file.ino));
  ok(co_await client_.call([&](FileSystem& files, CallNumber) { return files.close(open.handle, open.handle); }), open);
  std::ignore = co_await client_.release(open.handle);
}

awaitable<void> Program::write(Open& open, std::uint64_t offset, std::size_t length, Source source) {
  const InodeLock locked(client_, open.file->ino);
  if (locked) co_await write_unserialized(open, offset, length, source);
}

awaitable<void> Program::write_unserialized(Open& open, std::uint64_t offset, std::size_t length, Source source) {
  auto& file = *open.file;
  const auto pattern = draw_pattern(rng_);
  begin(fmt::format("write {:x} from {} to {}: {:x}{}", file.ino, offset, offset + length, pattern,
                    source == Source::mapping ? ", mapped" : ""));
  const auto change = model_.begin(client_.id(), {&file});
  // A page whose write-back fails stays dirty, and is written when the fault is over.
  change->ignores_conflicts = source == Source::mapping;
  file.bytes.add(offset, offset + length, pattern, change);
  file.size.add(0, offset + length, 1, change);
  const auto bytes = Bytes::take(std::string(pattern_bytes(pattern, offset, length)));
  const auto generation = client_.pages.generation(file.ino);
  const bool tries = source == Source::call && rng_.chance(0.5);
  const auto done = co_await client_.call([&](FileSystem& files, CallNumber call) -> awaitable<Result<void>> {
    if (tries && files.try_write(open.handle, offset, bytes, Placing::at_offset, call)) co_return Result<void>();
    co_return co_await files.write(open.handle, offset, bytes, call, source);
  });
  // No program hears that the write-back of a page has failed, so the next fsync or unlock must.
  if (source == Source::mapping && !done && done.code() != Errc::over_quota) {
    change->at_risk = std::min(change->at_risk, model_.now());
    model_.end(change, Errc::ok);
    if (!client_.has_ended()) model_.check_error(call_, open.opened, done.error());
    co_return;
  }
  model_.end(change, done.code());
  client_.has_page_over_quota |= source == Source::mapping && done.code() == Errc::over_quota;
  if (source != Source::mapping) check_fenced(open, *change);
  if (ok(done, open)) fill_page_cache(open, generation, {offset, bytes, change->begun});
}

awaitable<void> Program::append(Open& open) {
  auto& file = *open.file;
  const InodeLock locked(client_, file.ino);
  if (!locked || file.records.size() >= kLogRecordsMax) co_return;
  const auto draw_length = [this] { return log_uniform(rng_, kRecordBytesMin, kRecordBytesMax); };
  const auto length = draw_length(), rest = rng_.chance(0.2) ? draw_length() : 0;
  const auto first = model_.begin(client_.id(), {&file});
  const auto code = co_await append_record(open, first, length, rest);
  // Other faults may take the answer to an attempt that has succeeded.
  const auto refusal = run_.config.only_refuses_writes() ? Errc::disk_full : Errc::over_quota;
  // The kernel splits a large write(2). If the second part fails, the first is a short write.
  if (rest > 0 && code == Errc::ok) {
    const auto second = model_.begin(client_.id(), {&file});
    const auto second_code = co_await append_record(open, second, rest, 0);
    model_.end(second, second_code, {refusal});
    if (second_code != Errc::ok) first->at_risk = std::min(first->at_risk, model_.now());
  }
  model_.end(first, code, {refusal});
  if (rest == 0) check_fenced(open, *first);
}

awaitable<Errc> Program::append_record(Open& open, ChangePtr change, std::size_t length, std::size_t rest) {
  const auto number = open.file->records.size();
  begin(fmt::format("append record {} of {} bytes to {:x}, before {} more", number, length, open.file->ino, rest));
  open.file->records.push_back({length, std::move(change)});
  const auto bytes = Bytes::take(record_bytes(number, length));
  const auto source = rng_.chance(0.2) ? Source::synchronous_call : Source::call;
  const bool tries = source == Source::call && rest == 0 && rng_.chance(0.5);
  const auto done = co_await client_.call([&](FileSystem& files, CallNumber call) -> awaitable<Result<void>> {
    if (tries && files.try_write(open.handle, 0, bytes, Placing::at_end, call)) co_return Result<void>();
    co_return co_await files.append(open.handle, 0, bytes, rest, call, source);
  });
  ok(done, open);
  co_return done.code();
}

void Program::fill_page_cache(Open& open, std::uint64_t generation, PageCache::Range range) {
  if (client_.options().has_page_cache) client_.pages.fill(open.file->ino, generation, std::move(range));
}

/// A mount whose process stands still cannot invalidate anything.
void Program::read_page_cache(Open& open) {
  const auto range = client_.pages.find(open.file->ino);
  if (!range || model_.was_disturbed_since(range->cached) || run_.config.faults == FaultMode::busy) return;
  const auto begun = begin(fmt::format("read {:x} from the page cache", open.file->ino));
  model_.check_read(*open.file, range->offset, range->bytes.size(), range->bytes.view(), reader(begun));
}

awaitable<void> Program::read(Open& open) {
  read_page_cache(open);
  auto [offset, length] = rng_.chance(0.3) ? std::pair(std::uint64_t{0}, run_.config.file_bytes_max) : draw_range();
  for (auto left = rng_.chance(0.2) ? 6 : 1; left > 0; --left, offset += length) {
    const auto begun = begin(fmt::format("read {:x} from {} to {}", open.file->ino, offset, offset + length));
    const auto generation = client_.pages.generation(open.file->ino);
    const bool is_changing = client_.changing.contains(open.file->ino);
    const auto bytes =
        co_await client_.call([&](FileSystem& files, CallNumber) { return files.read(open.handle, offset, length); });
    if (!ok(bytes, open.opened)) co_return;
    if (!is_changing) fill_page_cache(open, generation, {offset, *bytes, begun});
    model_.check_read(*open.file, offset, length, bytes->view(), reader(begun));
    if (bytes->size() < length) co_return;
  }
}

awaitable<void> Program::stat(Open& open) {
  const auto begun = begin(fmt::format("stat {:x}", open.file->ino));
  const auto attr =
      co_await client_.call([&](FileSystem& files, CallNumber) { return files.get_attributes(open.file->ino); });
  if (!ok(attr, open.opened)) co_return;
  model_.check_attributes(*open.file, *attr, reader(begun));
  const auto value =
      co_await client_.call([&](FileSystem& files, CallNumber) { return files.get_xattr(open.file->ino, kXattrName); });
  if (ok(value, open.opened, {Errc::no_attribute}) || value.code() == Errc::no_attribute)
    model_.check_value(*open.file, &File::xattr, value ? value->size() : 0, reader(begun));
}

/// Goes from data to hole and on, as a program that copies a sparse file does.
awaitable<void> Program::seek(Open& open) {
  std::optional offset = draw_range().first;
  for (auto left = log_uniform(rng_, 1, 16); left > 0 && offset; --left) {
    const auto what = left % 2 == 1 ? Seek::data : Seek::hole;
    const auto begun = begin(fmt::format("seek in {:x} from {}", open.file->ino, *offset));
    const auto found =
        co_await client_.call([&](FileSystem& files, CallNumber) { return files.seek(open.handle, *offset, what); });
    if (!ok(found, open.opened)) co_return;
    if (what == Seek::data) model_.check_hole(*open.file, *offset, found->value_or(kNoEnd), reader(begun));
    offset = *found;
  }
}

awaitable<void> Program::truncate(Open& open) {
  auto& file = *open.file;
  const InodeLock locked(client_, file.ino);
  if (!locked) co_return;
  const auto size = draw_range().first;
  begin(fmt::format("truncate {:x} to {}", file.ino, size));
  const auto change = model_.begin(client_.id(), {&file});
  file.bytes.add(size, kNoEnd, 0, change);
  file.size.add(0, size, 1, change);
  file.size.add(size, kNoEnd, 0, change);
  const SetAttributes set{.size = size, .goes_on = rng_.chance(0.5)};
  const auto done = co_await client_.call(
      [&](FileSystem& files, CallNumber call) { return files.set_attributes(file.ino, set, call); });
  model_.end(change, done.code());
  ok(done, open);
}

awaitable<void> Program::allocate(Open& open) {
  using enum Allocate;
  auto& file = *open.file;
  const InodeLock locked(client_, file.ino);
  if (!locked) co_return;
  constexpr std::array kModes{extend, keep, hole, hole, hole, zero, zero_keep};
  const auto how = pick(rng_, kModes);
  const auto [offset, length] = draw_range();
  begin(
      fmt::format("fallocate {:x} from {} to {}, mode {}", file.ino, offset, offset + length, std::to_underlying(how)));
  const auto change = model_.begin(client_.id(), {&file});
  if (how != extend && how != keep) file.bytes.add(offset, offset + length, 0, change);
  if (how == extend || how == zero) file.size.add(0, offset + length, 1, change);
  const auto done = co_await client_.call(
      [&](FileSystem& files, CallNumber call) { return files.allocate(open.handle, offset, length, how, call); });
  model_.end(change, done.code());
  check_fenced(open, *change);
  ok(done, open);
}

awaitable<void> Program::copy(Open& from, Open& to) {
  auto &source = *from.file, &target = *to.file;
  const auto [from_offset, length] = draw_range();
  const auto to_offset = rng_.chance(0.5) ? from_offset : draw_range().first;
  const InodeLock locked(client_, target.ino);
  const bool overlaps = &source == &target && from_offset < to_offset + length && to_offset < from_offset + length;
  if (!locked || source.is_log || overlaps) co_return;
  const auto begun = begin(fmt::format("copy {} bytes from {:x} at {} to {:x} at {}", length, source.ino, from_offset,
                                       target.ino, to_offset));
  const auto change = model_.begin(client_.id(), {&target});
  target.bytes.add(to_offset, to_offset + length, History::kAny, change);
  target.size.add(0, to_offset + length, 1, change);
  const auto copied = co_await client_.call([&](FileSystem& files, CallNumber) {
    return files.copy(from.handle, from_offset, to.handle, to_offset, length);
  });
  model_.end(change, copied.code(), {Errc::not_supported});
  target.bytes.retract(change);
  target.size.retract(change);
  const auto reached = copied.value_or(length);
  for (const auto& run : source.bytes.possible(from_offset, from_offset + reached, model_.since(begun))) {
    const auto first = run.from - from_offset + to_offset, end = run.to - from_offset + to_offset;
    if (run.versions.size() > kCopiedVersionsMax)
      target.bytes.add(first, end, History::kAny, change);
    else
      for (const auto& version : run.versions)
        target.bytes.add(first, end, moved_pattern(version.value, from_offset, to_offset), change);
  }
  if (reached > 0) target.size.add(0, to_offset + reached, 1, change);
  // The error may be that of either handle.
  if (!copied && copied.code() != Errc::not_supported) from.last_error = to.last_error = model_.now();
  ok(copied, std::min(from.opened, to.opened), {Errc::not_supported});
}

awaitable<void> Program::fsync(Open& open) {
  const auto begun = begin(fmt::format("fsync {:x}", open.file->ino));
  const auto done =
      co_await client_.call([&](FileSystem& files, CallNumber) { return files.sync(open.handle, open.file->ino); });
  if (!done) open.last_error = model_.now();
  // Another handle's fsync may have reported that loss instead.
  if (open.has_ignored_error) open.last_error = std::max(open.last_error, client_.last_error);
  // The loss of a change in the journal is reported by the next fsync, also of a later handle.
  const bool was_at_risk =
      open.file->was_at_risk ||
      std::ranges::any_of(open.file->name_changes, [](const auto& change) { return change->at_risk != kNever; });
  if (ok(done, was_at_risk ? client_.mounted : open.opened))
    model_.synced(client_.id(), open.file, {open.last_error, begun});
}

awaitable<void> Program::lock(Open& open) {
  auto& file = *open.file;
  wire::FileLock lock;
  lock.set_kind(file.ino % 2 == 0 ? wire::FileLock::FLOCK : wire::FileLock::RECORD);
  lock.set_type(rng_.chance(0.8) ? wire::FileLock::EXCLUSIVE : wire::FileLock::SHARED);
  lock.set_owner(open.handle);
  lock.set_end(kLockEndMax);
  begin(fmt::format("lock {:x}", file.ino));
  const auto interruption = rng_.chance(0.5) ? std::make_shared<Interruption>() : nullptr;
  if (interruption) run_.ring.world().after(kLockWaitMax, [interruption] { interruption->request(); });
  const auto done = co_await client_.call([&](FileSystem& files, CallNumber) -> awaitable<Result<bool>> {
    auto first = co_await files.lock(open.handle, lock, interruption);
    if (first.code() != Errc::would_block || lock.kind() != wire::FileLock::FLOCK) co_return first;
    co_return co_await files.lock_after_releases(open.handle, lock);
  });
  if (done && *done) client_.pages.invalidate(file.ino);
  if (interruption) deadline_ += deadline_ == Time::max() ? 0s : kLockWaitMax;
  if (!ok(done, open, {Errc::would_block, Errc::interrupted, Errc::deadlock})) co_return;
  open.lock = lock;
  const bool is_exclusive = lock.type() == wire::FileLock::EXCLUSIVE;
  const auto conflicts = [&](const auto& other) {
    return (is_exclusive || other.second.is_exclusive) && !model_.was_disturbed_since(other.second.opened);
  };
  if (std::ranges::any_of(file.locks, conflicts))
    run_.ring.violation(fmt::format("W9: mount {} gets a lock on {:x} that another holds", client_.id(), file.ino));
  for (auto& [holder, other] : file.locks)
    if (is_exclusive || other.is_exclusive) other.taken = std::min(other.taken, model_.now());
  file.locks[&open] = {is_exclusive, open.opened};
}

/// The kernel writes mapped pages back without the inode's lock, so their commit can meet a lock request and a write.
awaitable<void> Program::lock_beside_write_back(Open& open) {
  auto& runtime = run_.ring.world().runtime();
  const auto [offset, length] = draw_range();
  const InodeLock locked(client_, open.file->ino);
  if (!locked || length < 2) co_return;
  const auto half = std::min<std::uint64_t>(length / 2, run_.config.scattered_bytes_max);
  const auto race = [&](std::size_t task) -> awaitable<Result<void>> {
    if (task == 0) {
      co_await lock(open);
      if (open.lock) co_await write_unserialized(open, offset, half, Source::call);
    } else {
      co_await runtime.sleep(rng_.between({}, 2ms));
      co_await write_unserialized(open, offset + half, half, Source::mapping);
    }
    co_return Result<void>();
  };
  // A lock asks for the write delegation only after one that was written under.
  for (auto left = log_uniform(rng_, 1, 8); left > 0 && !has_failed_; --left) {
    std::ignore = co_await at_once(runtime, 2, 2, race);
    co_await runtime.sleep(rng_.between({}, 10ms));
    if (open.lock) co_await unlock(open);
  }
}

void Program::check_fenced(const Open& open, const Change& write) {
  const auto held = open.file->locks.find(&open);
  if (held != open.file->locks.end() && held->second.taken < write.begun &&
      write.outcome == Change::Outcome::acknowledged)
    run_.ring.violation(
        fmt::format("W9: mount {} writes {:x} under a lock that another has taken", client_.id(), open.file->ino));
}

awaitable<void> Program::unlock(Open& open) {
  auto lock = *std::exchange(open.lock, std::nullopt);
  lock.set_type(wire::FileLock::NONE);
  open.file->locks.erase(&open);
  const auto begun = begin(fmt::format("unlock {:x}", open.file->ino));
  const auto done =
      co_await client_.call([&](FileSystem& files, CallNumber) { return files.lock(open.handle, lock, nullptr); });
  if (!ok(done, open.file->was_at_risk ? client_.mounted : open.opened))
    open.last_error = model_.now();
  else if (!run_.config.ring.relaxed && !open.has_ignored_error)
    model_.synced(client_.id(), open.file, {std::max(open.last_error, client_.last_error), begun});
}

awaitable<void> Program::set_attribute(Call call, Open& open) {
  auto& file = *open.file;
  const InodeLock locked(client_, file.ino);
  if (!locked) co_return;
  const auto value = call == Call::chmod ? rng_.below(64) : rng_.chance(0.3) ? 0 : 1 + rng_.below(300);
  begin(fmt::format("set the {} of {:x} to {}", call == Call::chmod ? "mode" : "xattr", file.ino, value));
  const auto change = model_.begin(client_.id(), {&file});
  change->ignores_conflicts = call == Call::chmod && !supports(run_.config.ring.level, feature::kRevokedAttributes);
  change->is_replayed = true;
  (call == Call::chmod ? file.mode : file.xattr).add(0, 1, value, change);
  const SetAttributes set{.mode = kFirstMode ^ static_cast<std::uint32_t>(value), .mtime_now = rng_.chance(0.5)};
  const auto done = co_await client_.call([&](FileSystem& files, CallNumber number) -> awaitable<Result<void>> {
    if (call == Call::xattr && value == 0) co_return co_await files.remove_xattr(file.ino, kXattrName, number);
    if (call == Call::xattr)
      co_return co_await files.set_xattr(file.ino, kXattrName, std::string(value, 'v'), SetXattr::any, number);
    CO_TRY_VOID(co_await files.set_attributes(file.ino, set, number));
    files.accessed(file.ino);
    co_return Result<void>();
  });
  model_.end(change, done.code(), {Errc::no_attribute});
  ok(done, open, {Errc::no_attribute});
}

}  // namespace chordfs::swarm
