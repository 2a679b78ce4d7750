#include "tools/sim/swarm/config.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <bit>
#include <map>

#include "proto/base/tunable.h"

namespace chordfs::swarm {

namespace {
/// The programs of all mounts together make about so many calls in a second.
constexpr std::uint64_t kCallsPerSecond = 40;

ChaosOptions draw_chaos(Rng& rng, bool relaxed) {
  using enum FaultKind;
  ChaosOptions chaos{.duration = rng.between(4s, 12s), .lasts_max = rng.chance(0.15) ? 14s : 4s};
  chaos.per_minute = all_faults();
  if (relaxed) chaos.per_minute[power_loss] = 16;
  const double share = rng.chance(0.5) ? 0.2 : 0.5;
  for (auto& [kind, rate] : chaos.per_minute)
    if (!rng.chance(relaxed && kind == power_loss ? 0.6 : share)) rate = 0;
  return chaos;
}

RingWorldOptions draw_ring(Rng& rng, std::uint64_t seed, std::size_t nodes) {
  RingWorldOptions ring{.seed = seed, .arc_bits = static_cast<int>(rng.below(3))};
  ring.entries_max = rng.chance(0.5) ? kEntriesMax : 2 + rng.below(4);
  ring.positions = 1 + static_cast<int>(rng.below(2));
  ring.replicas = nodes >= 5 && rng.chance(0.2) ? 5 : 3;
  if (nodes < 3 || rng.chance(0.05)) ring.replicas = 1;
  ring.relaxed = rng.chance(0.25);
  if (rng.chance(0.2)) ring.level = kLevelFirst + static_cast<std::uint32_t>(rng.below(kLevelCurrent - kLevelFirst));
  ring.evict_after = rng.chance(0.7) ? 3s : 8s;
  ring.sweep_every = rng.between(1s, 5s);
  ring.quarantine = ring.sweep_every < 3s ? 5 * ring.sweep_every : 0s;
  ring.keep_deleted = rng.chance(0.5) ? 14s : 0s;
  ring.clock_rates = rng.chance(0.3);
  ring.further_disks = supports(ring.level, feature::kPlacement) && rng.chance(0.25) ? 1 + rng.below(2) : 0;
  ring.zones = rng.chance(0.25) ? 2 + rng.below(3) : 0;
  // Unequal capacities give the nodes unequal weights.
  ring.configure = [seed, are_unequal = rng.chance(0.4)](std::size_t node, NodeConfig& config) {
    if (are_unequal) config.capacity = (1 + Rng::derived(seed, "capacity", node).below(4)) << 30;
    // These budgets leave the logs 64 to 2,048 entries.
    if (auto own = Rng::derived(seed, "memory", node); own.chance(0.2))
      config.memory.total = log_uniform(own, 128U << 10, 4U << 20);
  };
  return ring;
}
}  // namespace

std::map<FaultKind, double> all_faults() {
  using enum FaultKind;
  return {{crash, 16}, {power_off, 10}, {power_loss, 6}, {pause, 10},    {partition, 8}, {one_way, 6},
          {cut, 6},    {weather, 8},    {clock_jump, 4}, {slow_disk, 8}, {wipe, 6},      {isolate, 8},
          {echo, 4},   {disk_error, 4}, {disk_full, 4},  {bit_flip, 20}, {stranger, 3}};
}

std::uint64_t log_uniform(Rng& rng, std::uint64_t low, std::uint64_t high) {
  if (high <= low) return low;
  const auto bound = std::min(high, low << (1 + rng.below(std::bit_width(high / low))));
  const auto least = std::max(low, bound / 2);
  return least + rng.below(bound - least + 1);
}

Layout draw_layout(Rng& rng, std::size_t nodes) {
  constexpr std::array<Layout, 7> kLayouts{{{}, {2, 1}, {2, 1}, {3, 1}, {2, 2}, {3, 2}, {4, 2}}};
  for (;;)
    if (const auto layout = pick(rng, kLayouts); layout.width() <= nodes) return layout;
}

Config::Config(std::uint64_t seed, const Preset& preset, std::optional<std::size_t> node_count)
    : rng(Rng::derived(seed, "swarm config")),
      chore_rng(Rng::derived(seed, "swarm chores")),
      calls(rng, rng.chance(0.3) ? 0.15 : 0.55),
      commands(rng, 0.35),
      mishaps(rng, 0.45),
      chores(chore_rng, 0.4) {
  constexpr std::array<std::size_t, 12> kNodes{1, 1, 2, 3, 3, 3, 3, 4, 4, 4, 5, 6};
  nodes = node_count.value_or(std::max(preset.nodes_min, pick(rng, kNodes)));
  ring = draw_ring(rng, seed, nodes);
  if (supports(ring.level, feature::kErasureCoding) && ring.replicas > 1 && rng.chance(0.35))
    layout = draw_layout(rng, nodes);
  mounts = log_uniform(rng, 1, 6);
  programs_per_mount = 1 + rng.below(2);
  names_per_directory = log_uniform(rng, 1, 8);
  directories_max = log_uniform(rng, 1, 6);
  file_bytes_max = log_uniform(rng, 8U << 10, 128U << 10);
  scattered_bytes_max = log_uniform(rng, 256, file_bytes_max / 4);
  job_bytes = log_uniform(rng, 100, file_bytes_max);
  rewrite_truncates = Rng::derived(seed, "rewrite").chance(0.5);
  probe_chance = rng.chance(0.3) ? 0.3 : 0;
  contends_for_stranded = rng.chance(0.5);
  think = Duration(1s) * (mounts * programs_per_mount) / kCallsPerSecond;
  command_every = rng.between(500ms, 3s);
  mishap_every = Duration(1ms) * log_uniform(rng, 300, 3000);
  // Some seeds have a single kind of mishap, so that the work goes on around it.
  constexpr std::array kSole{Mishap::mount_dies,     Mishap::mount_cut_off,  Mishap::ring_full,
                             Mishap::writes_refused, Mishap::writes_refused, Mishap::node_crashes};
  const bool has_sole_mishap = rng.chance(0.4);
  if (has_sole_mishap) {
    mishaps.clear();
    mishaps.favour({pick(rng, kSole)});
    mishap_every /= mishaps.has(Mishap::writes_refused) ? 4 : 1;
  }
  if (ring.relaxed && rng.chance(0.5)) mishaps.favour({Mishap::power_cut});
  // Without these, nothing else would have anything to work on.
  calls[Call::create] += 1;
  calls[Call::open] += 2;
  calls[Call::write] += 4;
  calls[Call::read] += 2;
  if (rng.chance(0.4)) calls.favour({Call::scatter});
  keeps_files_open = rng.chance(0.3);
  backoff_max = rng.chance(0.4) ? 3s : 0s;
  chaos = draw_chaos(rng, ring.relaxed);
  if (has_sole_mishap && rng.chance(0.4))
    for (auto& [kind, rate] : chaos.per_minute) rate = 0;
  has_disaster = nodes >= 3 && ring.replicas == 3 && rng.chance(0.15);
  mishaps[Mishap::mount_away] = 0;
  if (rng.chance(0.15)) turn = rng.between(300ms, 3s);
  const bool has_absence = rng.chance(preset.draws_everything ? 0.22 : 0.07);
  calls[Call::build] = 0;
  // A preset could not undo these two.
  if (has_absence && preset.draws_everything && rng.chance(0.5)) {
    favour_interrupted_jobs();
  } else if (has_absence && preset.draws_everything && rng.chance(0.35)) {
    favour_broken_link();
  } else if (has_absence) {
    // Other faults mostly end the mount or its absence before anybody has taken what it held.
    if (rng.chance(0.6)) keep_only(Mishap::mount_away);
    favour_absence();
  } else if (rng.chance(ring.relaxed ? 0.3 : 0.05)) {
    favour_journal();
  }
  constexpr std::array kTolerated{FaultMode::none, FaultMode::none,     FaultMode::none,
                                  FaultMode::none, FaultMode::one_down, FaultMode::one_down,
                                  FaultMode::busy, FaultMode::cut_off,  FaultMode::slow_uplink};
  const auto mode = !has_absence && rng.chance(0.42) ? pick(rng, kTolerated) : FaultMode::any;
  set_faults(mode == FaultMode::slow_uplink && !preset.draws_everything ? FaultMode::none : mode);
  exits_on_error = !keeps_files_open && rng.chance(0.3);
  if (preset.draws_everything && !has_absence && nodes >= 3 && chore_rng.chance(0.15))
    set_faults(FaultMode::maintenance);
  else if (preset.draws_everything && !has_absence && nodes >= 3 && mode != FaultMode::slow_uplink &&
           chore_rng.chance(0.15))
    set_faults(FaultMode::partial);
  preset.adjust(*this);
  if (has_classes || ((preset.draws_everything || has_mirrors) && Rng::derived(seed, "classes").chance(0.2)))
    use_classes();
  if (faults != FaultMode::maintenance && (!preset.draws_everything || has_sole_mishap || chore_rng.chance(0.7)))
    chores.clear();
  if (chores.has(Chore::rot_metadata)) ring.compare_every = chore_rng.between(2s, 8s);
  if (turn > 0s) think /= static_cast<Duration::rep>(mounts);
  if (faults == FaultMode::any && has_long_outages()) chaos.duration += kAwayMax - 4s;
  has_long_sessions = faults == FaultMode::cut_off || (supports(ring.level, feature::kCourtesy) && rng.chance(0.8));
  if (faults != FaultMode::cut_off) return;
  // Nobody else takes anything from the mount. A snapshot would lack its dirty data, and an unmount does not wait.
  mounts = 1;
  ring.level = kLevelCurrent;
  has_disaster = false;
  chaos.duration += rng.between(0s, 30s);
  for (const auto command : {Command::snapshot, Command::schedule, Command::remount, Command::restart_worker})
    commands[command] = 0;
}

void Config::set_faults(FaultMode mode) {
  faults = mode;
  if (faults == FaultMode::slow_uplink) {
    ring.level = kLevelCurrent;
    has_disaster = false;
    mounts = std::max<std::size_t>(mounts, 2);
    chaos.duration += 12s;
    job_bytes = file_bytes_max = 300U << 10;
    calls.favour({Call::rewrite});
  }
  if (has_one_node_down() && nodes < 3) faults = FaultMode::none;
  if (!has_one_node_down() && faults != FaultMode::busy) return;
  has_disaster = false;
  chaos.duration += 6s;
  // As in production, a node that is away for seconds is not replaced.
  if (faults != FaultMode::maintenance) ring.evict_after = 60s;
  ring.clock_rates = false;
  if (faults == FaultMode::busy) return;
  ring.replicas = std::max(ring.replicas, 3);
  // A call that a new worker repeats may wait for the node twice.
  for (const auto command : {Command::replicas, Command::leave, Command::restart_worker}) commands[command] = 0;
  if (faults == FaultMode::partial) chaos.duration += 6s;
  if (faults != FaultMode::maintenance) return;
  ring.level = kLevelCurrent;
  if (ring.further_disks == 0) ring.further_disks = chore_rng.below(3);
  chores[Chore::reboot] += 1;
  chores[Chore::rot_metadata] += 1;
}

void Config::use_classes() {
  has_classes = true;
  if (ring.further_disks == 0 && supports(ring.level, feature::kPlacement))
    ring.further_disks = Rng::derived(ring.seed, "class disks").below(3);
}

void Config::keep_only(Mishap mishap) {
  for (auto& [kind, rate] : chaos.per_minute) rate = 0;
  has_disaster = false;
  mishaps.clear();
  mishaps.favour({mishap});
}

void Config::favour_absence() {
  mishaps.favour({Mishap::mount_away});
  mishap_every = 500ms;
  mounts = std::max<std::size_t>(mounts, 2);
  if (rng.chance(0.6)) return favour_journal();
  directories_max = 1;
  names_per_directory = 1 + rng.below(2);
  calls.favour({Call::lock, Call::write});
}

void Config::favour_interrupted_jobs() {
  if (rng.chance(0.7)) {
    keep_only(Mishap::mount_cut_off);
    mishap_every = 20s;
    // Only a small file without an fsync can be closed during the outage, and so reach the journal.
    job_bytes = log_uniform(rng, 16, 1024);
    calls[Call::fsync] = 0;
    delegations_chance = 1;
    commands[Command::remount] = 0;
  }
  // The job's directory splits when it is filled.
  if (rng.chance(0.5)) {
    ring.arc_bits = 2;
    ring.entries_max = 2;
  }
  interrupts_jobs = true;
  keeps_files_open = false;
  mounts = std::max<std::size_t>(mounts, 2);
  names_per_directory = 8;
  chaos.duration += 6s;
  calls.favour({Call::build});
}

void Config::favour_broken_link() {
  keep_only(Mishap::mount_cut_from_node);
  mishap_every = 500ms;
  mounts = std::max<std::size_t>(mounts, 2);
  directories_max = 1;
  ring.arc_bits = 2;
  ring.keep_deleted = 0s;
  keeps_files_open = rng.chance(0.7);
  commands[Command::leave] = 0;
  calls.favour({Call::lock, Call::unlink, Call::create});
}

void Config::favour_journal() {
  uses_journal = true;
  keeps_files_open = false;
  // Only a new directory is delegated among mounts that share everything.
  directories_max = 40;
  names_per_directory = 2 + rng.below(2);
  calls.favour(
      {Call::create, Call::mkdir, Call::open, Call::close, Call::chmod, Call::xattr, Call::rewrite, Call::rewrite});
  if (rng.chance(0.3)) return calls.favour({Call::unlink});
  // Files stay, so that the next mount changes the same ones.
  turn = rng.between(500ms, 2s);
  calls[Call::unlink] = calls[Call::rename] = 0;
}

bool Config::only_refuses_writes() const {
  return mishaps.has_only(Mishap::writes_refused) && !commands.has(Command::restart_worker) && !has_disaster &&
         !interrupts_jobs && std::ranges::all_of(chaos.per_minute, [](const auto& fault) { return fault.second == 0; });
}

bool Config::cuts_power() const {
  return mishaps.has(Mishap::power_cut) || mishaps.has(Mishap::node_powers_off) ||
         std::ranges::any_of(chaos.per_minute,
                             [](const auto& fault) { return is_power_cut(fault.first) && fault.second > 0; });
}

std::string Config::text() const {
  std::vector<std::string_view> kinds;
  if (faults == FaultMode::one_down) kinds.emplace_back("one node down");
  if (faults == FaultMode::cut_off) kinds.emplace_back("the mount is cut off");
  if (faults == FaultMode::maintenance) kinds.emplace_back("maintenance");
  if (faults == FaultMode::slow_uplink) kinds.emplace_back("a slow uplink");
  if (faults == FaultMode::partial) kinds.emplace_back("a lasting partial fault");
  if (faults == FaultMode::busy) kinds.emplace_back("busy machines");
  if (interrupts_jobs) kinds.emplace_back("interrupted jobs");
  if (is_long(Mishap::mount_cut_from_node)) kinds.emplace_back("a broken link");
  for (const auto& [kind, rate] : chaos.per_minute)
    if (faults == FaultMode::any && rate > 0) kinds.push_back(name_of(kind));
  return fmt::format(
      "{} nodes in {} zones with {} further disks, {} arcs, {} replicas, code {}, {} durability, level {}; {} mounts, "
      "files of up to {} bytes; faults: {}{}{}",
      nodes, ring.zones, ring.further_disks, 1 << ring.arc_bits, ring.replicas, layout.text(),
      ring.relaxed ? "relaxed" : "strict", ring.level, mounts, file_bytes_max, fmt::join(kinds, ", "),
      has_disaster ? "; a majority is lost" : "", has_classes ? "; storage classes" : "");
}

/// Each value depends on the seed and the name alone, so a new threshold leaves the others of a seed as they were.
Thresholds::Thresholds(std::uint64_t seed, const std::function<bool(std::string_view)>& may_be_lowered) {
  constexpr std::array kShares{0.0, 0.5, 0.5, 0.8, 0.8, 0.8, 0.8, 1.0, 1.0, 1.0};
  auto of_seed = Rng::derived(seed, "thresholds");
  const auto share = pick(of_seed, kShares);
  std::map<std::string_view, std::uint64_t> lowered;
  for (const auto* one = Tunable::first; one != nullptr; one = one->next) {
    auto rng = Rng::derived(seed, one->name);
    if (!rng.chance(share) || !may_be_lowered(one->name)) continue;
    const auto value = log_uniform(rng, one->least, std::min(one->usual, one->least * (rng.chance(0.8) ? 4 : 64)));
    one->set(value);
    lowered[one->name] = value;
  }
  for (const auto& [name, value] : lowered) text_ += fmt::format(" {}={}", name, value);
}

// With pages of a few extents a contended read takes seconds by itself, and W12 times the whole call.
Thresholds::Thresholds(const Config& config)
    : Thresholds(config.ring.seed, [&](std::string_view name) {
        return config.faults != FaultMode::one_down || name != "kExtentsPerAnswerMax";
      }) {}

Thresholds::~Thresholds() {
  for (const auto* one = Tunable::first; one != nullptr; one = one->next) one->set(one->usual);
}

}  // namespace chordfs::swarm
