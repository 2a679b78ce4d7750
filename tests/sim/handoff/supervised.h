#pragma once
// Supervised is a Bed with a third mount, whose worker the test kills. It plays that mount's supervisor and kernel, for
// one program. Calls without a Visitor go to that mount.

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "fuse/fs/handoff/memos.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {

class Supervised : public Bed {
 public:
  enum class Mode { write_back, dirsync };

  explicit Supervised(Mode first_mode = Mode::write_back,
                      RingWorldOptions options = {.arc_bits = 0, .keep_deleted = 0s})
      : Bed(std::move(options)), mode(first_mode) {
    far.unmount();
    start_worker();
    enter_new_directory();
  }
  ~Supervised() {
    if (host_.alive()) host_.power_off();
    wait(10ms);
  }

  /// Lets `dir` and `file` stand for new ones, which this mount has made.
  void enter_new_directory() {
    dir = syscall([&] { return files().make(kRootIno, std::to_string(number), kNewDirectory, {}); }).value().ino();
    wait(300ms);
    file = store("file", 3, '1');
    store("new", 3, '2');
    EXPECT_EQ(sync(), Errc::ok);
  }

  // ---- The supervisor ----

  void kill_worker() {
    // The next worker must not see what this one does to its memory while its coroutines are cancelled.
    left_ = memory_;
    host_.crash();
  }
  /// There is one step before each change of the memos, and one after it.
  void kill_worker_at(std::optional<int> step) { steps_left_ = step; }
  void start_worker() {
    wait(10ms);
    memos_.reset();
    memory_.swap(left_);
    EXPECT_TRUE(memos_.emplace(memory_).complete());
    memos_->watch([this] {
      if (host_.alive() && steps_left_ && (*steps_left_)-- == 0) kill_worker();
    });
    is_served_ = false;
    host_.start();
    EXPECT_TRUE(ring.world().run_until([&] { return worker().is_ready; }, 5min));
  }
  /// Twice, because a worker must also pass on what it has inherited.
  void restart() {
    for (int i = 0; i < 2; ++i) {
      if (host_.alive()) kill_worker();
      start_worker();
    }
  }
  std::uint64_t restarts() const { return memos_->generation(); }
  void lose_replies() { network().cut(ring.members(), {&host_}); }
  void cut_off() {
    lose_replies();
    network().cut({&host_}, ring.members());
  }

  // ---- The kernel ----

  /// The call of a killed worker may use this until it is cancelled.
  FileSystem& files() { return *last_files_; }
  /// Collects the files whose pages this worker declares old from now on.
  std::shared_ptr<std::set<Ino>> watch_pages() {
    auto dropped = std::make_shared<std::set<Ino>>();
    files().when_pages_are_old([dropped](Ino ino) { dropped->insert(ino); }, [](Ino) -> awaitable<void> { co_return; });
    dropped->clear();
    return dropped;
  }

  /// This runs beside the program's call, and no later worker repeats it.
  void begin_request(awaitable<void> request) { worker().calls.spawn("request", std::move(request)); }
  /// Each worker runs `work`, until the call is answered.
  template <class Work>
  auto begin(Work work) {
    auto result = std::make_shared<typename std::invoke_result_t<Work>::value_type>(Error{Errc::cancelled, "it hangs"});
    ++number;
    pending_ = [work, result]() -> awaitable<void> { *result = co_await work(); };
    is_served_ = false;
    serve();
    return result;
  }
  /// Returns true once the worker is about to answer.
  bool runs_to_its_end(Duration limit = 5min) {
    do {
      serve();
      if (!ring.world().run_until([&] { return !host_.alive() || worker().calls.size() == 0; }, limit)) return false;
    } while (!host_.alive());
    return true;
  }
  void answer() {
    EXPECT_TRUE(runs_to_its_end());
    pending_ = nullptr;
    files().answered(number);
  }
  template <class Work, class Outcome = typename std::invoke_result_t<Work>::value_type>
  Outcome syscall(Work work) {
    const auto result = begin(std::move(work));
    answer();
    return *result;
  }
  /// Two workers die just before they would answer.
  template <class Work, class Outcome = typename std::invoke_result_t<Work>::value_type>
  Outcome repeated(Work work) {
    const auto result = begin(std::move(work));
    for (int i = 0; i < 2 && runs_to_its_end(); ++i) kill_worker();
    answer();
    return *result;
  }

  // ---- The program ----

  using Bed::fsync, Bed::lock, Bed::open, Bed::pread, Bed::pwrite, Bed::rename, Bed::sync;

  Ino store(const std::string& name, std::size_t bytes = 0, char letter = 'x') {
    const auto made = syscall([&] { return files().create(dir, name, {.mode = 0644}, {}, number); }).value();
    EXPECT_TRUE(syscall([&] { return write_and_close(files(), made.handle, std::string(bytes, letter)); }));
    return made.attr.ino();
  }
  Errc rename(const std::string& from, const std::string& to) {
    return syscall([&] { return files().rename(dir, from, dir, to, Rename::plain, {}, number); }).code();
  }
  Handle open(Ino ino, Access access = Access::read_write) {
    return syscall([&] { return files().open(ino, number, access); }).value().handle;
  }
  /// The next write stays dirty.
  Handle open_as_writer() {
    const auto handle = open(file);
    for (int i = 0; i < 3; ++i) EXPECT_EQ(pwrite(handle, "111"), Errc::ok);
    EXPECT_EQ(fsync(handle), Errc::ok);
    return handle;
  }
  void release(Handle handle) {
    EXPECT_TRUE(syscall([&]() -> awaitable<Result<void>> {
      co_await files().release(handle);
      co_return Result<void>();
    }));
  }
  Errc pwrite(Handle handle, const std::string& bytes, std::uint64_t offset = 0) {
    return syscall([&] { return files().write(handle, offset, Bytes::copy(bytes), number); }).code();
  }
  Errc append(Handle handle, const std::string& bytes) {
    return syscall([&] { return files().append(handle, 3, Bytes::copy(bytes), 0, number); }).code();
  }
  std::string pread(Handle handle) {
    const auto bytes = syscall([&] { return files().read(handle, 0, 100); });
    return std::string(bytes ? bytes->view() : name_of(bytes.code()));
  }
  Errc fsync(Handle handle) {
    return syscall([&] { return files().sync(handle, file, number); }).code();
  }
  Errc sync() {
    return syscall([&] { return files().sync_all(number); }).code();
  }
  Errc lock(Handle handle, const wire::FileLock& wanted = byte_lock(0)) {
    return syscall([&] { return files().lock(handle, wanted, nullptr); }).code();
  }

  Mode mode;              ///< The next worker runs in this one.
  CallNumber number = 0;  ///< This is the present call.

 private:
  using Call = std::function<awaitable<void>()>;

  class Worker final : public MountProgram {
   public:
    Worker(Supervised& bed, Runtime& runtime, Transport& transport)
        : MountProgram(bed.ring, runtime, transport, &*bed.memos_), bed_(bed) {
      bed.last_files_ = &files_;
      if (bed.mode == Mode::write_back) files_.own_directories();
    }
    awaitable<void> run() override {
      if (bed_.restarts() == 0) co_await mount_at_last("supervised", 300ms);
      client_.set_timeout(5s);
      std::set<CallNumber> waiting;
      if (bed_.pending_) waiting.insert(bed_.number);
      if (bed_.restarts() > 0) co_await resume("supervised", waiting);
      is_ready = true;
    }
    awaitable<void> stop() override {
      client_.set_timeout({});
      calls.stop();
      co_await calls.join();
      co_await MountProgram::stop();
    }
    awaitable<void> serve(Call work) { co_await files_.serve(bed_.number, work()); }

    TaskGroup calls{runtime_};
    bool is_ready = false;

   private:
    Supervised& bed_;
  };

  Worker& worker() { return host_.program_as<Worker>(); }
  void serve() {
    if (!host_.alive()) start_worker();
    if (!std::exchange(is_served_, true)) worker().calls.spawn("call", worker().serve(pending_));
  }

  std::vector<char> memory_, left_ = std::vector<char>(8 * fs::kSlabBytes);
  std::optional<int> steps_left_;
  SimHost& host_ = ring.world().add_host({.program = [this](Runtime& runtime, Transport& transport) {
    return std::make_unique<Worker>(*this, runtime, transport);
  }});
  std::optional<fs::Memos> memos_;
  FileSystem* last_files_ = nullptr;
  Call pending_;
  bool is_served_ = false;
};

class Restart : public testing::Test, public Supervised {};

class RestartWithDirsync : public testing::Test, public Supervised {
 protected:
  RestartWithDirsync() : Supervised(Mode::dirsync) {}
};

}  // namespace chordfs
