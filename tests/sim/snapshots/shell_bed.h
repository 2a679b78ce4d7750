#pragma once
// A ShellBed runs short scripts on `far`, so that the rows of a table read like commands. Paths begin at the root.

#include <gmock/gmock.h>

#include <map>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "daemon/arc/keys.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/names.h"
#include "tests/sim/promises/bed.h"
#include "tools/sim/rings/stored_blocks.h"

namespace chordfs {

class ShellBed : public Bed {
 public:
  using Picture = std::map<std::string, std::string>;
  using Names = std::vector<std::string>;
  static constexpr Duration kUntilSwept = 25s;

  explicit ShellBed(RingWorldOptions options = {.arc_bits = 1, .entries_max = 8, .keep_deleted = 0s})
      : Bed(std::move(options)) {}
  ~ShellBed() { set_pages(&Tunable::usual); }

  /// Makes a few files span several pages and batches.
  static void shrink_pages() { set_pages(&Tunable::least); }

  /// Returns the first error.
  Errc attempt(const std::string& script) {
    std::istringstream commands(script);
    for (std::string command; std::getline(commands, command, ';');) {
      std::string verb, path, argument;
      std::istringstream(command) >> verb >> path >> argument;
      if (const auto code = execute(verb, path, argument); code != Errc::ok) return code;
    }
    return Errc::ok;
  }
  void sh(const std::string& script) { EXPECT_EQ(name_of(attempt(script)), name_of(Errc::ok)) << script; }

  template <class Work>
  static auto must(Visitor& host, Work work) {
    auto result = call(host, work);
    EXPECT_TRUE(result) << result.error().text();
    return result ? *result : std::remove_cvref_t<decltype(*result)>();
  }
  /// Returns 0 if there is no such file.
  static Ino resolve(Visitor& host, const std::string& path) {
    auto ino = kRootIno;
    std::istringstream names(path);
    for (std::string name; std::getline(names, name, '/');) {
      const auto found = lookup(host, ino, name);
      if (!found) return 0;
      ino = found->ino();
    }
    return ino;
  }
  static Names ls(Visitor& host, const std::string& path) {
    const auto ino = resolve(host, path);
    Names names;
    for (std::uint64_t cookie = 0; ino != 0 && names.size() < 100;) {
      const auto page = must(host, [&](FileSystem& files) { return files.read_directory(ino, cookie, 3, true); });
      if (page.empty()) break;
      for (const auto& entry : page) names.push_back(entry.name);
      cookie = page.back().cookie;
      if (page.back().last) break;
    }
    std::ranges::sort(names);
    return names;
  }
  /// Returns what a mount with empty caches sees of a tree.
  Picture picture(const std::string& top) {
    Visitor host(ring);
    Picture seen;
    for (Names left{""}; !left.empty();) {
      const auto path = left.back();
      left.pop_back();
      const auto ino = resolve(host, top + path);
      const auto attr = must(host, [&](FileSystem& files) { return files.get_attributes(ino); });
      auto& line = seen[path] = fmt::format("{:o} {}:{} {} ", attr.mode(), attr.uid(), attr.gid(), attr.nlink());
      for (const auto& name : must(host, [&](FileSystem& files) { return files.list_xattrs(ino); })) line += name;
      if (attr.type() == wire::FILE_DIRECTORY) {
        for (const auto& name : ls(host, top + path)) left.push_back(fmt::format("{}/{}", path, name));
        continue;
      }
      const auto bytes = must(host, [&](FileSystem& files) {
        return attr.type() == wire::FILE_SYMLINK ? files.read_link(ino) : contents_of(files, ino);
      });
      line += fmt::format(" {} {} {:x}", attr.mtime(), bytes.size(), std::hash<std::string>()(bytes));
    }
    host.unmount();
    return seen;
  }
  std::size_t blocks() { return stored_blocks(ring.disk(0)).size(); }
  /// Returns the usage of a directory as its arc knows it, without settling.
  wire::Amount sum(Ino ino) {
    return must(far, [&](FileSystem& files) { return read_sum(files.client(), ino); }).sum();
  }
  void fill_disks(Room purpose = Room::blocks, std::uint64_t free_bytes = 0) {
    for (const auto node : ring.serving_nodes()) ring.disk(node).fill(purpose, free_bytes);
  }
  void unfill_disks() {
    for (const auto node : ring.serving_nodes()) ring.disk(node).unfill();
  }
  /// `near.wait()` waits until it is among `taken`.
  void begin_snapshot(Ino ino, const std::string& name) {
    near.begin([this, ino, name](FileSystem& files) -> awaitable<void> {
      const auto snapshot = co_await take_snapshot(ring_client_of(files), ino, name);
      EXPECT_TRUE(snapshot) << name;
      if (snapshot) taken[name] = *snapshot;
    });
  }
  static bool names_an_inode(const wire::Request& request) {
    return std::ranges::any_of(request.operation().operation().prepare().steps(), &wire::Step::has_name_inode);
  }
  std::vector<Removed> trash(Ino parent, const std::string& name = {}) {
    EXPECT_EQ(sync(far), Errc::ok);
    return must(near, [&](FileSystem& files) { return list_removed(files.client(), parent, name); });
  }
  /// Changes the records of every node behind its back.
  void edit_records(const std::function<void(const RecordView&, Batch&)>& edit) {
    wait(10s);
    // I4 remembers the records at some even log indices, and would take the edit for a divergence.
    for (; read_u64(ring.disk(0).visible()->get(keys::applied(0)).value()) % 2 == 0; wait(1s))
      must(near, [](FileSystem& files) {
        wire::Operation operation;
        operation.mutable_keys()->set_event("filler");
        return dynamic_cast<RingClient&>(files.client()).operate(0, std::move(operation));
      });
    for (const auto node : ring.serving_nodes()) {
      Batch batch;
      edit(*ring.disk(node).visible(), batch);
      ring.disk(node).set_records(std::move(batch));
    }
    restart_nodes(*this);
  }
  static void restart_nodes(Bed& bed) {
    const auto nodes = bed.ring.serving_nodes();
    for (const auto node : nodes) bed.ring.host(node).crash();
    bed.wait(100ms);
    for (const auto node : nodes) bed.ring.restart(node);
    EXPECT_EQ(bed.ring.settle(60s), "");
  }

  std::map<std::string, wire::Snapshot> taken;

 private:
  static void set_pages(std::uint64_t Tunable::* size) {
    const std::set<std::string_view> names{
        "kRemovalsJournaled",   "kSnapshotsPerPage",  "kChangesPerPage",      "kCarriedAtOnce",
        "kCarryVisitsMax",      "kExpiredAtOnce",     "kRemovalsPerPage",     "kNamesFollowedMax",
        "kVersionsScannedMax",  "kTrimmedAtOnce",     "kTrimLooksMax",        "kCutsAskedAtOnce",
        "kPinBytesPerEntry",    "kExtentsPerPortion", "kExtentsPerAnswerMax", "kCheckedPerPage",
        "kOutboxEntriesAtOnce", "kUnnamedAtOnce",     "kWalkedAtOnce",        "kPurgedAtOnce"};
    for (const auto* one = Tunable::first; one != nullptr; one = one->next)
      if (names.contains(one->name)) one->set(one->*size);
  }
  fs::EntryPlace entry_of(const std::string& path) {
    const auto slash = path.rfind('/');
    if (slash == std::string::npos) return {kRootIno, path};
    return {resolve(far, path.substr(0, slash)), path.substr(slash + 1)};
  }
  Errc code_of(const auto& work) { return call(far, work).code(); }

  /// Adds the files 0 to 11, and more until the directory is split across arcs.
  void crowd(const std::string& path) {
    const auto ino = resolve(far, path);
    wire::Query query;
    query.mutable_read_partitions()->set_dir(ino);
    const auto home = arc_of_partition(ring.map(), ino, 0);
    for (int i = 0; i < 90; ++i) {
      sh(fmt::format("write {}/{} 1", path, i));
      wait(100ms);
      ls(near, path);  // A delegated directory is split much later.
      const auto answer = must(near, [&](FileSystem& files) { return files.client().query(home, query); });
      for (const auto from : answer.partitions())
        if (i >= 11 && arc_of_partition(ring.map(), ino, from) != home) return;
    }
    ADD_FAILURE() << path << " is not split";
  }
  /// Makes a directory with another leader than `other`, so that requests between the two cross the network.
  void make_apart(const std::string& path, const std::string& other) {
    const auto leader = [this](Ino ino) { return ring.leader_of(arc_of_partition(ring.map(), ino, 0)); };
    const auto* avoided = leader(resolve(far, other));
    for (int i = 0; i < 90; ++i) {
      const auto name = fmt::format("spare{}", ++spares_);
      if (leader(make(i % 2 == 0 ? near : far, kRootIno, name, kNewDirectory)) != avoided)
        return sh(fmt::format("mv {} {}; sync", name, path));
    }
    ADD_FAILURE() << "one node leads all directories";
  }

  /// Each write has other bytes.
  Errc write_range(const std::string& path, std::uint64_t offset, std::size_t size) {
    const auto at = entry_of(path);
    const auto found = resolve(far, path), ino = found != 0 ? found : make(far, at.dir, at.name, {.mode = 0644});
    return outcome(far, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto opened, co_await files.open(ino));
      auto done = co_await files.write(opened.handle, offset, Bytes::take(std::string(size, ++byte_)));
      if (done) done = co_await files.sync(opened.handle, ino);
      co_await files.release(opened.handle);
      co_return done;
    });
  }
  Errc execute(const std::string& verb, const std::string& path, const std::string& argument) {
    if (verb == "write") return write_range(path, 0, argument.empty() ? 100'000 : std::stoul(argument));
    if (verb == "patch") return write_range(path, std::stoul(argument), 10);
    if (verb == "sync") return sync(far);
    if (verb == "expire")
      return code_of([&](FileSystem& files) { return remove_snapshot(ring_client_of(files), taken.at(path)); });
    if (verb == "sweep") {
      wait(kUntilSwept);
    } else if (verb == "restart") {
      restart_nodes(*this);
    } else if (verb == "upgrade") {
      ring.upgrade();
      EXPECT_TRUE(ring.world().run_until([this] { return ring.upgraded(); }, 60s));
    } else if (verb == "crowd") {
      crowd(path);
    } else if (verb == "apart") {
      make_apart(path, argument);
    } else if (verb == "fragment") {
      for (int i = 0; i < 8; ++i) sh(fmt::format("patch {} {}", path, i * 10'000));
    } else {
      return change_name(verb, path, argument);
    }
    return Errc::ok;
  }
  Errc change_name(const std::string& verb, const std::string& path, const std::string& argument) {
    const auto at = entry_of(path), to = entry_of(argument);
    const NewObject symlink{.type = wire::FILE_SYMLINK, .target = argument};
    if (verb == "mkdir" || verb == "symlink")
      return code_of([&](FileSystem& files) {
        return files.make(at.dir, at.name, verb == "mkdir" ? kNewDirectory : symlink, {});
      });
    if (verb == "rm") return code_of([&](FileSystem& files) { return files.unlink(at.dir, at.name); });
    if (verb == "rmdir") return code_of([&](FileSystem& files) { return files.remove_directory(at.dir, at.name); });
    if (verb == "mv")
      return code_of([&](FileSystem& files) { return files.rename(at.dir, at.name, to.dir, to.name, Rename::plain); });
    if (verb == "restore") {
      const auto removed = trash(at.dir, at.name);
      const auto& place = argument.empty() ? at : to;
      if (removed.empty()) return Errc::not_found;
      return code_of([&](FileSystem& files) { return files.restore(removed.back(), place.dir, place.name); });
    }
    const auto ino = resolve(far, path);
    if (verb == "ln") return code_of([&](FileSystem& files) { return files.link(ino, to.dir, to.name); });
    return change_inode(verb, ino, argument);
  }
  Errc change_inode(const std::string& verb, Ino ino, const std::string& argument) {
    if (verb == "setfattr")
      return code_of([&](FileSystem& files) { return files.set_xattr(ino, argument, "", SetXattr::any); });
    if (verb == "snapshot") {
      const auto snapshot =
          call(near, [&](FileSystem& files) { return take_snapshot(ring_client_of(files), ino, argument); });
      if (snapshot) taken[argument] = *snapshot;
      return snapshot.code();
    }
    const std::map<std::string, SetAttributes> changes{
        {"chmod", {.mode = 0700}},         {"chown", {.uid = 7}},         {"chgrp", {.gid = 7}},
        {"truncate", {.size = 0}},         {"extend", {.size = 200'000}}, {"backdate", {.mtime = 1}},
        {"chattr", {.flags = kFlagNoDump}}};
    return code_of([&](FileSystem& files) { return files.set_attributes(ino, changes.at(verb)); });
  }

  char byte_ = 0;
  int spares_ = 0;
};

}  // namespace chordfs
