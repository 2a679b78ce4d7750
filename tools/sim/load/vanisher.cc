#include "tools/sim/load/vanisher.h"

#include <fmt/format.h>

#include "tools/sim/load/lock_worker.h"
#include "tools/sim/load/mount_program.h"

namespace chordfs {

namespace {
constexpr Duration kVanisherPrepareMax = 2min;
constexpr Duration kVanisherRetry = 500ms;
/// Between two strikes, on average; and how long they last: some pauses are longer than a session lives.
constexpr Duration kStrikeEvery = 4s;
constexpr Duration kDeadMax = 3s;
constexpr Duration kPauseMax = 20s;
constexpr double kKilled = 0.6;
/// Among the workers with locks: like no other.
constexpr std::uint32_t kNumber = 1000;
/// More than a block, so that the first is stored long before anything is committed; then a while before it is.
constexpr std::size_t kVanisherWriteBytes = 64U << 10, kWrites = 20;
constexpr Duration kThinkMax = 900ms, kRestMax = 2s;
constexpr Caller kVanisherCaller{1000, 1000};
}  // namespace

class Workload::Vanisher::Mount final : public MountProgram {
 public:
  Mount(Vanisher& vanisher, Runtime& runtime, Transport& transport)
      : MountProgram(vanisher.load_.ring_, runtime, transport),
        vanisher_(vanisher),
        locks_(vanisher.load_, runtime, files_, kNumber) {}

  awaitable<void> run() override {
    co_await mount_at_last("a mount that vanishes", kVanisherRetry);
    if (vanisher_.file_ == 0) co_await make_file();
    // Struck while it holds a lock, too.
    for (;;)
      if (!vanisher_.load_.counters_.empty() && vanisher_.rng_.chance(0.5))
        co_await locks_.add();
      else if (!co_await write())
        co_await runtime_.sleep(kVanisherRetry);
  }

 private:
  awaitable<void> make_file() {
    auto& load = vanisher_.load_;
    const auto name = fmt::format("vanishing{}", vanisher_.number_);
    NewObject file{.type = wire::FILE_REGULAR, .mode = 0666, .target = {}};
    auto made = co_await files_.make(kRootIno, name, file, kVanisherCaller);
    if (!made) co_return load.ring_.violation("a mount cannot begin: " + made.error().text());
    load.oracle_.add({.ino = made->ino(), .names = {{Oracle::kRoot, name}}, .contents = {}, .any_contents = true});
    vanisher_.file_ = made->ino();
  }

  awaitable<Result<void>> write() {
    auto& rng = vanisher_.rng_;
    CO_TRY(auto opened, co_await files_.open(vanisher_.file_));
    Result<void> written;
    if (rng.chance(0.2)) {
      auto emptied = co_await files_.set_attributes(vanisher_.file_, {.size = 0, .goes_on = true});
      if (!emptied) written = emptied.error();
    }
    for (std::size_t i = 0; i < kWrites && written; ++i)
      written = co_await files_.write(opened.handle, i * kVanisherWriteBytes,
                                      Bytes::take(std::string(kVanisherWriteBytes, static_cast<char>('a' + i))));
    co_await runtime_.sleep(rng.between({}, kThinkMax));
    if (written) written = co_await files_.flush(opened.handle);
    co_await files_.release(opened.handle);
    co_await runtime_.sleep(rng.between({}, kRestMax));
    co_return written;
  }

  Vanisher& vanisher_;
  LockWorker locks_;
};

Workload::Vanisher::Vanisher(Workload& load, std::uint32_t number)
    : load_(load), number_(number), rng_(Rng::derived(load.ring_.options().seed, "vanisher", number)) {}

void Workload::Vanisher::prepare() {
  host_ = &load_.ring_.world().add_host({.program = [this](Runtime& runtime, Transport& transport) {
    return std::make_unique<Mount>(*this, runtime, transport);
  }});
  load_.give_key(*host_);
  host_->start();
  if (!load_.ring_.world().run_until([this] { return file_ != 0; }, kVanisherPrepareMax))
    load_.ring_.violation("a mount on a whole ring does not begin");
}

void Workload::Vanisher::strike_later() {
  next_ = load_.ring_.world().after(rng_.exponential(kStrikeEvery), [this] { strike(); });
}

void Workload::Vanisher::strike() {
  auto& world = load_.ring_.world();
  const bool killed = rng_.chance(kKilled);
  const auto lasts = rng_.between(100ms, killed ? kDeadMax : kPauseMax);
  world.note(fmt::format("the vanishing mount {} for {} ms", killed ? "dies" : "stops", lasts / 1ms));
  killed ? host_->crash() : host_->pause();
  deaths_ += killed;
  next_ = world.after(lasts, [this, killed] {
    killed ? host_->start() : host_->resume();
    strike_later();
  });
}

void Workload::Vanisher::end() {
  if (next_) load_.ring_.world().cancel(*std::exchange(next_, std::nullopt));
  if (host_->paused()) host_->resume();
  if (host_->alive()) host_->crash();
}

}  // namespace chordfs
