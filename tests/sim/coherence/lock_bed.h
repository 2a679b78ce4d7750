#pragma once
// The LockBed is a Bed whose file is open on both mounts, with calls that run in the background.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "proto/wire/posix/lock_ranges.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {

inline constexpr auto kRdlck = wire::FileLock::SHARED, kWrlck = wire::FileLock::EXCLUSIVE,
                      kUnlck = wire::FileLock::NONE;

inline wire::FileLock posix_lock(wire::FileLock::Type type, std::uint64_t start = 0, std::uint64_t end = kLockEndMax,
                                 std::uint64_t owner = 1) {
  auto lock = Bed::byte_lock(start, type);
  lock.set_end(end);
  lock.set_owner(owner);
  return lock;
}

inline wire::FileLock bsd_lock(wire::FileLock::Type type, std::uint64_t owner = 1) {
  auto lock = posix_lock(type, 0, kLockEndMax, owner);
  lock.set_kind(wire::FileLock::FLOCK);
  return lock;
}

inline Arcs& arcs_at(const RingWorld& ring, RingWorld::Index node) {
  return const_cast<Arcs&>(*ring.node(node)->arcs());
}

class LockBed : public Bed {
 public:
  /// It is empty while its call runs.
  using Pending = std::shared_ptr<std::optional<Errc>>;

  /// With several arcs, `dir` and `file` are not in the home of `far`'s session.
  explicit LockBed(int arc_bits = 0) : Bed({.arc_bits = arc_bits, .evict_after = 1h, .keep_deleted = 0s}) {
    if (arc_bits > 0) {
      dir = directory_apart_from(files_of(far).client().last_session());
      file = call(far, [&](FileSystem& files) { return make_file(files, dir, "file", 3, '1'); }).value();
    }
    set_dirsync();
    held = open(far, file);
    rival = open(near, file);
    wait(1s);
  }

  Ino directory_apart_from(Ino ino) {
    const auto& client = files_of(far).client();
    for (;;) {
      const auto made = make(far, kRootIno, std::to_string(++directories_), kNewDirectory);
      if (client.arc_of_ino(made) != client.arc_of_ino(ino)) return made;
    }
  }
  /// Afterwards neither mount asks for an exclusive lock delegation for 10 s.
  void contend() {
    EXPECT_EQ(lock(far, held), Errc::ok);
    EXPECT_EQ(lock(near, rival), Errc::would_block);
    EXPECT_EQ(lock(far, held, posix_lock(kUnlck)), Errc::ok);
  }
  void restart_nodes() {
    for (RingWorld::Index node = 0; node < 3; ++node) ring.host(node).crash();
    for (RingWorld::Index node = 0; node < 3; ++node) ring.restart(node);
  }
  /// Refuses those transactions of `far` that have such a step.
  void refuse(Errc code, std::function<bool(const wire::Step&)> matches) {
    network().options().refuse = [=, host = &far.host()](const SimHost& from, const Request& request) -> Result<void> {
      for (const auto& part : request.header.transaction().transaction().parts())
        for (const auto& step : part.steps())
          if (&from == host && matches(step)) return Error{code, "refused by the test"};
      return {};
    };
  }
  void refuse_nothing() { network().options().refuse = nullptr; }

  template <class Work>
  static Pending start(Visitor& host, Work work) {
    auto pending = std::make_shared<std::optional<Errc>>();
    host.begin([=](FileSystem& files) -> awaitable<void> { *pending = (co_await work(files)).code(); });
    return pending;
  }
  static Pending setlkw(Visitor& host, Handle handle, const wire::FileLock& wanted,
                        std::shared_ptr<Interruption> signal = std::make_shared<Interruption>()) {
    return start(host, [=](FileSystem& files) { return files.lock(handle, wanted, signal); });
  }
  std::optional<Errc> within(Duration time, const Pending& pending) {
    ring.world().run_until([&] { return pending->has_value(); }, time);
    return *pending;
  }
  static std::optional<wire::FileLock> getlk(Visitor& host, Handle handle, const wire::FileLock& wanted) {
    return call(host, [&](FileSystem& files) { return files.test_lock(handle, wanted); }).value();
  }
  static void release(Visitor& host, Handle handle) {
    host.run([&](FileSystem& files) { return files.release(handle); });
  }
  Errc close_held() {
    return outcome(far, [&](FileSystem& files) { return files.close(held, 1); });
  }
  Errc write_mapped() {
    return outcome(far,
                   [&](FileSystem& files) { return files.write(held, 0, Bytes::copy("222"), 0, Source::mapping); });
  }
  /// Leaves "22222" in the cache of `far`.
  void write_dirty(Ino ino) {
    const auto handle = open_for_caching(ino);
    EXPECT_EQ(time_of([&] { EXPECT_EQ(pwrite(far, handle, "22222"), Errc::ok); }), 0s);
  }

  Handle held = 0, rival = 0;  ///< Of `far`, and of `near`.

 private:
  int directories_ = 0;
};

class LockBedTest : public testing::Test, public LockBed {};

}  // namespace chordfs
