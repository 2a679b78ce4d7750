#include "tools/csi/controller/ring_worker.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <boost/asio/executor_work_guard.hpp>

#include "proto/keys/membership.h"
#include "tools/csi/controller/volumes.h"
#include "tools/csi/protocol/ring_access.h"

namespace chordfs::csi {

namespace {
constexpr std::size_t kCallsAtOnce = 16, kCopiesAdmitted = 128, kCopiesAtOnce = 4;
/// The chart gives the sidecars a minute for each call.
constexpr auto kAnswerWithin = 25s;
/// The sidecars wait up to five minutes between attempts.
constexpr Duration kResultKeptFor = 10min;
constexpr Duration kPurgePauseMin = 1s, kPurgePauseMax = 5min;

awaitable<Result<std::string>> work_in(VolumeDirectory directory, RingWorker::Work work) {
  CO_TRY_VOID(co_await directory.files().start(member_name() + ":chordfs-csi"));
  CO_TRY_VOID(co_await directory.open());
  CO_TRY(auto response, co_await work(directory));
  // A ring with relaxed durability could still lose the change.
  CO_TRY_VOID(co_await directory.files().sync_all());
  co_return response;
}
}  // namespace

RingWorker::RingWorker(std::vector<Endpoint> via, std::string directory)
    : via_(std::move(via)),
      directory_(std::move(directory)),
      calls_(kCallsAtOnce),
      copies_(kCopiesAdmitted),
      copy_slots_(kCopiesAtOnce),
      thread_([this] {
        const auto keep_running = asio::make_work_guard(io_);
        asio::post(io_, [this] { tasks_.spawn("purge deleted volumes", keep_purging()); });
        io_.run();
      }) {}

Result<std::string> RingWorker::run(const Call& call, Queue queue, Work work) {
  const auto& key = call.key;
  std::unique_lock lock(mutex_);
  auto& known = outcomes_[key];
  if (!known || (known->is_outdated && known->result && known->result->has_value())) {
    known = std::make_shared<Outcome>();
    known->subject = call.subject;
    asio::post(io_, [this, key, queue, work = std::move(work), outcome = known] {
      tasks_.spawn("CSI call", finish(key, queue, work, outcome));
    });
  }
  const auto outcome = known;
  const auto& result = outcome->result;
  finished_.wait_for(lock, kAnswerWithin, [&] { return result.has_value(); });
  if (!result) {
    outcome->is_late = true;
    return {Errc::busy, queue == Queue::copies ? "the volume is still being copied from its source"
                                               : "the call is still waiting for the ring: see chordfs status"};
  }
  forget(key, outcome);
  return *result;
}

void RingWorker::forget(const std::string& key, const std::shared_ptr<Outcome>& outcome) {
  if (const auto at = outcomes_.find(key); at != outcomes_.end() && at->second == outcome) outcomes_.erase(at);
}

awaitable<void> RingWorker::finish(std::string key, Queue queue, Work work, std::shared_ptr<Outcome> outcome) {
  auto turn = co_await (queue == Queue::copies ? copies_ : calls_).acquire();
  const auto result = co_await in_session(std::move(work));
  turn = {};
  is_purge_due_ = true;
  purge_wanted_.notify_all();
  {
    const std::lock_guard lock(mutex_);
    outcome->result = result;
    for (const auto& [other_key, other] : outcomes_)
      if (other != outcome && (other->subject.empty() || other->subject == outcome->subject)) other->is_outdated = true;
    finished_.notify_all();
    if (!outcome->is_late) co_return;
  }
  co_await runtime_.sleep(kResultKeptFor);
  const std::lock_guard lock(mutex_);
  forget(key, outcome);
}

awaitable<Result<std::string>> RingWorker::in_session(Work work) {
  co_return co_await with_ring(runtime_, via_, [&](RingClient& client, FileSystem& files) {
    return work_in({client, files, directory_, copy_slots_}, std::move(work));
  });
}

awaitable<void> RingWorker::keep_purging() {
  for (auto pause = kPurgePauseMin;;) {
    while (!std::exchange(is_purge_due_, false)) co_await purge_wanted_.wait();
    const auto purged = co_await in_session([](VolumeDirectory& directory) -> awaitable<Result<std::string>> {
      CO_TRY_VOID(co_await directory.record_rings());
      CO_TRY_VOID(co_await discard_abandoned_volumes(directory));
      CO_TRY_VOID(co_await purge_deleted_volumes(directory));
      co_return std::string();
    });
    co_await runtime_.sleep(kPurgePauseMin);
    pause = purged ? kPurgePauseMin : std::min(2 * pause, kPurgePauseMax);
    if (purged) continue;
    spdlog::warn("cannot purge the deleted volumes yet: {}", purged.error().context);
    if (!std::exchange(is_purge_due_, true)) co_await purge_wanted_.wait_for(runtime_, pause);
  }
}

}  // namespace chordfs::csi
