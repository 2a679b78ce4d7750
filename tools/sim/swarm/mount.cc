#include "tools/sim/swarm/mount.h"

#include <spdlog/spdlog.h>

#include "fuse/fs/handoff/slots.h"
#include "proto/base/activity_report.h"
#include "tools/sim/load/mount_program.h"

namespace chordfs::swarm {

namespace {
constexpr Duration kMountAgainAfter = 300ms, kWorkerRestartsAfter = 10ms, kCallPollEvery = 10ms;
/// Each size of a slot takes a slab, and a slow uplink leaves megabytes dirty. A real mount has over 1 GiB.
constexpr std::size_t kHandoffBytes = 24 * fs::kSlabBytes;
}  // namespace

class Mount::Worker final : public MountProgram {
 public:
  Worker(Mount& mount, Runtime& runtime, Transport& transport)
      : MountProgram(mount.ring_, runtime, transport, mount.memos_.get(), mount.options_.cache_bytes),
        mount_(mount),
        disk_cache_(runtime, mount.cached_chunks_),
        calls_(runtime) {
    if (mount.options_.has_disk_cache) files_.use_disk_cache(disk_cache_);
    if (mount.options_.defragments) files_.defragment_on_read();
    if (mount.options_.has_delegations) files_.own_directories();
    files_.observe_losses([&mount](const Loss& loss) {
      if (mount.host_.alive()) mount.reports_loss(loss);
    });
  }

  awaitable<void> run() override {
    if (!mount_.is_mounted_) co_await mount_at_last(mount_.options_.name, kMountAgainAfter);
    client_.set_timeout(mount_.options_.timeout);
    if (mount_.is_mounted_) co_await resume(mount_.options_.name, mount_.unanswered_);
    if (mount_.options_.has_page_cache)
      files_.when_pages_are_old([this](Ino ino) { mount_.pages.invalidate(ino); },
                                [this](Ino ino) -> awaitable<void> {
                                  co_await mount_.pages.flush(ino, runtime_, kPageHeldUpAfter);
                                  mount_.pages.drop_clean(ino);
                                });
    if (mount_.options_.keeps_access_times) files_.keep_access_times();
    if (!mount_.host_.alive()) co_return;
    mount_.is_mounted_ = true;
    mount_.worker_ = this;
  }
  awaitable<void> stop() override {
    client_.set_timeout({});
    calls_.stop();
    co_await calls_.join();
    co_await MountProgram::stop();
  }
  using MountProgram::unmount;

  /// `answered` is set when the work has ended in any way, because the work refers to its caller's variables.
  void begin(const Work& work, const std::optional<Kill>& kill, CallNumber number, const OneShot<bool>& answered) {
    std::shared_ptr<void> at_end(nullptr, [answered](void*) { answered.set(false); });
    calls_.spawn("call", serve(work, kill, number, answered, std::move(at_end)));
  }

 private:
  awaitable<void> serve(const Work& work, std::optional<Kill> kill, CallNumber number, OneShot<bool> answered,
                        std::shared_ptr<void> /*at_end*/) {
    std::optional<Runtime::TimerId> timer;
    if (kill)
      timer = runtime_.schedule(runtime_.now() + kill->after, [&] {
        timer = runtime_.schedule(std::max(runtime_.now(), files_.abandon(number)), kill->program_ends);
      });
    const AtEnd end([&] {
      if (timer) runtime_.cancel(*timer);
    });
    co_await files_.serve(number, work(files_, number));
    if (mount_.worker_ != this) co_return;
    mount_.unanswered_.erase(number);
    answered.set(true);
    files_.answered(number);
  }

  Mount& mount_;
  SimDiskCache disk_cache_;
  TaskGroup calls_;
};

Mount::Mount(RingWorld& ring, MountOptions options)
    : pages(ring.world()),
      ring_(ring),
      options_(std::move(options)),
      memory_(options_.has_keeper ? kHandoffBytes : 0),
      memos_(options_.has_keeper ? std::make_unique<fs::Memos>(memory_) : nullptr),
      host_(ring.world().add_host(
          {.endpoint = ring.client_address(), .program = [this](Runtime& runtime, Transport& transport) {
             return std::make_unique<Worker>(*this, runtime, transport);
           }})) {
  if (options_.has_key) host_.set_sender({.role = Role::rw, .key = Uuid(1, id()), .name = fmt::format("host{}", id())});
  host_.start();
}

awaitable<bool> Mount::run(Work work, std::optional<Kill> kill) {
  const auto number = ++last_call_;
  while (!has_ended_) {
    if (worker_ == nullptr || host_.paused()) {
      co_await ring_.world().runtime().sleep(kCallPollEvery);
      continue;
    }
    unanswered_.insert(number);
    const OneShot<bool> answered;
    worker_->begin(work, kill, number, answered);
    if (co_await answered.wait()) co_return true;
  }
  co_return false;
}

awaitable<Result<void>> Mount::release(Handle handle) {
  return call([handle](FileSystem& files, CallNumber) -> awaitable<Result<void>> {
    co_await files.release(handle);
    co_return Result<void>();
  });
}

awaitable<Result<void>> Mount::unmount() {
  is_unmounting_ = true;
  auto done = co_await call([this](FileSystem& files, CallNumber) -> awaitable<Result<void>> {
    co_await host_.program_as<Worker>().unmount();
    co_return files.final_flush();
  });
  has_ended_ = true;
  worker_ = nullptr;
  ring_.world().after({}, [this] { power_off(); });
  co_return done;
}

std::string Mount::activities() {
  std::string text;
  if (host_.alive())
    for (const auto& line : activity_report(host_.runtime().activities(), host_.runtime().now()))
      text += fmt::format("\n  mount {}: {}", id(), line);
  return text;
}

void Mount::power_off() {
  has_ended_ = true;
  worker_ = nullptr;
  if (host_.alive()) host_.power_off();
}

void Mount::restart_worker(std::uint64_t after_changes) {
  if (!memos_) return;
  memos_->watch([this, left = after_changes]() mutable {
    if (left-- == 0 && worker_ != nullptr && !is_unmounting_ && !host_.paused()) kill_worker();
  });
}

void Mount::kill_worker() {
  spdlog::debug("mount {}: its worker is killed", id());
  // The next worker must not see what the dying one does to its memory while its coroutines are cancelled.
  auto left = memory_;
  pages.invalidate_all();
  worker_ = nullptr;
  host_.crash();
  ring_.world().after(kWorkerRestartsAfter, [this, left = std::move(left)]() mutable {
    if (has_ended_) return;
    memos_.reset();
    memory_ = std::move(left);
    memos_ = std::make_unique<fs::Memos>(memory_);
    CHECK(memos_->complete());
    host_.start();
  });
}

}  // namespace chordfs::swarm
