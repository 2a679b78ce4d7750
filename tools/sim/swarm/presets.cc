#include "tools/sim/swarm/presets.h"

#include <array>

#include "tools/sim/swarm/config.h"

namespace chordfs::swarm {

namespace {
void churn(Config& config) {
  config.set_faults(FaultMode::none);
  config.commands.favour({Command::join, Command::leave});
}

void files(Config& config) {
  config.set_faults(FaultMode::any);
  config.commands.favour({Command::join, Command::leave});
}

void disk(Config& config) {
  config.set_faults(FaultMode::any);
  config.chaos.per_minute[FaultKind::disk_error] = config.chaos.per_minute[FaultKind::disk_full] = 12;
  config.mishaps.favour({Mishap::ring_full, Mishap::disk_fails});
}

void only(Config& config, Mishap mishap) {
  config.set_faults(FaultMode::any);
  config.keep_only(mishap);
}

void power_cut(Config& config) {
  only(config, Mishap::power_cut);
  config.ring.relaxed = true;
  config.calls.favour({Call::fsync});
}

void returning(Config& config) {
  only(config, Mishap::mount_away);
  config.mishaps.favour({Mishap::mount_cut_off});
  config.ring.level = kLevelCurrent;
  config.favour_absence();
}

void full(Config& config) {
  only(config, Mishap::ring_full);
  config.mishaps.favour({Mishap::writes_refused});
  config.calls.favour({Call::scatter});
}

void locks(Config& config) {
  only(config, Mishap::mount_dies);
  config.ring.relaxed = false;
  config.calls.favour({Call::lock});
}

void recover(Config& config) {
  config.set_faults(FaultMode::none);
  config.ring.replicas = 3;
  config.commands[Command::replicas] = 0;
  config.has_disaster = true;
}

void shared_file(Config& config) {
  config.set_faults(FaultMode::none);
  config.mounts = 2 + config.rng.below(2);
  config.directories_max = config.names_per_directory = 1;
  config.think /= 4;
  config.calls.favour({Call::write, Call::read, Call::stat, Call::chmod});
}

void locked_file(Config& config) {
  config.set_faults(FaultMode::none);
  config.ring.level = kLevelCurrent;
  config.mounts = 3 + config.rng.below(4);
  config.turn = {};
  config.directories_max = config.names_per_directory = 1;
  config.calls.clear();
  config.calls.favour({Call::lock, Call::read, Call::stream});
  config.calls[Call::lock] *= 2;
  config.calls[Call::read] *= 4;
  config.calls[Call::stream] = 1;
}

void mixed(Config& config) {
  config.set_faults(FaultMode::any);
  config.ring.level = kLevelCurrent;
  config.mounts = 2 + config.rng.below(2);
  config.calls.favour({Call::mkdir, Call::link, Call::unlink, Call::restore, Call::allocate});
  config.commands.favour({Command::schedule, Command::quota, Command::keep_deleted});
}

void resumed(Config& config) {
  config.set_faults(FaultMode::none);
  config.mounts = 1 + config.rng.below(2);
  config.command_every = 200ms;
  config.commands.clear();
  config.commands.favour({Command::restart_worker});
}

void mirrored(Config& config) {
  config.ring.level = kLevelCurrent;
  config.has_disaster = false;
  config.has_mirrors = true;
}

void classes(Config& config) {
  config.ring.level = kLevelCurrent;
  config.has_classes = true;
  // Smaller blocks stay with the metadata.
  config.file_bytes_max = std::max<std::uint64_t>(config.file_bytes_max, 64U << 10);
  config.calls.favour({Call::rewrite});
}

/// Faults of nodes and the network strike three mounts that share a few arcs for 30 s, at this share of their rates.
void long_storm(Config& config, double share) {
  config.set_faults(FaultMode::any);
  config.has_disaster = config.ring.relaxed = false;
  config.ring.replicas = 3;
  config.ring.arc_bits = 2 + static_cast<int>(config.rng.below(2));
  config.ring.evict_after = 3s;
  config.ring.clock_rates = true;
  config.layout = {};
  config.mounts = 3;
  config.think = 150ms;
  config.turn = {};
  config.programs_per_mount = 2;
  config.directories_max = config.names_per_directory = 8;
  config.chaos = {
      .duration = 30s, .per_minute = all_faults(), .lasts_max = 5s, .loss_max = 0.3, .duplication_max = 0.5};
  for (auto& [kind, rate] : config.chaos.per_minute) rate *= share;
  config.mishaps.clear();
  config.commands.clear();
  config.commands.favour({Command::join, Command::leave});
  config.command_every = 6s;
  config.calls.favour({Call::create, Call::mkdir, Call::rename, Call::link, Call::unlink, Call::lock, Call::race});
}

void replicas(Config& config) {
  long_storm(config, 0.6);
  config.commands.favour({Command::upgrade});
  config.mishaps.favour({Mishap::mount_dies, Mishap::mount_paused, Mishap::node_dies});
  config.mishap_every = 5s;
  config.chaos.per_minute[FaultKind::echo] = 6;
  config.delegations_chance = 0.25;
  config.times_healing = config.insists_on_wipe = true;
}

void owners(Config& config) {
  long_storm(config, 0.25);
  config.favour_journal();
}

void copies(Config& config) {
  long_storm(config, 0.25);
  // Until a ring is upgraded, the members of each arc keep its blocks.
  config.ring.level = config.ring.seed % 3 == 0 ? feature::kAccounting.first_level : kLevelCurrent;
  config.ring.further_disks = 0;
  config.shrinks_after_crashes = true;
  config.calls.favour({Call::rewrite, Call::stream});
  config.commands[Command::replicas] = 48;
  config.command_every = 2s;
}

void keys(Config& config) {
  long_storm(config, 0);
  for (const auto kind : {FaultKind::partition, FaultKind::cut, FaultKind::crash, FaultKind::pause})
    config.chaos.per_minute[kind] = 6;
  config.ring.level = kLevelCurrent;
  config.commands.clear();
  config.has_intruders = true;
}

constexpr std::array kPresets{
    Preset{"swarm", "everything is drawn from the seed: the ring, thresholds, calls, commands and faults", 0,
           [](Config&) {}, true},
    Preset{"churn", "the swarm while nodes join and leave, without a fault: no call may fail", 3, churn},
    Preset{"files", "the swarm while nodes join and leave amid faults", 3, files},
    Preset{"disk", "the swarm while disks are full, fail and return EIO", 3, disk},
    Preset{"power_cut", "the swarm with relaxed durability, while all nodes lose power", 0, power_cut},
    Preset{"full", "the swarm with scattered writes, while the ring is full or nearly so", 0, full},
    Preset{"locks", "the swarm with many locks, while the hosts of mounts die", 0, locks},
    Preset{"recover", "the swarm while a majority is lost for ever, and after `chordfs recover`", 3, recover},
    Preset{"one_down", "the swarm while one node at a time is dead, frozen or cut off: no call may fail or take 3 s", 4,
           [](Config& config) { config.set_faults(FaultMode::one_down); }},
    Preset{"maintenance", "the swarm while one node at a time is rebooted, or has a sick or new disk: no call may fail",
           4, [](Config& config) { config.set_faults(FaultMode::maintenance); }},
    Preset{"cut_off", "the swarm while its only mount is cut off or frozen: no call may fail, and nothing is lost", 0,
           [](Config& config) { config.set_faults(FaultMode::cut_off); }},
    Preset{"returning", "the swarm while a mount is away for long, and others take its locks and directories", 0,
           returning},
    Preset{"redone", "the swarm while a mount is cut off in the middle of a job, and another redoes it", 0,
           [](Config& config) {
             config.set_faults(FaultMode::any);
             config.favour_interrupted_jobs();
           }},
    Preset{"busy", "the swarm while every process and every disk is slow: no call may fail", 0,
           [](Config& config) { config.set_faults(FaultMode::busy); }},
    Preset{"slow_uplink", "the swarm while one mount stores blocks slowly: the others wait, and nothing is lost", 0,
           [](Config& config) { config.set_faults(FaultMode::slow_uplink); }},
    Preset{"partial", "the swarm while one link or node stays sick: no call may fail", 3,
           [](Config& config) { config.set_faults(FaultMode::partial); }},
    Preset{"shared_file", "the swarm on one file that several mounts write, without a fault", 0, shared_file},
    Preset{"locked_file", "the swarm on one file that many mounts lock and write, without a fault", 0, locked_file},
    Preset{"mixed", "the swarm with hard links, trash, snapshots and quotas, amid faults", 3, mixed},
    Preset{"resumed", "the swarm while a mount's worker dies again and again: each call happens once", 0, resumed},
    Preset{"mirror", "the swarm while mirrors follow it, are killed, and fail over and back", 0, mirrored},
    Preset{"classes", "the swarm while storage classes and tags change, and data moves between them", 3, classes, true},
    Preset{"replicas", "the swarm amid all faults of nodes and the network; then the ring must heal in time", 3,
           replicas},
    Preset{"owners", "the swarm in delegated directories, while only nodes and the network fail", 3, owners},
    Preset{"copies", "the swarm amid faults while the number of replicas goes up and down", 5, copies},
    Preset{"keys", "the swarm while others send what their keys do not allow, and one key is revoked", 3, keys},
};
}  // namespace

std::span<const Preset> presets() {
  return kPresets;
}

}  // namespace chordfs::swarm
