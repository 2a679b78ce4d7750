#include "tools/sim/failover/sim_site.h"

#include <fmt/format.h>

#include <utility>

#include "proto/base/at_once.h"
#include "proto/client/whole_ring.h"
#include "proto/id/random_uuid.h"
#include "proto/wire/settings.h"
#include "tools/mirror/record.h"
#include "tools/sim/load/visitor.h"

namespace chordfs::failover {

namespace {
constexpr Duration kCommandTimeout = 15s;
}  // namespace

class SimSite::KeyedPrimaries final : public mirror::Primaries {
 public:
  KeyedPrimaries(SimSite& site, SimHost& host) : site_(site), host_(host) {}

  awaitable<Result<void>> connect(wire::Mirror /*mirror*/, mirror::SourceWork work) override {
    if (!site_.key) co_return Error{Errc::not_permitted, "this machine has no key for the primary"};
    auto& primary = site_.other().ring;
    host_.set_sender_in(primary.network_name(), *site_.key);
    RingClient client(runtime_, transport_, primary.endpoints());
    const auto connected = [&]() -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await client.connect());
      client.set_timeout(kCommandTimeout);
      co_return co_await work(client);
    };
    co_return co_await mirror::with_cleanup(runtime_, connected(), client.stop());
  }

  void delete_key(const wire::Mirror& /*mirror*/) override {
    if (host_.alive()) site_.key.reset();
  }

 private:
  SimSite& site_;
  SimHost& host_;
  Runtime& runtime_ = host_.runtime();
  Transport& transport_ = host_.transport();
};

void SimSite::mount() {
  user_ = &mounts_.emplace_back(
      ring,
      swarm::MountOptions{.name = name_ + ":user", .has_delegations = rng_.chance(0.8), .timeout = kCommandTimeout});
  auditor_ = &mounts_.emplace_back(ring, swarm::MountOptions{.name = name_ + ":auditor", .timeout = kCommandTimeout});
}

void SimSite::power_off_mounts() {
  user_->power_off();
  auditor_->power_off();
}

awaitable<Result<void>> SimSite::make_directories() {
  co_return co_await audit([this](RingClient&, FileSystem& files) -> awaitable<Result<void>> {
    for (auto* ino : {&dir, &beside}) {
      CO_TRY(const auto made, co_await files.make(kRootIno, fmt::format("{:x}", rng_.next()), kNewDirectory, {}));
      *ino = made.ino();
    }
    co_return co_await files.sync_all();
  });
}

awaitable<Result<void>> SimSite::command(Work work, std::optional<Duration> kill_after) {
  auto& world = ring.world();
  auto& process =
      mounts_.emplace_back(ring, swarm::MountOptions{.name = fmt::format("{}:command{}", name_, mounts_.size()),
                                                     .has_delegations = true,
                                                     .timeout = kCommandTimeout});
  if (link_rate != 0) world.network().limit_downlink(process.host(), link_rate);
  std::uint64_t session = 0;
  auto done = co_await process.call([&](FileSystem& files, CallNumber) -> awaitable<Result<void>> {
    KeyedPrimaries primaries(*this, process.host());
    mirror::Site site{dynamic_cast<RingClient&>(files.client()), files, primaries, process.options().name};
    session = site.client.last_session();
    site.client.make_transient();
    files.work_for_mirror();
    if (kill_after) world.after(*kill_after, [&process] { process.power_off(); });
    co_return co_await work(site);
  });
  if (!process.has_ended()) std::ignore = co_await process.unmount();
  process.power_off();
  // The arc does not know that the session was transient unless it was renewed, and would keep it for long.
  if (kill_after && session != 0) {
    co_await world.runtime().sleep(world.network().options().spike_max);
    std::ignore =
        co_await audit([session](RingClient& client, FileSystem&) { return mirror::evict_session(client, session); });
  }
  co_return done;
}

awaitable<Result<void>> SimSite::audit(Question question) {
  co_return co_await auditor_->call(
      [&](FileSystem& files, CallNumber) { return question(dynamic_cast<RingClient&>(files.client()), files); });
}

awaitable<Result<wire::RingSettings>> SimSite::settings() {
  co_return co_await auditor_->call([](FileSystem& files, CallNumber) { return read_settings(files.client()); });
}

awaitable<Result<swarm::TreeImage>> SimSite::image(std::string snapshot) {
  co_return co_await auditor_->call([&](FileSystem& files, CallNumber) -> awaitable<Result<swarm::TreeImage>> {
    CO_TRY(const auto top, snapshot.empty() ? Result<Ino>(dir) : co_await swarm::snapshot_top(files, dir, snapshot));
    co_return co_await swarm::read_image(files, top, damage);
  });
}

awaitable<Result<Sender>> SimSite::issue_key() {
  const auto high = rng_.next();
  const Sender sender{.role = Role::ro, .key = Uuid(high, rng_.next()), .name = "mirror"};
  wire::Operation operation;
  auto& member = *operation.mutable_keys()->mutable_add();
  member.set_key(sender.key.bytes());
  member.set_name(sender.name);
  member.set_role(std::to_underlying(sender.role));
  member.set_mirror_of(dir);
  CO_TRY_VOID(co_await audit([&](RingClient& client, FileSystem&) -> awaitable<Result<void>> {
    CO_TRY_VOID(accepted(co_await client.operate(0, operation)));
    co_return Result<void>();
  }));
  co_return sender;
}

awaitable<Result<bool>> SimSite::is_revoked(Uuid member) {
  bool is_valid = false;
  CO_TRY_VOID(co_await audit([&](RingClient& client, FileSystem&) -> awaitable<Result<void>> {
    CO_TRY(const auto all, co_await list_members(client));
    for (const auto& one : all.members) is_valid = is_valid || (one.key() == member.bytes() && one.revoked() == 0);
    co_return Result<void>();
  }));
  co_return !is_valid;
}

}  // namespace chordfs::failover
