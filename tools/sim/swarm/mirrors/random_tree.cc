#include "tools/sim/swarm/mirrors/random_tree.h"

#include <fmt/format.h>

#include <map>
#include <set>
#include <vector>

#include "proto/snapshots/tree_view.h"
#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/xattrs.h"
#include "proto/wire/settings.h"
#include "tools/sim/load/books.h"
#include "tools/sim/swarm/config.h"

namespace chordfs::swarm {

namespace {
constexpr std::uint64_t kRandomFileBytes = 100'000, kRandomNames = 6;

struct TreeEntry {
  fs::EntryPlace place;
  wire::Attr attr;
};
using Listing = std::map<std::string, TreeEntry>;

/// Returns true if the inode is this directory or one above it, which makes a loop.
bool is_above(const Listing& all, std::string path, Ino ino) {
  for (; !path.empty(); path.resize(path.rfind('/')))
    if (all.at(path).attr.ino() == ino) return true;
  return all.at("").attr.ino() == ino;
}

bool is_lost(const Result<wire::Attr>& attr) {
  return attr ? attr->nlink() == 0 : removed_meanwhile(attr.code());
}

awaitable<Result<Listing>> list_tree(FileSystem& files, Ino top, Damage damage = Damage::none) {
  Listing all;
  CO_TRY(all[""].attr, co_await files.get_attributes(top));
  // Each path sorts after its directory, so the loop comes to what it inserts.
  for (const auto& [path, dir] : all)
    for (std::uint64_t cookie = 0; is_directory(dir.attr);) {
      CO_TRY(const auto page, co_await files.read_directory(dir.attr.ino(), cookie, 100, true));
      if (page.empty()) break;
      cookie = page.back().cookie;
      for (const auto& entry : page) {
        auto attr = co_await files.get_attributes(entry.ino);
        if (damage == Damage::expected && is_lost(attr)) continue;
        CO_TRY_VOID(attr);
        if (damage == Damage::expected && is_above(all, path, entry.ino)) continue;
        all[path + "/" + entry.name] = {{dir.attr.ino(), entry.name}, *std::move(attr)};
      }
    }
  co_return all;
}

/// It has entries for the owner, one user, the group, the mask and others.
std::string random_acl(Rng& rng) {
  std::string value{2, 0, 0, 0};
  for (const char tag : {'\x01', '\x02', '\x04', '\x10', '\x20'}) {
    value += {tag, 0, static_cast<char>(rng.below(8)), 0};
    value += tag == 2 ? std::string{kUserInAcls, 0, 0, 0} : std::string(4, '\xff');
  }
  return value;
}

awaitable<Result<void>> change_contents(FileSystem& files, Rng& rng, wire::Attr file) {
  if (file.type() != wire::FILE_REGULAR) co_return Result<void>();
  CO_TRY(const auto opened, co_await files.open(file.ino()));
  const auto offset = log_uniform(rng, 1, kRandomFileBytes) - 1, length = log_uniform(rng, 1, kRandomFileBytes);
  std::string bytes(length, '\0');
  for (auto& byte : bytes) byte = static_cast<char>(rng.next());
  if (const auto kind = rng.below(6); kind == 0)
    std::ignore = co_await files.allocate(opened.handle, offset, length, Allocate::hole);
  else if (kind == 1)
    std::ignore = co_await files.set_attributes(file.ino(), {.size = offset});
  else
    std::ignore = co_await files.write(opened.handle, offset, Bytes::take(std::move(bytes)));
  co_await files.release(opened.handle);
  if (rng.chance(0.4)) CO_TRY_VOID(co_await files.set_attributes(file.ino(), {.mtime = file.mtime()}));
  co_return Result<void>();
}

awaitable<Result<void>> change_attributes(FileSystem& files, Rng& rng, Ino ino) {
  const std::array<std::string, 4> names{"user.a", "user.b", std::string(kAccessAcl), std::string(kDefaultAcl)};
  constexpr std::array<std::uint32_t, 5> kFlags{0, 0, kFlagImmutable, kFlagAppend, kFlagNoDump};
  const auto number = static_cast<std::uint32_t>(rng.below(010000));
  const auto kind = rng.below(7);
  if (kind > 4) {
    constexpr std::array<std::uint32_t, 5> kModes{0700, 0750, 0755, 0705, 0755};
    CO_TRY_VOID(co_await files.set_attributes(ino, {.mode = pick(rng, kModes)}));
    co_return Result<void>();
  }
  if (kind == 0) {
    const auto& name = pick(rng, names);
    co_return co_await files.set_xattr(ino, name, random_acl(rng), SetXattr::any);
  }
  if (kind == 1) co_return co_await files.remove_xattr(ino, pick(rng, names));
  const auto set = kind == 2 ? SetAttributes{.mode = number, .uid = number, .gid = number / 2}
                             : SetAttributes{.flags = pick(rng, kFlags)};
  CO_TRY_VOID(co_await files.set_attributes(ino, set));
  co_return Result<void>();
}

awaitable<Result<void>> change_one(FileSystem& files, Rng& rng, std::vector<TreeEntry>& known) {
  const auto index = rng.below(known.size());
  const auto [from, attr] = known[index];
  const auto other = pick(rng, known);
  const fs::EntryPlace to{is_directory(other.attr) ? other.attr.ino() : other.place.dir,
                          std::to_string(rng.below(kRandomNames))};
  // A flag that stayed for long would leave few calls that succeed.
  if ((attr.flags() & kFlagsSticking) != 0 && rng.chance(0.6))
    CO_TRY_VOID(co_await files.set_attributes(attr.ino(), {.flags = 0}));
  const auto kind = rng.below(from.dir == 0 ? 6 : 16);
  if (kind < 4) {
    constexpr std::array kTypes{wire::FILE_REGULAR,   wire::FILE_REGULAR, wire::FILE_REGULAR, wire::FILE_DIRECTORY,
                                wire::FILE_DIRECTORY, wire::FILE_SYMLINK, wire::FILE_CHAR};
    NewObject object{.type = pick(rng, kTypes), .mode = 0755};
    if (object.type == wire::FILE_SYMLINK) object.target = std::to_string(rng.next());
    if (object.type == wire::FILE_CHAR) object.rdev = rng.below(1000);
    CO_TRY(const auto made, co_await files.make(to.dir, to.name, object, {}));
    known.push_back({to, made});
    co_return co_await change_contents(files, rng, made);
  }
  if (kind < 6) co_return co_await change_attributes(files, rng, attr.ino());
  if (kind < 9) co_return co_await change_contents(files, rng, attr);
  if (kind < 11) co_return co_await remove_entry(files, from.dir, from.name, attr.type());
  if (kind == 11) {
    CO_TRY_VOID(co_await files.link(attr.ino(), to.dir, to.name));
  } else if (kind == 12 && other.place.dir != 0) {
    CO_TRY_VOID(co_await files.rename(from.dir, from.name, other.place.dir, other.place.name, Rename::exchange));
  } else {
    CO_TRY_VOID(co_await files.rename(from.dir, from.name, to.dir, to.name, Rename::plain));
    known[index].place = to;
  }
  co_return Result<void>();
}

awaitable<Result<std::string>> describe_contents(FileSystem& files, Opened file) {
  constexpr std::uint64_t kPage = 4096;
  std::string text = fmt::format(" size {}", file.attr.size());
  // The first page may be inline on one side only, and then has no holes.
  for (std::uint64_t from = 0, to = kPage;;) {
    CO_TRY(const auto bytes, co_await files.read(file.handle, from, to - from, Destination::program));
    text += fmt::format(" {}+{}:{:x}", from, bytes.size(), crc32c(bytes.view()));
    CO_TRY(const auto data, co_await files.seek(file.handle, to, Seek::data));
    if (!data) co_return text;
    CO_TRY(const auto hole, co_await files.seek(file.handle, *data, Seek::hole));
    from = *data;
    to = hole.value_or(file.attr.size());
  }
}

awaitable<Result<ImageEntry>> describe_inode(FileSystem& files, wire::Attr attr) {
  ImageEntry entry{.attr = attr, .origin = files.origin_of(attr.ino())};
  entry.attributes =
      fmt::format("type {} mode {:o} owner {}:{} mtime {} flags {:x} rdev {} quota {}", static_cast<int>(attr.type()),
                  attr.mode(), attr.uid(), attr.gid(), attr.mtime(), attr.flags(), attr.rdev(), attr.quota().bytes());
  CO_TRY(const auto names, co_await files.list_xattrs(attr.ino()));
  for (const auto& name : names) {
    CO_TRY(const auto value, co_await files.get_xattr(attr.ino(), name));
    entry.attributes += fmt::format(" {}={:x}", name, crc32c(value));
    if (name == kAccessAcl) entry.acl = value;
  }
  Result<std::string> rest = std::string();
  if (attr.type() == wire::FILE_SYMLINK) rest = co_await files.read_link(attr.ino());
  if (attr.type() == wire::FILE_REGULAR) {
    CO_TRY(const auto opened, co_await files.open(attr.ino(), 0, Access::read_only));
    rest = co_await describe_contents(files, opened);
    co_await files.release(opened.handle);
  }
  CO_TRY(entry.contents, std::move(rest));
  co_return entry;
}
}  // namespace

awaitable<Result<void>> change_randomly(FileSystem& files, Rng& rng, std::array<Ino, 2> tops, std::size_t calls,
                                        Damage damage) {
  std::vector<TreeEntry> known;
  for (const auto top : tops) {
    CO_TRY(const auto listing, co_await list_tree(files, top, damage));
    for (const auto& [path, entry] : listing)
      if (top == tops[0] || rng.chance(0.5)) known.push_back(entry);
  }
  for (; calls > 0; --calls)
    if (auto done = co_await change_one(files, rng, known); done.code() == Errc::unavailable) co_return done;
  co_return Result<void>();
}

awaitable<Result<void>> clear_flags(FileSystem& files, Ino top) {
  CO_TRY(const auto listing, co_await list_tree(files, top));
  for (const auto& [path, entry] : listing)
    if (entry.attr.flags() != 0) CO_TRY_VOID(co_await files.set_attributes(entry.attr.ino(), {.flags = 0}));
  co_return Result<void>();
}

awaitable<Result<void>> remove_unreadable(FileSystem& files, Ino top) {
  std::set<Ino> seen{top};
  for (std::vector dirs{top}; !dirs.empty();) {
    const auto dir = dirs.back();
    dirs.pop_back();
    CO_TRY(const auto page, co_await files.read_directory(dir, 0, 1000, false));
    for (const auto& entry : page) {
      const auto attr = co_await files.get_attributes(entry.ino);
      if (is_lost(attr)) continue;
      if (attr && co_await describe_inode(files, *attr)) {
        if (is_directory(*attr) && seen.insert(entry.ino).second) dirs.push_back(entry.ino);
        continue;
      }
      for (const auto ino : {dir, entry.ino}) std::ignore = co_await files.set_attributes(ino, {.flags = 0});
      CO_TRY_VOID(co_await remove_entry(files, dir, entry.name, entry.type));
    }
  }
  co_return Result<void>();
}

awaitable<Result<Ino>> snapshot_top(FileSystem& files, Ino dir, std::string name) {
  CO_TRY(const auto list, co_await files.lookup(dir, std::string(kSnapshotsName)));
  CO_TRY(const auto top, co_await files.lookup(list.ino(), std::move(name)));
  co_return top.ino();
}

awaitable<Result<TreeImage>> read_image(FileSystem& files, Ino top, Damage damage) {
  CO_TRY(const auto listing, co_await list_tree(files, top, damage));
  TreeImage image;
  for (const auto& [path, entry] : listing) {
    CO_TRY(image[path], co_await describe_inode(files, entry.attr));
  }
  co_return image;
}

std::string first_difference(const TreeImage& original, const TreeImage& copy, Links links) {
  for (const auto& [path, entry] : copy)
    if (!original.contains(path)) return path + " is extra";
  std::map<Ino, std::string> first_wanted, first_found;
  for (const auto& [path, wanted] : original) {
    if (!copy.contains(path)) return path + " is missing";
    const auto& found = copy.at(path);
    if (links == Links::compared && first_wanted.try_emplace(wanted.origin, path).first->second !=
                                        first_found.try_emplace(found.origin, path).first->second)
      return path + " has other hard links";
    if (wanted.attributes != found.attributes || wanted.contents != found.contents)
      return fmt::format("{}/ has {}{} instead of {}{}", path, found.attributes, found.contents, wanted.attributes,
                         wanted.contents);
  }
  return {};
}

awaitable<Result<std::string>> compare_trees(FileSystem& files, Ino original, Ino copy) {
  CO_TRY(const auto wanted, co_await read_image(files, original));
  CO_TRY(const auto found, co_await read_image(files, copy));
  co_return first_difference(wanted, found);
}

}  // namespace chordfs::swarm
