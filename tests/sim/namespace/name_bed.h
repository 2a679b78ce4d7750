#pragma once
// The NameBed is a Bed with blocking calls on names in any directory. It can hold up chosen requests.

#include <functional>
#include <map>
#include <string>
#include <utility>

#include "proto/snapshots/catalog.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {

class NameBed : public Bed {
 public:
  using Bed::Bed;
  using Place = fs::EntryPlace;
  using Filter = std::function<bool(const wire::Request&)>;

  /// Returns 0 if there is no such name.
  static Ino ino_at(Visitor& host, const Place& place) {
    const auto found = lookup(host, place.dir, place.name);
    EXPECT_TRUE(found || found.code() == Errc::not_found) << name_of(found.code());
    return found ? found->ino() : 0;
  }
  static Result<wire::Attr> getattr(Visitor& host, Ino ino) {
    return call(host, [&](FileSystem& files) { return files.get_attributes(ino); });
  }
  static void setattr(Visitor& host, Ino ino, SetAttributes attributes) {
    EXPECT_TRUE(call(host, [&](FileSystem& files) { return files.set_attributes(ino, attributes); }));
  }
  static Result<wire::Attr> mknod(Visitor& host, const Place& place, const NewObject& object = {}, Caller by = {}) {
    return call(host, [&](FileSystem& files) { return files.make(place.dir, place.name, object, by); });
  }
  static Errc link(Visitor& host, Ino ino, const Place& place) {
    return call(host, [&](FileSystem& files) { return files.link(ino, place.dir, place.name); }).code();
  }
  static Errc move(Visitor& host, const Place& from, const Place& to, Rename how = Rename::plain) {
    return outcome(host, [&](FileSystem& files) { return files.rename(from.dir, from.name, to.dir, to.name, how); });
  }
  static Errc remove(Visitor& host, const Place& place) {
    return outcome(host, [&](FileSystem& files) { return files.unlink(place.dir, place.name); });
  }
  static Errc rmdir(Visitor& host, const Place& place) {
    return outcome(host, [&](FileSystem& files) { return files.remove_directory(place.dir, place.name); });
  }
  static Errc setxattr(Visitor& host, Ino ino, std::string_view name, const std::string& value) {
    return outcome(host,
                   [&](FileSystem& files) { return files.set_xattr(ino, std::string(name), value, SetXattr::any); });
  }
  /// Returns the value, or the name of the error.
  static std::string getxattr(Visitor& host, Ino ino, std::string_view name) {
    const auto value = call(host, [&](FileSystem& files) { return files.get_xattr(ino, std::string(name)); });
    return value ? *value : std::string(name_of(value.code()));
  }
  static void close(Visitor& host, Handle handle) {
    host.run([&](FileSystem& files) { return files.release(handle); });
  }
  static std::map<std::string, DirectoryEntry> readdir(Visitor& host, Ino parent) {
    std::map<std::string, DirectoryEntry> entries;
    for (std::uint64_t cookie = 0;;) {
      const auto page = call(host, [&](FileSystem& files) { return files.read_directory(parent, cookie, 500, true); });
      EXPECT_TRUE(page);
      if (!page || page->empty()) return entries;
      for (const auto& entry : *page) entries[entry.name] = entry;
      cookie = page->back().cookie;
    }
  }
  /// Starts a call. `code` is `cancelled` until it ends.
  template <class Work>
  static void start(Visitor& host, Errc& code, Work work) {
    code = Errc::cancelled;
    host.begin([&code, work](FileSystem& files) -> awaitable<void> { code = (co_await work(files)).code(); });
  }

  /// Makes a directory that is never delegated.
  Ino directory_in(ArcNumber arc) {
    for (;;) {
      const auto ino = make(far, kRootIno, fresh_name(), kNewDirectory);
      if (files_of(far).client().arc_of_ino(ino) != arc) continue;
      setattr(far, ino, {.flags = kFlagDirSync});
      return ino;
    }
  }
  /// Its name is "s".
  bool snapshot(Ino top) {
    return call(near, [&](FileSystem& files) { return take_snapshot(ring_client_of(files), top, "s"); }).has_value();
  }
  std::string fresh_name() { return "n" + std::to_string(++names_); }
  bool gets_delegation(Ino parent) {
    for (int i = 0; i < 40; ++i)
      if (time_of([&] { make(far, parent, fresh_name()); }) == 0s) return true;
    return false;
  }

  /// With the default error, the sender repeats the request until let_pass().
  void hold(Filter filter, Errc error = Errc::timed_out, const SimHost* only = nullptr) {
    network().options().refuse = [this, filter = std::move(filter), error, only](
                                     const SimHost& sender, const Request& request) -> Result<void> {
      if ((only != nullptr && only != &sender) || !filter(request.header)) return {};
      ++held;
      return Error{error, "held up"};
    };
  }
  void let_pass() { network().options().refuse = {}; }
  /// Returns once a request of `far` is held.
  void stop_at(Filter filter) {
    held = 0;
    hold(std::move(filter), Errc::timed_out, &far.host());
    EXPECT_TRUE(ring.world().run_until([this] { return held > 0; }, 5s));
  }
  void hold_journal(Duration time, Errc error = Errc::timed_out) {
    hold(
        [](const wire::Request& request) {
          return request.has_transaction() && request.transaction().transaction().parts(0).quiet();
        },
        error);
    ring.world().after(time, [this] { let_pass(); });
  }
  void restart_nodes() {
    for (auto* node : ring.members()) node->crash();
    wait(100ms);
    for (RingWorld::Index node = 0; node < ring.node_count(); ++node) ring.restart(node);
  }

  int held = 0;

 private:
  int names_ = 0;
};

class NameTest : public testing::Test, public NameBed {
 protected:
  using NameBed::NameBed;
};

}  // namespace chordfs
