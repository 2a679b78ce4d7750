#include "tools/sim/swarm/clients.h"

#include <fmt/format.h>

#include <algorithm>

namespace chordfs::swarm {

Clients::Clients(Run& run)
    : run_(run), rng_(Rng::derived(run.config.ring.seed, "swarm clients")), machines_(run.config.mounts) {
  run.file_changed = std::bind_front(&Clients::probe_caches, this);
}

void Clients::start() {
  is_running_ = true;
  for (std::size_t machine = 0; machine < machines_.size(); ++machine) start(machine);
}

void Clients::start(std::size_t machine) {
  auto*& client = machines_[machine];
  if (!is_running_) return;
  if (client == nullptr || client->has_ended()) {
    constexpr std::array<Duration, 6> kTimeouts{0s, 0s, 1s, 5s, 60s, kNoTimeout};
    const auto fitting = [faults = run_.config.faults](Duration timeout) -> Duration {
      // One round trip between busy machines may take longer than a second.
      if (faults == FaultMode::busy && timeout == 1s) return 5s;
      if (faults == FaultMode::slow_uplink) return kNoTimeout;
      return faults == FaultMode::cut_off || faults == FaultMode::partial ? std::max<Duration>(timeout, 60s) : timeout;
    };
    const MountOptions options{.name = fmt::format("machine {}", machine),
                               .has_delegations = rng_.chance(run_.config.delegations_chance),
                               .keeps_access_times = rng_.chance(0.3),
                               .has_keeper = machine == 0 && run_.config.commands.has(Command::restart_worker),
                               .has_page_cache = rng_.chance(0.7),
                               .has_long_session = run_.config.has_long_sessions,
                               .has_key = run_.config.has_intruders,
                               .timeout = fitting(pick(rng_, kTimeouts)),
                               .cache_bytes = rng_.chance(0.5) ? kCacheBytesMin : kCacheBytesDefault,
                               .has_disk_cache = rng_.chance(0.3),
                               .defragments = rng_.chance(0.8)};
    client = &all_.emplace_back(run_, options);
    client->machine = machine;
    client->kills_programs = run_.config.faults == FaultMode::any && rng_.chance(0.4);
    run_.ring.world().note(fmt::format("{} is mount {}, timeout {} s, delegations {}", options.name, client->id(),
                                       options.timeout / 1s, options.has_delegations));
  }
  client->is_closing = false;
  for (; client->programs < run_.config.programs_per_mount; ++client->programs)
    run_.ring.world().spawn("program", programs_.emplace_back(run_, *client, Rng(rng_.next())).run());
}

void Clients::stop() {
  is_running_ = false;
  for (auto& client : all_) client.is_closing = true;
}

bool Clients::is_idle() const {
  return tasks_ == 0 && std::ranges::all_of(all_, [](const Client& client) { return client.programs == 0; });
}

std::string Clients::activities() {
  std::string text;
  for (auto& client : all_)
    if (client.programs > 0) text += client.activities();
  return text;
}

Client* Clients::any() {
  auto* client = pick(rng_, machines_);
  return client != nullptr && client->is_mounted() && !client->is_closing ? client : nullptr;
}

Client* Clients::on(const SimHost* host) {
  const auto found = std::ranges::find(all_, host, [](Client& client) { return &client.host(); });
  return found == all_.end() ? nullptr : &*found;
}

std::vector<SimHost*> Clients::hosts() {
  std::vector<SimHost*> hosts;
  for (auto* client : machines_)
    if (client != nullptr) hosts.push_back(&client->host());
  return hosts;
}

void Clients::remount(Client& client) {
  client.is_closing = true;
  ++tasks_;
  run_.ring.world().spawn("remount", unmount_and_start(client));
}

awaitable<void> Clients::unmount_and_start(Client& client) {
  auto& model = run_.model;
  while (client.programs > 0 || client.is_probed) co_await run_.ring.world().runtime().sleep(10ms);
  const auto begun = model.now();
  const auto done = co_await client.unmount();
  run_.ring.world().note(fmt::format("mount {} is unmounted: {}", client.id(), name_of(done.code())));
  if (done.code() != Errc::cancelled) {
    if (!done) client.failures.check_error({"unmount", begun, {0}, 0}, done.error());
    model.changes().closed(client.id(), 0, begun);
    if (!run_.config.ring.relaxed) client.failures.check_sync(0, begun, done.code());
    model.changes().mount_ended(client.id());
  }
  --tasks_;
  if (machines_[client.machine] == &client) start(client.machine);
}

/// No lease may outlast the acknowledgement of a change. Programs would seldom look at this moment, and those of a
/// mount that is cut off are mostly blocked.
void Clients::probe_caches(File& file) {
  for (auto* client : machines_) {
    if (client == nullptr || !client->is_mounted() || client->write_handles[file.ino] == 0) continue;
    client->check_page_cache(run_, file);
    if (!rng_.chance(run_.config.probe_chance) || std::exchange(client->is_probed, true)) continue;
    ++tasks_;
    run_.ring.world().spawn("probe", probe_attributes(*client, file));
  }
}

awaitable<void> Clients::probe_attributes(Client& client, File& file) {
  const auto begun = run_.model.now();
  const auto attr = co_await client.call([&](FileSystem& files, CallNumber) { return files.get_attributes(file.ino); });
  if (attr) run_.model.check_attributes(file, *attr, {client.id(), run_.model.since(begun)});
  client.is_probed = false;
  --tasks_;
}

void Clients::drop_blocks(Client& client, std::deque<std::string> blocks) {
  ++tasks_;
  run_.ring.world().spawn("drop blocks", drop(client, std::move(blocks)));
}

awaitable<void> Clients::drop(Client& client, std::deque<std::string> blocks) {
  for (const auto& block : blocks)
    std::ignore = co_await client.call([&](FileSystem& files, CallNumber) {
      return files.client().drop_blocks(files.client().table_of_block(block), std::vector(1, block));
    });
  --tasks_;
}

void Clients::power_off(Client& client, Duration reboot) {
  run_.ring.world().note(fmt::format("mount {} dies", client.id()));
  end(client);
  run_.ring.world().after(reboot, [this, machine = client.machine] {
    if (machines_[machine]->has_ended()) start(machine);
  });
}

void Clients::power_off_all() {
  stop();
  for (auto& client : all_) end(client);
}

void Clients::end(Client& client) {
  if (!client.has_ended()) run_.model.begin_incident(Cause::death, client.id(), {});
  run_.model.changes().mount_ended(client.id());
  client.power_off();
}

}  // namespace chordfs::swarm
