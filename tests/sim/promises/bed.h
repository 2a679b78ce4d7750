#pragma once
// The Bed is TwoHosts with the timeouts of production and blocking calls. The tests of this folder spell out the
// numbers of packaging/manual/guarantees.md: with the product's constants they would follow a wrong value.

#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <functional>
#include <string>
#include <type_traits>
#include <utility>

#include "proto/client/whole_ring.h"
#include "proto/wire/posix/inode_flags.h"
#include "tests/sim/returning/two_hosts.h"

namespace chordfs {

class Bed : public TwoHosts {
 public:
  explicit Bed(RingWorldOptions options = {.arc_bits = 0, .keep_deleted = 0s})
      : TwoHosts(silenced(std::move(options))) {
    for (auto* host : {&far, &near}) files_of(*host).client().set_timeout(60s);
  }

  /// Returns the options with a seed at which the leader of `dir` leads no other arc. A test can refuse only requests
  /// that cross the network.
  static RingWorldOptions with_lone_leader(RingWorldOptions options) {
    for (;; ++options.seed) {
      Bed bed(options);
      const auto home = files_of(bed.far).client().arc_of_ino(bed.dir);
      int led = 0;
      for (ArcNumber arc = 0; arc < bed.ring.map().count(); ++arc)
        led += bed.ring.leader_of(arc) == bed.ring.leader_of(home) ? 1 : 0;
      if (led == 1) return options;
    }
  }

  static FileSystem& files_of(Visitor& host) {
    FileSystem* found = nullptr;
    host.run([&](FileSystem& files) -> awaitable<void> {
      found = &files;
      co_return;
    });
    return *found;
  }
  template <class Work, class Outcome = typename std::invoke_result_t<Work, FileSystem&>::value_type>
  static Outcome call(Visitor& host, Work work) {
    Outcome result = Error{Errc::cancelled, "the call hangs"};
    host.run([&](FileSystem& files) -> awaitable<void> { result = co_await work(files); });
    return result;
  }

  SimNetwork& network() { return ring.world().network(); }
  Duration time_of(const std::function<void()>& action) {
    const auto began = ring.world().now();
    action();
    return ring.world().now() - began;
  }
  void heal_after(Duration time) {
    ring.world().after(time, [this] { network().heal(); });
  }
  /// Advances all wall clocks, which is cheaper than simulating days.
  void skip(Duration time) {
    constexpr Duration kUntilClocksAgree = 11s;
    auto hosts = ring.members();
    hosts.insert(hosts.end(), {&far.host(), &near.host()});
    for (auto* host : hosts) host->set_wall_error(host->wall_error() + time - kUntilClocksAgree);
    wait(kUntilClocksAgree);
  }
  void configure(const std::function<void(wire::RingSettings&)>& change) {
    EXPECT_TRUE(call(near, [&](FileSystem& files) {
      return change_settings(ring_client_of(files), [&](wire::RingSettings& settings) {
        change(settings);
        return Result<void>();
      });
    }));
  }

  static Ino make(Visitor& host, Ino parent, const std::string& name, const NewObject& object = {}) {
    return call(host, [&](FileSystem& files) { return files.make(parent, name, object, {}); }).value().ino();
  }
  static Result<wire::Attr> lookup(Visitor& host, Ino parent, const std::string& name) {
    return call(host, [&](FileSystem& files) { return files.lookup(parent, name); });
  }
  void unlink(Visitor& host, const std::string& name = "file") const {
    run(host, [&](FileSystem& files) { return files.unlink(dir, name); });
  }
  Errc rename(Visitor& host, const std::string& from, const std::string& to) const {
    return outcome(host, [&](FileSystem& files) { return files.rename(dir, from, dir, to, Rename::plain); });
  }
  static Handle open(Visitor& host, Ino ino, Access access = Access::read_write) {
    return call(host, [&](FileSystem& files) { return files.open(ino, 0, access); }).value().handle;
  }
  static Errc pwrite(Visitor& host, Handle handle, const std::string& bytes) {
    return outcome(host, [&](FileSystem& files) { return files.write(handle, 0, Bytes::copy(bytes)); });
  }
  static std::string pread(Visitor& host, Handle handle) {
    const auto bytes = call(host, [&](FileSystem& files) { return files.read(handle, 0, 100); });
    return std::string(bytes ? bytes->view() : name_of(bytes.code()));
  }
  static Errc fsync(Visitor& host, Handle handle, Ino ino) {
    return outcome(host, [&](FileSystem& files) { return files.sync(handle, ino); });
  }
  static wire::FileLock byte_lock(std::uint64_t byte, wire::FileLock::Type type = wire::FileLock::EXCLUSIVE) {
    wire::FileLock lock;
    lock.set_type(type);
    lock.set_owner(1);
    lock.set_start(byte);
    lock.set_end(byte);
    return lock;
  }
  static Errc lock(Visitor& host, Handle handle, const wire::FileLock& wanted = byte_lock(0)) {
    return call(host, [&](FileSystem& files) { return files.lock(handle, wanted, nullptr); }).code();
  }

  /// Ends the delegation of `dir`, so that dirty data does not go through the journal.
  void set_dirsync() {
    EXPECT_TRUE(call(far, [&](FileSystem& files) { return files.set_attributes(dir, {.flags = kFlagDirSync}); }));
  }
  /// Returns a handle of `far` whose next write stays dirty. The file then begins with "111".
  Handle open_for_caching(Ino ino) {
    const auto handle = open(far, ino);
    for (int i = 0; i < 3; ++i) EXPECT_EQ(pwrite(far, handle, "111"), Errc::ok);
    EXPECT_EQ(fsync(far, handle, ino), Errc::ok);
    return handle;
  }

 private:
  static RingWorldOptions silenced(RingWorldOptions options) {
    spdlog::set_level(spdlog::level::off);
    return options;
  }
};

class BedTest : public testing::Test, public Bed {
 protected:
  using Bed::Bed;
};

}  // namespace chordfs
