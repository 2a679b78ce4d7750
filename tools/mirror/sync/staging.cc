#include "tools/mirror/sync/staging.h"

#include <fmt/format.h>

#include <cstdlib>

#include "proto/base/at_once.h"
#include "proto/wire/posix/inode_flags.h"

namespace chordfs::mirror {

namespace {
constexpr std::size_t kRemovedAtOnce = 32, kRemovedPerPage = 512;
}  // namespace

awaitable<Result<wire::Attr>> look_up(FileSystem& files, fs::EntryPlace place) {
  auto attr = co_await files.lookup(place.dir, std::move(place.name));
  co_return attr.code() == Errc::not_found ? wire::Attr() : std::move(attr);
}

awaitable<Result<void>> set_flags(FileSystem& files, Ino ino, std::uint32_t flags) {
  CO_TRY_VOID(co_await files.set_attributes(ino, {.flags = flags}));
  co_return Result<void>();
}

awaitable<Result<void>> Staging::open() {
  CO_TRY(const auto found, co_await look_up(files_, place_));
  dir_ = found.ino();
  is_resumed_ = dir_ != 0;
  co_return Result<void>();
}

awaitable<Result<fs::EntryPlace>> Staging::place_for(Kind kind, Ino ino) {
  const auto turn = co_await making_.acquire();
  if (dir_ == 0) {
    CO_TRY(const auto made,
           co_await files_.make(place_.dir, place_.name, {.type = wire::FILE_DIRECTORY, .mode = 0700}, {}));
    dir_ = made.ino();
  }
  co_return fs::EntryPlace{dir_, fmt::format("{}{:x}", static_cast<char>(kind), ino)};
}

awaitable<Result<void>> Staging::put_number(fs::EntryPlace place, std::uint64_t number) {
  const auto draft = fmt::format("n{:x}", files_.client().runtime().random());
  CO_TRY_VOID(co_await files_.make(place.dir, draft, {.type = wire::FILE_FIFO, .rdev = number}, {}));
  CO_TRY_VOID(co_await files_.rename(place.dir, draft, place.dir, place.name, Rename::plain));
  co_return co_await files_.sync_directory(place.dir);
}

awaitable<Result<std::uint64_t>> Staging::checkpoint(Ino ino) {
  if (!is_resumed_) co_return std::uint64_t{0};
  CO_TRY(auto place, co_await place_for(Kind::checkpoint, ino));
  CO_TRY(const auto found, co_await look_up(files_, std::move(place)));
  co_return found.rdev();
}

awaitable<Result<void>> Staging::set_checkpoint(Ino ino, std::uint64_t offset) {
  CO_TRY(auto place, co_await place_for(Kind::checkpoint, ino));
  co_return co_await put_number(std::move(place), offset);
}

awaitable<Result<void>> Staging::unlock(const wire::Attr& attr) {
  if ((attr.flags() & kFlagsSticking) == 0) co_return Result<void>();
  const auto turn = co_await flagging_.acquire();
  CO_TRY(const auto place, co_await place_for(Kind::flags, attr.ino()));
  CO_TRY(const auto noted, co_await look_up(files_, place));
  if (noted.ino() == 0) CO_TRY_VOID(co_await put_number(place, attr.flags()));
  co_return co_await set_flags(files_, attr.ino(), attr.flags() & ~kFlagsSticking);
}

awaitable<Result<void>> Staging::set_flags_last(Ino ino, std::uint32_t flags) {
  const auto turn = co_await flagging_.acquire();
  CO_TRY(auto place, co_await place_for(Kind::flags, ino));
  co_return co_await put_number(std::move(place), flags);
}

/// Directories come one at a time, so that the tasks do not multiply with the depth.
awaitable<Result<void>> Staging::for_each_entry(Ino dir, EachEntry each) {
  for (std::uint64_t cookie = 0;;) {
    CO_TRY(const auto page, co_await files_.read_directory(dir, cookie, kRemovedPerPage, true));
    if (page.empty()) co_return Result<void>();
    cookie = page.back().cookie;
    for (const bool directories : {false, true})
      CO_TRY_VOID(co_await at_once(files_.client().runtime(), page.size(), directories ? 1 : kRemovedAtOnce,
                                   [&](std::size_t i) -> awaitable<Result<void>> {
                                     CO_TRY_VOID(transfer_.check());
                                     if ((page[i].type == wire::FILE_DIRECTORY) != directories)
                                       co_return Result<void>();
                                     CO_TRY(const auto attr, co_await files_.get_attributes(page[i].ino));
                                     co_return co_await each({dir, page[i].name}, attr);
                                   }));
  }
}

awaitable<Result<void>> Staging::remove_tree(const fs::EntryPlace& place, const wire::Attr& attr) {
  CO_TRY_VOID(co_await unlock(attr));
  if (!is_directory(attr)) co_return co_await files_.unlink(place.dir, place.name);
  CO_TRY_VOID(co_await for_each_entry(attr.ino(), std::bind_front(&Staging::remove_tree, this)));
  if (attr.has_snapshots()) co_return co_await set_aside_(place, attr.ino());
  co_return co_await files_.remove_directory(place.dir, place.name);
}

awaitable<Result<void>> Staging::close() {
  if (dir_ == 0) co_return Result<void>();
  // Arcs lose unsynced changes independently, and a new name must not be lost once the staged one is gone.
  CO_TRY_VOID(co_await files_.sync_all());
  CO_TRY_VOID(co_await for_each_entry(
      dir_, [this](const fs::EntryPlace& place, const wire::Attr& attr) -> awaitable<Result<void>> {
        if (place.name.starts_with(static_cast<char>(Kind::flags))) co_return Result<void>();
        co_return co_await remove_tree(place, attr);
      }));
  CO_TRY_VOID(co_await for_each_entry(
      dir_, [this](const fs::EntryPlace& place, const wire::Attr& attr) -> awaitable<Result<void>> {
        const Ino ino = std::strtoull(place.name.substr(1).c_str(), nullptr, 16);
        const auto done = co_await set_flags(files_, ino, static_cast<std::uint32_t>(attr.rdev()));
        if (done.code() != Errc::bad_handle && done.code() != Errc::not_found) CO_TRY_VOID(done);
        CO_TRY_VOID(co_await files_.sync_directory(ino));
        co_return co_await files_.unlink(place.dir, place.name);
      }));
  co_return co_await files_.remove_directory(place_.dir, place_.name);
}

}  // namespace chordfs::mirror
