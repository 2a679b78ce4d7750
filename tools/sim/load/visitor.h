#pragma once
// Visitor: a machine with a mount, whose programs are coroutines that a scenario or test hands to it.
// Owner: the scenario, which ends it before the ring. Thread: the world's.

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "tools/sim/load/mount_program.h"

namespace chordfs {

class Visitor {
 public:
  using Work = std::function<awaitable<void>(FileSystem&)>;

  /// Returns once the ring is mounted, with write-back. A Visitor with the `name` of an earlier one is a remount.
  explicit Visitor(RingWorld& ring, double clock_rate = 1.0, std::string name = {},
                   std::uint64_t cache_bytes = kCacheBytesDefault)
      : ring_(ring),
        host_(ring.world().add_host({.clock_rate = clock_rate,
                                     .program =
                                         [this, cache_bytes](Runtime& runtime, Transport& transport) {
                                           return std::make_unique<Mount>(ring_, runtime, transport, name_,
                                                                          cache_bytes);
                                         }})),
        name_(name.empty() ? "visitor " + std::to_string(host_.index()) : std::move(name)) {
    host_.start();
    wait();
  }
  ~Visitor() { die(); }
  Visitor(const Visitor&) = delete;

  SimHost& host() { return host_; }
  /// Beside all that was begun before.
  void begin(Work work) { host_.program_as<Mount>().begin(std::move(work)); }
  /// Until all that was begun has ended.
  void wait() {
    const auto& mount = host_.program_as<Mount>();
    if (!ring_.world().run_until([&] { return mount.is_idle(); }, kWaitMax)) ring_.violation("a program hangs");
  }
  void run(Work work) {
    begin(std::move(work));
    wait();
  }
  void unmount() {
    run([this](FileSystem&) { return host_.program_as<Mount>().unmount(); });
  }

  void die() {
    if (!host_.alive()) return;
    host_.power_off();
    ring_.world().run_for(1us);  // Its programs end while all that they refer to is still there.
  }
  /// Until Network::heal().
  void cut_off() {
    for (auto* node : ring_.members()) ring_.world().network().cut_both(host_, *node);
  }

 private:
  static constexpr Duration kWaitMax = 120s, kMountAgainAfter = 300ms;

  class Mount final : public MountProgram {
   public:
    Mount(RingWorld& ring, Runtime& runtime, Transport& transport, std::string name, std::uint64_t cache_bytes)
        : MountProgram(ring, runtime, transport, nullptr, cache_bytes), name_(std::move(name)) {
      files_.own_directories();
    }
    using MountProgram::unmount;

    awaitable<void> run() override {
      co_await mount_at_last(name_, kMountAgainAfter);
      ready_ = true;
    }
    awaitable<void> stop() override {
      programs_.stop();
      co_await programs_.join();
      co_await MountProgram::stop();
    }
    void begin(Work work) { programs_.spawn("program", keep(std::move(work))); }
    bool is_idle() const { return ready_ && programs_.size() == 0; }

   private:
    awaitable<void> keep(Work work) { co_await work(files_); }

    const std::string name_;
    TaskGroup programs_{runtime_};
    bool ready_ = false;
  };

  RingWorld& ring_;
  SimHost& host_;
  const std::string name_;
};

inline const NewObject kNewDirectory{.type = wire::FILE_DIRECTORY, .mode = 0777, .target = {}};

/// Writes the bytes at the start of the open file, and closes it as close(2) does.
inline awaitable<Result<void>> write_and_close(FileSystem& files, Handle handle, std::string bytes) {
  auto done = co_await files.write(handle, 0, Bytes::take(std::move(bytes)));
  if (done) done = co_await files.close(handle, 0);
  co_await files.release(handle);
  co_return done;
}

/// All of a file of up to 4 MiB.
inline awaitable<Result<std::string>> contents_of(FileSystem& files, Ino ino) {
  CO_TRY(auto opened, co_await files.open(ino));
  const auto bytes = co_await files.read(opened.handle, 0, 4U << 20);
  co_await files.release(opened.handle);
  if (!bytes) co_return bytes.error();
  co_return std::string(bytes->view());
}

}  // namespace chordfs
