#include "tools/cli/roll_back.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <vector>

#include "proto/base/at_once.h"
#include "tools/cli/local_file.h"
#include "tools/cli/progress.h"
#include "tools/cli/tree.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kCopiedAtOnce = 16;

class RollBack {
 public:
  explicit RollBack(FileSystem& files) : files_(files) {}

  awaitable<Result<RolledBack>> run(wire::Attr then, wire::Attr today, std::string path) {
    dirs_.push_back({std::move(then), today.ino(), std::move(path)});
    for (std::size_t i = 0; i < dirs_.size(); ++i) CO_TRY_VOID(co_await fill(dirs_[i]));
    for (const auto& [ino, flags] : flags_) {
      SetAttributes set;
      set.flags = flags;
      CO_TRY_VOID(co_await files_.set_attributes(ino, set));
    }
    // Last, because each name that comes or goes moves a directory's time, and a flag may forbid it.
    for (const auto& dir : dirs_)
      if (auto done = co_await adorn(dir.then, dir.today); !done) co_return about(dir.path, done.error());
    show_status("");
    co_return counts_;
  }

 private:
  struct Directory {
    wire::Attr then;
    Ino today = 0;
    std::string path;
  };
  using Entries = std::map<std::string, wire::Attr>;

  awaitable<Result<void>> fill(Directory dir) {
    CO_TRY(const auto then, co_await read_entries(files_, dir.then.ino()));
    CO_TRY(auto today, co_await read_entries(files_, dir.today));
    for (const auto& [name, attr] : Entries(today)) {
      if (const auto old = then.find(name); old != then.end() && old->second.type() == attr.type()) continue;
      CO_TRY_VOID(co_await remove_all(files_, {dir.today, name}, joined(dir.path, name)));
      today.erase(name);
      ++counts_.removed;
    }
    // The names of one file come one after the other: the first makes what the others link to.
    std::vector<const Entries::value_type*> single, linked;
    for (const auto& entry : then)
      (entry.second.type() != wire::FILE_DIRECTORY && entry.second.nlink() > 1 ? linked : single).push_back(&entry);
    for (const auto* some : {&single, &linked})
      CO_TRY_VOID(co_await at_once(files_.client().runtime(), some->size(), some == &single ? kCopiedAtOnce : 1,
                                   [&](std::size_t i) -> awaitable<Result<void>> {
                                     const auto& [name, attr] = *(*some)[i];
                                     const auto there = today.find(name);
                                     const auto done = co_await bring_back(
                                         dir, name, attr, there == today.end() ? wire::Attr() : there->second);
                                     co_return done ? done : about(joined(dir.path, name), done.error());
                                   }));
    show_status(fmt::format("{} copied, {} unchanged", counts_.copied, counts_.unchanged));
    co_return Result<void>();
  }

  /// `today`: what has the name, of the same type; without an inode number: nothing.
  awaitable<Result<void>> bring_back(const Directory& dir, std::string name, wire::Attr then, wire::Attr today) {
    if (then.type() == wire::FILE_DIRECTORY) {
      if (today.ino() == 0) {
        CO_TRY(today, co_await make(then, {dir.today, name}));
      }
      dirs_.push_back({std::move(then), today.ino(), joined(dir.path, name)});
      co_return Result<void>();
    }
    const auto twin = links_.find(then.ino());
    const bool stays = twin != links_.end()
                           ? twin->second == today.ino()
                           : today.ino() == files_.origin_of(then.ino()) && today.version() == then.version();
    ++(stays ? counts_.unchanged : counts_.copied);
    if (!stays) {
      const EntryPlace beside{dir.today, fmt::format(".chordfs-restore-{:016x}", files_.client().runtime().random())};
      CO_TRY(today,
             co_await (twin != links_.end() ? files_.link(twin->second, beside.dir, beside.name) : copy(then, beside)));
      CO_TRY_VOID(co_await files_.rename(dir.today, beside.name, dir.today, name, Rename::plain, {}, 0, caller().uid));
      if (then.flags() != today.flags()) flags_[today.ino()] = then.flags();
    }
    if (then.nlink() > 1) links_[then.ino()] = today.ino();
    co_return Result<void>();
  }

  /// Only for its owner, until it has its own mode.
  awaitable<Result<wire::Attr>> make(wire::Attr then, EntryPlace place) {
    NewObject object{.type = then.type(), .mode = then.mode() & 0700, .rdev = then.rdev(), .target = {}};
    if (then.type() == wire::FILE_SYMLINK) {
      object.mode = then.mode();
      CO_TRY(object.target, co_await files_.read_link(then.ino()));
    }
    co_return co_await files_.make(place.dir, place.name, std::move(object), {.uid = then.uid(), .gid = then.gid()});
  }

  awaitable<Result<wire::Attr>> copy(wire::Attr then, EntryPlace place) {
    CO_TRY(auto made, co_await make(then, std::move(place)));
    if (then.type() == wire::FILE_REGULAR && then.size() > 0) {
      CO_TRY(const auto from, co_await files_.open(then.ino()));
      const auto to = co_await files_.open(made.ino());
      const auto done = to ? co_await copy_contents(from, *to) : to.error();
      co_await files_.release(from.handle);
      if (to) co_await files_.release(to->handle);
      CO_TRY_VOID(done);
    }
    then.set_flags(made.flags());
    CO_TRY_VOID(co_await adorn(then, made.ino()));
    co_return made;
  }

  awaitable<Result<void>> copy_contents(const Opened& from, const Opened& to) {
    for (std::uint64_t at = 0;;) {
      CO_TRY(const auto data, co_await files_.seek(from.handle, at, Seek::data));
      if (!data) break;
      CO_TRY(const auto hole, co_await files_.seek(from.handle, *data, Seek::hole));
      for (at = *data; at < hole.value_or(0);) {
        auto copied = co_await files_.copy(from.handle, at, to.handle, at, *hole - at);
        if (copied.code() == Errc::not_supported) {
          CO_TRY(auto bytes, co_await files_.read(from.handle, at, std::min<std::uint64_t>(*hole - at, kPieceBytes)));
          copied = bytes.size();
          CO_TRY_VOID(co_await files_.write(to.handle, at, std::move(bytes)));
        }
        CO_TRY_VOID(copied);
        if (*copied == 0) co_return Error{Errc::io_error, "it ends before its size"};
        at += *copied;
      }
    }
    CO_TRY_VOID(co_await files_.flush(to.handle));
    SetAttributes size;
    size.size = from.attr.size();
    CO_TRY_VOID(co_await files_.set_attributes(to.attr.ino(), size));
    co_return Result<void>();
  }

  /// All but the contents.
  awaitable<Result<void>> adorn(wire::Attr then, Ino ino) {
    CO_TRY(const auto names, co_await files_.list_xattrs(then.ino()));
    CO_TRY(const auto there, co_await files_.list_xattrs(ino));
    for (const auto& name : there)
      if (std::ranges::count(names, name) == 0) CO_TRY_VOID(co_await files_.remove_xattr(ino, name));
    for (const auto& name : names) {
      CO_TRY(auto value, co_await files_.get_xattr(then.ino(), name));
      CO_TRY_VOID(co_await files_.set_xattr(ino, name, std::move(value), SetXattr::any));
    }
    SetAttributes set;
    set.mode = then.mode();
    set.uid = then.uid();
    set.gid = then.gid();
    set.atime = then.atime();
    set.mtime = then.mtime();
    set.flags = then.flags();
    CO_TRY_VOID(co_await files_.set_attributes(ino, set));
    co_return Result<void>();
  }

  FileSystem& files_;
  std::vector<Directory> dirs_;
  std::map<Ino, Ino> links_;            ///< Files with several names: what stands for each today.
  std::map<Ino, std::uint32_t> flags_;  ///< Of files, set once they have all their names: an immutable one gets none.
  RolledBack counts_;
};
}  // namespace

awaitable<Result<RolledBack>> roll_back(FileSystem& files, wire::Attr then, wire::Attr today, std::string path) {
  RollBack all(files);
  co_return co_await all.run(std::move(then), std::move(today), std::move(path));
}

}  // namespace chordfs::cli
