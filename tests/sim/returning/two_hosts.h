#pragma once
// TwoHosts is a simulated ring with two mounts: `far`, which tests cut off, and `near`.

#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "proto/wire/settings.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {

/// Replaces the file's contents as a shell's `>` does.
inline awaitable<Result<void>> rewrite(FileSystem& files, Ino ino, std::string contents) {
  CO_TRY(const auto opened, co_await files.open(ino));
  CO_TRY_VOID(co_await files.set_attributes(ino, {.size = 0, .mtime_now = true, .goes_on = true}));
  co_return co_await write_and_close(files, opened.handle, std::move(contents));
}

class TwoHosts {
 public:
  explicit TwoHosts(RingWorldOptions options = {}) : ring(std::move(options)), far(founded(ring)), near(ring) {
    run(far, [this](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto made, co_await files.make(kRootIno, "dir", kNewDirectory, {}));
      dir = made.ino();
      CO_TRY(file, co_await make_file(files, dir, "file", 3, '1'));
      CO_TRY_VOID(co_await files.set_attributes(file, {.mode = 0644, .mtime = kFirstMtime}));
      CO_TRY_VOID(co_await make_file(files, dir, "new", 3, '2'));
      co_return co_await files.sync_all();
    });
    wait(50ms);
  }
  ~TwoHosts() {
    for (const auto& violation : ring.violations()) ADD_FAILURE() << violation;
  }
  TwoHosts(const TwoHosts&) = delete;

  void wait(Duration time) { ring.world().run_for(time); }
  static Errc outcome(Visitor& host, const Stage::Work& work) {
    auto code = Errc::cancelled;
    host.run([&](FileSystem& files) -> awaitable<void> { code = (co_await work(files)).code(); });
    return code;
  }
  static void run(Visitor& host, const Stage::Work& work) {
    EXPECT_EQ(name_of(outcome(host, work)), name_of(Errc::ok));
  }
  static Errc sync(Visitor& host) {
    return outcome(host, [](FileSystem& files) { return files.sync_all(); });
  }
  void reconnect() {
    ring.world().network().heal();
    wait(10s);
  }

  /// Returns the contents of a file in `dir`, or the name of the error.
  std::string read(Visitor& host, const std::string& name = "file") const {
    std::string contents;
    const auto code = outcome(host, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto found, co_await files.lookup(dir, name));
      CO_TRY(contents, co_await contents_of(files, found.ino()));
      co_return Result<void>();
    });
    return code == Errc::ok ? contents : std::string(name_of(code));
  }
  wire::Attr stat() {
    wire::Attr attr;
    run(near, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(attr, co_await files.get_attributes(file));
      co_return Result<void>();
    });
    return attr;
  }
  void write(Visitor& host, const std::string& contents) const {
    run(host, [&](FileSystem& files) { return rewrite(files, file, contents); });
  }
  void set(Visitor& host, SetAttributes attributes) const {
    run(host, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await files.set_attributes(file, attributes));
      co_return Result<void>();
    });
  }

  static constexpr std::int64_t kFirstMtime = 1'000'000'000;
  RingWorld ring;
  Visitor far, near;
  Ino dir = 0;   ///< `far` has its delegation at first. Beside `file` it has "new", with "222".
  Ino file = 0;  ///< It has the name "file", and "111".

 private:
  static RingWorld& founded(RingWorld& ring) {
    kSessionTimeoutSeconds = kSessionTimeoutSecondsTunable.usual;
    if (ring.options().relaxed) ring.stop_watching_arcs();
    found_calmly(ring, 3);
    return ring;
  }
};

}  // namespace chordfs
