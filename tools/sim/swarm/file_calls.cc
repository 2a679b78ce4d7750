// The calls of a Program on its open files.
#include <fmt/format.h>

#include <algorithm>
#include <numeric>

#include "tools/sim/swarm/program.h"

namespace chordfs::swarm {

namespace {
constexpr std::size_t kRecordBytesMin = 12, kRecordBytesMax = 3000, kLogRecordsMax = 150;
constexpr std::size_t kLogBytesMax = kLogRecordsMax * kRecordBytesMax * 2;
/// Copies that are delayed may each double the possible values of a range. Beyond so many, the copy may have any.
constexpr std::size_t kCopiedVersionsMax = 64;
constexpr std::uint64_t kPageDirtyMillisecondsMax = 2000;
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
        const auto bytes =
            rng_.chance(0.05) ? length : std::min(length, log_uniform(rng_, 8, run_.config.scattered_bytes_max));
        co_await write(open, offset, bytes);
      }
      co_return;
    case Call::stream:
      for (auto left = log_uniform(rng_, 1, 12), length = log_uniform(rng_, 512, 16384); left > 0; --left) {
        if (open.position >= run_.config.file_bytes_max) open.position = 0;
        co_await write(open, std::exchange(open.position, open.position + length), length);
      }
      co_return;
    case Call::read:
      if (rng_.chance(0.15)) co_return co_await read_once(*open.file);
      co_return co_await read(open);
    case Call::stat:
      co_return co_await stat(open);
    case Call::seek:
      co_return co_await seek(open);
    case Call::truncate:
      co_return co_await truncate(open, draw_range().first);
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
      const auto begun = begin(fmt::format("read log {:x}", open.file->ino), &open);
      call_.read_to = kLogBytesMax;
      const auto bytes =
          co_await invoke([&](FileSystem& files, CallNumber) { return files.read(open.handle, 0, kLogBytesMax); });
      if (ok(bytes)) model_.check_log(*open.file, bytes->view(), reader(begun));
      co_return;
    }
    case Call::close:
      co_return co_await close(open);
    case Call::flush:
      co_return co_await flush(open, call);
    case Call::fsync:
      co_return co_await fsync(open);
    case Call::lock:
      co_return co_await on_lock(open);
    case Call::xattr:
    case Call::chmod:
      co_return co_await set_attribute(call, open);
    default:
      co_return;
  }
}

awaitable<std::optional<Handle>> Program::open_handle(File& file, Access access) {
  const auto opened =
      co_await invoke([&](FileSystem& files, CallNumber call) { return files.open(file.ino, call, access); });
  if (is_gone(file, opened.code()) || !ok(opened)) co_return std::nullopt;
  if (!opened->unchanged) client_.pages.invalidate(file.ino);
  co_return opened->handle;
}

awaitable<Program::Open*> Program::open(File& file) {
  begin(fmt::format("open {:x}", file.ino));
  const auto handle = co_await open_handle(file, Access::read_write);
  co_return handle ? &add_open(*handle, file) : nullptr;
}

Program::Open& Program::add_open(Handle handle, File& file) {
  ++client_.write_handles[file.ino];
  client_.check_page_cache(run_, file);
  return open_.emplace_back(handle, &file, call_.begun);
}

awaitable<void> Program::close(Open& open) {
  if (run_.config.calls.has(Call::fsync) && rng_.chance(0.5)) co_await fsync(open);
  if (open.lock != nullptr) open.lock->released = model_.now();
  co_await flush(open, Call::close);
  --client_.write_handles[open.file->ino];
  std::ignore = co_await client_.release(open.handle);
  model_.locks().closed(client_.id(), open.file->ino, open.handle);
  open_.remove_if([&](const Open& one) { return &one == &open; });
}

awaitable<void> Program::flush(Open& open, Call how) {
  co_await flush_pages(*open.file);
  const auto begun = begin(fmt::format("{} {:x}", how == Call::close ? "close" : "flush", open.file->ino), &open);
  const auto done = co_await invoke([&](FileSystem& files, CallNumber) {
    return how == Call::close ? files.close(open.handle, open.handle) : files.flush(open.handle);
  });
  if (!ok(done)) co_return;
  if (client_.options().has_delegations)
    model_.changes().closed(client_.id(), open.file->ino, begun);
  else
    model_.changes().written_through(client_.id(), open.file->ino, begun);
}

awaitable<void> Program::flush_pages(const File& file) {
  return client_.pages.flush(file.ino, run_.ring.world().runtime());
}

/// As `cat` does. The close of a read-only handle flushes nothing, so the model hears nothing of it.
awaitable<void> Program::read_once(File& file) {
  const auto begun = begin(fmt::format("open {:x} to read", file.ino));
  const auto access = rng_.chance(0.5) ? Access::read_only : Access::execute;
  const auto handle = co_await open_handle(file, access);
  if (!handle) co_return;
  Open open{*handle, &file, begun};
  co_await read(open);
  // Its pages may outlast a lease meanwhile.
  if (run_.config.faults == FaultMode::any && rng_.chance(0.2)) {
    co_await sleep(rng_.between({}, 2s));
    co_await read(open);
  }
  begin(fmt::format("close {:x} after reading", file.ino), &open);
  ok(co_await invoke([&](FileSystem& files, CallNumber) { return files.close(open.handle, open.handle); }));
  std::ignore = co_await client_.release(open.handle);
}

awaitable<void> Program::write(Open& open, std::uint64_t offset, std::size_t length, Source source) {
  auto& file = *open.file;
  const InodeLock locked(client_, file.ino);
  if (!locked) co_return;
  const bool is_mapped = source == Source::mapping;
  if (is_mapped) co_await flush_pages(file);
  const auto pattern = draw_pattern(rng_);
  begin(fmt::format("write {:x} from {} to {}: {:x}{}", file.ino, offset, offset + length, pattern,
                    is_mapped ? ", mapped" : ""),
        &open);
  const auto change = begin_change({{file.ino}, {&file.bytes}, is_mapped ? Cached::dirty_page : Cached::dirty});
  change->ignores_conflicts = is_mapped;
  file.bytes.add(offset, offset + length, pattern, change);
  file.size.add(0, offset + length, 1, change);
  const auto bytes = Bytes::take(std::string(pattern_bytes(pattern, offset, length)));
  if (is_mapped) {
    const auto pages = std::make_shared<LockTable::Pages>();
    open.dirty_pages = pages;
    model_.locks().note_mapped(file.ino);
    client_.pages.set_dirty(file.ino, [=, this, &open] {
      pages->held_up_at = run_.ring.world().now() + kPageHeldUpAfter;
      return write_pages(open, {offset, bytes}, change);
    });
    if (!client_.options().has_page_cache || rng_.chance(0.3)) co_return co_await flush_pages(file);
    run_.ring.world().after(Duration(1ms) * log_uniform(rng_, 1, kPageDirtyMillisecondsMax),
                            [this, &file] { client_.pages.start_write_back(file.ino); });
    co_return;
  }
  const auto generation = client_.pages.generation(file.ino);
  const bool tries = rng_.chance(0.5);
  const auto done = co_await invoke([&](FileSystem& files, CallNumber call) -> awaitable<Result<void>> {
    if (tries && files.try_write(open.handle, offset, bytes, Placing::at_offset, call)) co_return Result<void>();
    co_return co_await files.write(open.handle, offset, bytes, call);
  });
  if (ok(done) && change->ended == kNever) client_.pages.fill(file.ino, generation, {offset, bytes});
  end_write(open, change, done.code());
}

awaitable<void> Program::write_pages(const Open& open, PageCache::Range range, ChangePtr change) {
  client_.failures.begin_page_write(open.file->ino, open.opened);
  // The pages may begin with outdated bytes, which must not reach the file.
  const auto outdated = rng_.chance(0.5) ? range.offset % kPageBytes : 0, end = range.offset + range.bytes.size();
  const auto pages = Bytes::take(std::string(outdated, '?') + std::string(range.bytes.view()));
  const auto middle = std::midpoint(range.offset, end);
  const PageChanges changes{{{range.offset, middle}, {middle, end}}};
  const auto done = co_await client_.call([&](FileSystem& files, CallNumber call) {
    return files.write(open.handle, range.offset - outdated, pages, call, Source::mapping,
                       outdated > 0 ? &changes : nullptr);
  });
  client_.failures.end_page_write(open.file->ino);
  model_.changes().end(change, done.code() == Errc::cancelled ? Errc::cancelled : Errc::ok);
}

void Program::end_write(const Open& open, const ChangePtr& change, Errc code) {
  model_.changes().end(change, code);
  if (code != Errc::ok) return;
  if (open.lock != nullptr && open.lock->taken < change->begun)
    run_.ring.violation(
        fmt::format("W9: mount {} writes {:x} under a lock that another has taken", client_.id(), open.file->ino));
  if (!open.file->is_log) run_.file_changed(*open.file);
}

awaitable<void> Program::append(Open& open) {
  auto& file = *open.file;
  const InodeLock locked(client_, file.ino);
  if (!locked || file.records.size() >= kLogRecordsMax) co_return;
  const auto draw_length = [this] { return log_uniform(rng_, kRecordBytesMin, kRecordBytesMax); };
  const auto length = draw_length(), rest = rng_.chance(0.2) ? draw_length() : 0;
  const Footprint footprint{{file.ino}, {}, Cached::dirty};
  auto& changes = model_.changes();
  const auto first = changes.begin(client_.id(), footprint);
  const auto code = co_await append_record(open, first, length, rest, rest == 0);
  // Other faults may take the answer to an attempt that has succeeded.
  const auto refusal = run_.config.only_refuses_writes() ? Errc::disk_full : Errc::over_quota;
  if (code != Errc::ok) co_return changes.end(first, code, {refusal});
  if (rest == 0) co_return end_write(open, first, code);
  // The kernel splits a large write(2). If the second part fails, the first is a short write.
  const auto second = changes.begin(client_.id(), footprint);
  const auto second_code = co_await append_record(open, second, rest, 0, false);
  changes.end(second, second_code, {refusal});
  changes.end(first, code);
  if (second_code == Errc::ok) co_return;
  changes.footprint(*first).cached = Cached::dirty_page;
  first->delayed = first->begun;
  first->caught_up = kNever;
}

awaitable<Errc> Program::append_record(Open& open, ChangePtr change, std::size_t length, std::size_t rest,
                                       bool is_whole) {
  const auto number = open.file->records.size();
  begin(fmt::format("append record {} of {} bytes to {:x}, before {} more", number, length, open.file->ino, rest),
        &open);
  if (is_whole) change_ = change;
  open.file->records.push_back({length, std::move(change)});
  const auto bytes = Bytes::take(record_bytes(number, length));
  const auto source = rng_.chance(0.2) ? Source::synchronous_call : Source::call;
  const bool tries = source == Source::call && rest == 0 && rng_.chance(0.5);
  const auto done = co_await invoke([&](FileSystem& files, CallNumber call) -> awaitable<Result<void>> {
    if (tries && files.try_write(open.handle, 0, bytes, Placing::at_end, call)) co_return Result<void>();
    co_return co_await files.append(open.handle, 0, bytes, rest, call, source);
  });
  ok(done);
  co_return done.code();
}

awaitable<void> Program::read(Open& open) {
  client_.check_page_cache(run_, *open.file);
  auto [offset, length] = rng_.chance(0.3) ? std::pair(std::uint64_t{0}, run_.config.file_bytes_max) : draw_range();
  for (auto left = rng_.chance(0.2) ? 6 : 1; left > 0; --left, offset += length) {
    const auto begun = begin(fmt::format("read {:x} from {} to {}", open.file->ino, offset, offset + length), &open);
    call_.read_from = offset;
    call_.read_to = offset + length;
    const auto generation = client_.pages.generation(open.file->ino);
    const bool is_changing = client_.changing.contains(open.file->ino);
    const auto bytes =
        co_await invoke([&](FileSystem& files, CallNumber) { return files.read(open.handle, offset, length); });
    if (!ok(bytes)) co_return;
    if (!is_changing) client_.pages.fill(open.file->ino, generation, {offset, *bytes});
    model_.check_read(*open.file, offset, length, bytes->view(), reader(begun));
    if (bytes->size() < length) co_return;
  }
}

awaitable<void> Program::stat(Open& open) {
  const auto begun = begin(fmt::format("stat {:x}", open.file->ino), &open);
  const auto attr =
      co_await invoke([&](FileSystem& files, CallNumber) { return files.get_attributes(open.file->ino); });
  if (!ok(attr)) co_return;
  model_.check_attributes(*open.file, *attr, reader(begun));
  const auto value =
      co_await invoke([&](FileSystem& files, CallNumber) { return files.get_xattr(open.file->ino, kXattrName); });
  if (ok(value, {Errc::no_attribute}) || value.code() == Errc::no_attribute)
    model_.check_value(*open.file, &File::xattr, value ? value->size() : 0, reader(begun));
}

/// Goes from data to hole and on, as a program that copies a sparse file does.
awaitable<void> Program::seek(Open& open) {
  std::optional offset = draw_range().first;
  for (auto left = log_uniform(rng_, 1, 16); left > 0 && offset; --left) {
    const auto what = left % 2 == 1 ? Seek::data : Seek::hole;
    const auto begun = begin(fmt::format("seek in {:x} from {}", open.file->ino, *offset), &open);
    const auto found =
        co_await invoke([&](FileSystem& files, CallNumber) { return files.seek(open.handle, *offset, what); });
    if (!ok(found)) co_return;
    if (what == Seek::data) model_.check_hole(*open.file, *offset, found->value_or(kNoEnd), reader(begun));
    offset = *found;
  }
}

awaitable<void> Program::truncate(Open& open, std::uint64_t size) {
  auto& file = *open.file;
  const InodeLock locked(client_, file.ino);
  if (!locked) co_return;
  co_await flush_pages(file);
  begin(fmt::format("truncate {:x} to {}", file.ino, size), &open);
  const auto change = begin_change({{file.ino}, {&file.bytes}});
  file.bytes.add(size, kNoEnd, 0, change);
  file.size.add(0, size, 1, change);
  file.size.add(size, kNoEnd, 0, change);
  const SetAttributes set{.size = size, .goes_on = rng_.chance(0.5)};
  const auto done =
      co_await invoke([&](FileSystem& files, CallNumber call) { return files.set_attributes(file.ino, set, call); });
  model_.changes().end(change, done.code());
  if (ok(done)) run_.file_changed(file);
}

awaitable<void> Program::allocate(Open& open) {
  using enum Allocate;
  auto& file = *open.file;
  const InodeLock locked(client_, file.ino);
  if (!locked) co_return;
  co_await flush_pages(file);
  constexpr std::array kModes{extend, keep, hole, hole, hole, zero, zero_keep};
  const auto how = pick(rng_, kModes);
  const auto [offset, length] = draw_range();
  begin(
      fmt::format("fallocate {:x} from {} to {}, mode {}", file.ino, offset, offset + length, std::to_underlying(how)),
      &open);
  const auto change = begin_change({{file.ino}, {&file.bytes}});
  if (how != extend && how != keep) file.bytes.add(offset, offset + length, 0, change);
  if (how == extend || how == zero) file.size.add(0, offset + length, 1, change);
  const auto done = co_await invoke(
      [&](FileSystem& files, CallNumber call) { return files.allocate(open.handle, offset, length, how, call); });
  end_write(open, change, done.code());
  ok(done);
}

awaitable<void> Program::copy(Open& from, Open& to) {
  auto &source = *from.file, &target = *to.file;
  const auto [from_offset, length] = draw_range();
  const auto to_offset = rng_.chance(0.5) ? from_offset : draw_range().first;
  const InodeLock locked(client_, target.ino);
  const bool overlaps = &source == &target && from_offset < to_offset + length && to_offset < from_offset + length;
  if (!locked || source.is_log || overlaps) co_return;
  for (const auto* file : {&source, &target}) co_await flush_pages(*file);
  const auto begun = begin(fmt::format("copy {} bytes from {:x} at {} to {:x} at {}", length, source.ino, from_offset,
                                       target.ino, to_offset));
  const auto change = begin_change({{target.ino}, {&target.bytes}, Cached::dirty});
  target.bytes.add(to_offset, to_offset + length, History::kAny, change);
  target.size.add(0, to_offset + length, 1, change);
  const auto copied = co_await invoke([&](FileSystem& files, CallNumber call) {
    return files.copy(from.handle, from_offset, to.handle, to_offset, length, call);
  });
  model_.changes().end(change, copied.code(), {Errc::not_supported});
  target.bytes.retract(change);
  target.size.retract(change);
  const auto reached = copied.value_or(length);
  for (const auto& run : source.bytes.possible(from_offset, from_offset + reached, reader(begun))) {
    const auto first = run.from - from_offset + to_offset, end = run.to - from_offset + to_offset;
    if (run.versions.size() > kCopiedVersionsMax)
      target.bytes.add(first, end, History::kAny, change);
    else
      for (const auto& version : run.versions)
        target.bytes.add(first, end, moved_pattern(version.value, from_offset, to_offset), change);
  }
  if (reached > 0) target.size.add(0, to_offset + reached, 1, change);
  // The error may be that of either handle.
  call_.inodes = {target.ino, source.ino};
  call_.reports_since = std::min(from.opened, to.opened);
  ok(copied, {Errc::not_supported});
}

awaitable<void> Program::fsync(Open& open) {
  const auto ino = open.file->ino;
  co_await flush_pages(*open.file);
  begin(fmt::format("fsync {:x}", ino), &open);
  end_sync(ino,
           co_await invoke([&](FileSystem& files, CallNumber call) { return files.sync(open.handle, ino, call); }));
}

awaitable<void> Program::set_attribute(Call call, Open& open) {
  auto& file = *open.file;
  const InodeLock locked(client_, file.ino);
  if (!locked) co_return;
  const auto value = call == Call::chmod ? rng_.below(64) : rng_.chance(0.3) ? 0 : 1 + rng_.below(300);
  begin(fmt::format("set the {} of {:x} to {}", call == Call::chmod ? "mode" : "xattr", file.ino, value), &open);
  const SetAttributes set{.mode = kFirstMode ^ static_cast<std::uint32_t>(value), .mtime_now = rng_.chance(0.5)};
  auto& field = call == Call::chmod ? file.mode : file.xattr;
  const auto change = begin_change({{file.ino},
                                    {&field, call == Call::chmod && set.mtime_now ? &file.bytes : &field},
                                    call == Call::chmod ? Cached::dirty : Cached::in_journal});
  change->yields = call == Call::chmod;
  change->ignores_conflicts = call == Call::chmod && !supports(run_.config.ring.level, feature::kRevokedAttributes);
  change->is_replayed = call == Call::xattr || !supports(run_.config.ring.level, feature::kChangeCounters);
  field.add(0, 1, value, change);
  const auto done = co_await invoke([&](FileSystem& files, CallNumber number) -> awaitable<Result<void>> {
    if (call == Call::xattr && value == 0) co_return co_await files.remove_xattr(file.ino, kXattrName, number);
    if (call == Call::xattr)
      co_return co_await files.set_xattr(file.ino, kXattrName, std::string(value, 'v'), SetXattr::any, number);
    CO_TRY_VOID(co_await files.set_attributes(file.ino, set, number));
    files.accessed(file.ino);
    co_return Result<void>();
  });
  model_.changes().end(change, done.code(), {Errc::no_attribute});
  if (ok(done, {Errc::no_attribute}) && !file.is_log) run_.file_changed(file);
}

}  // namespace chordfs::swarm
