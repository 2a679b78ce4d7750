#pragma once
// Config: everything that one seed of the swarm draws before its world begins. A seed leaves out half or more of the
// calls, commands and faults, because those that it keeps then reach states that a uniform mix would undo (Groce and
// others, "Swarm Testing", 2012).

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>

#include "proto/wire/layout.h"
#include "tools/sim/rings/ring_world.h"
#include "tools/sim/swarm/presets.h"
#include "tools/sim/world/chaos.h"

namespace chordfs::swarm {

// clang-format off
enum class Call : std::uint8_t {
  open, close, write, scatter, stream, read, stat, seek, truncate, allocate, copy, flush, fsync, lock, append, read_log,
  create, create_unnamed, unlink, rename, link, mkdir, list, restore, xattr, chmod, statfs, sync_directory, sync_mount,
  race, rewrite, replace, build, count
};
enum class Command : std::uint8_t {
  join, leave, replicas, coding, upgrade, snapshot, schedule, keep_deleted, quota, rebalance, disk, status, verify,
  forget, remount, restart_worker,
  count
};
/// These come on top of the FaultKinds.
enum class Mishap : std::uint8_t {
  mount_dies, mount_cut_off, mount_paused, ring_full, writes_refused, retries_refused, reads_refused, disk_fails,
  node_dies, node_crashes, power_cut, blocks_dropped, mount_away, slow_uplink, mount_cut_from_node, node_paused,
  node_powers_off, count
};

/// The Technician does these.
enum class Chore : std::uint8_t {
  reboot, cancel_leave, read_only_disk, hung_data_disk, hung_first_disk, slow_first_disk, replace_first_disk, roll_back,
  rot_metadata, count
};
// clang-format on

constexpr bool is_power_cut(FaultKind kind) {
  return kind == FaultKind::power_off || kind == FaultKind::power_loss || kind == FaultKind::stranger;
}

enum class FaultMode : std::uint8_t {
  none,
  one_down,     ///< One node at a time is dead, frozen or cut off.
  busy,         ///< Every process and every disk is slow.
  cut_off,      ///< The only mount is cut off or frozen, for less than its timeout.
  maintenance,  ///< The Technician works on one node at a time.
  slow_uplink,  ///< One mount needs many seconds to store the blocks of a file.
  partial,      ///< One link or node is sick, and stays so until all files have been checked.
  any,          ///< Only in this mode may calls fail.
};
/// The manual promises that the death of a node delays no call for longer.
inline constexpr Duration kFailoverMax = 3s;

/// A mount that is away stays so for longer than the lock timeout, and up to this.
inline constexpr Duration kAwayMax = 18s;

/// How often each kind happens, relative to the others. Kinds with the weight 0 never do.
template <class Kind>
class Weights {
 public:
  static constexpr std::size_t kKinds = std::to_underlying(Kind::count);

  Weights(Rng& rng, double chance_of_each) {
    for (auto& weight : weights_) weight = rng.chance(chance_of_each) ? 1U << rng.below(4) : 0;
  }
  unsigned& operator[](Kind kind) { return weights_.at(std::to_underlying(kind)); }
  void favour(std::initializer_list<Kind> kinds) {
    for (const auto kind : kinds) (*this)[kind] += 8;
  }
  void clear() { weights_ = {}; }
  bool has(Kind kind) const { return weights_.at(std::to_underlying(kind)) > 0; }
  bool has_only(Kind kind) const { return has(kind) && std::ranges::count(weights_, 0U) == kKinds - 1; }
  std::optional<Kind> draw(Rng& rng) const {
    std::uint64_t sum = 0;
    for (const auto weight : weights_) sum += weight;
    if (sum == 0) return std::nullopt;
    std::size_t kind = 0;
    for (auto left = rng.below(sum); left >= weights_.at(kind); ++kind) left -= weights_.at(kind);
    return static_cast<Kind>(kind);
  }

 private:
  std::array<unsigned, kKinds> weights_{};
};

struct Config {
  Config(std::uint64_t seed, const Preset& preset, std::optional<std::size_t> node_count);
  /// Also adjusts the ring, so that it can keep the promise of this mode.
  void set_faults(FaultMode mode);
  /// Leaves out every other fault.
  void keep_only(Mishap mishap);
  /// Makes it likely that a mount goes away with locks or a journal, and that the others then want the same files.
  void favour_absence();
  /// Makes it likely that changes wait in a mount's journal when a fault strikes.
  void favour_journal();
  void favour_interrupted_jobs();
  /// One mount cannot reach one node for long, with locks and unlinked files.
  void favour_broken_link();
  /// Returns true if Mishap::writes_refused is the only fault.
  bool only_refuses_writes() const;
  /// Most rings with storage classes get disks of both kinds.
  void use_classes();
  bool cuts_power() const;
  /// Such a mishap strikes once, for longer than the lock timeout.
  bool is_long(Mishap mishap) const {
    return mishap == Mishap::mount_cut_from_node ? mishaps.has_only(mishap)
                                                 : mishap == Mishap::mount_away && mishaps.has(mishap);
  }
  bool has_long_outages() const { return is_long(Mishap::mount_away) || is_long(Mishap::mount_cut_from_node); }
  bool has_one_node_down() const {
    return faults == FaultMode::one_down || faults == FaultMode::maintenance || faults == FaultMode::partial;
  }
  std::string text() const;

  Rng rng;
  Rng chore_rng;  ///< Chores are drawn apart, so that they leave the rest of a seed as it is.
  RingWorldOptions ring;
  std::size_t nodes = 0;
  Layout layout;
  std::size_t mounts = 0, programs_per_mount = 0, names_per_directory = 0, directories_max = 0;
  std::uint64_t file_bytes_max = 0, scattered_bytes_max = 0, job_bytes = 0;
  double probe_chance = 0;  ///< After a change, each mount that has the file open is asked for its attributes so often.
  double delegations_chance = 0.75;
  Duration think{}, command_every{}, mishap_every{};
  Duration turn{};         ///< Unless this is zero, one mount at a time works, for so long. It then gets delegations.
  Duration backoff_max{};  ///< After a call has failed, a program pauses for up to so long.
  bool keeps_files_open = false;       ///< As a database does: a program closes its files only when it ends.
  bool exits_on_error = false;         ///< A program closes all its files after a call has failed.
  bool contends_for_stranded = false;  ///< All programs turn to the directory of a mount that was cut off.
  bool interrupts_jobs = false;        ///< Mounts are cut off in the middle of Call::build.
  bool rewrite_truncates = false;
  bool insists_on_wipe = false;        ///< A wipe waits until the arcs can spare the node.
  bool shrinks_after_crashes = false;  ///< The ring goes from five replicas to three when two nodes have been down.
  bool uses_journal = false, has_mirrors = false, has_classes = false, has_intruders = false, has_long_sessions = false;
  bool times_healing = false;  ///< No command slows the repair, so I29 and I30 apply.
  Weights<Call> calls;
  Weights<Command> commands;
  Weights<Mishap> mishaps;
  Weights<Chore> chores;
  ChaosOptions chaos;
  FaultMode faults = FaultMode::none;
  bool has_disaster = false;  ///< A majority is lost for ever, and `chordfs recover` follows.
};

/// Lowers the thresholds (proto/base/tunable.h) as the seed has them, until it is destroyed.
class Thresholds {
 public:
  Thresholds(std::uint64_t seed, const std::function<bool(std::string_view)>& may_be_lowered);
  explicit Thresholds(const Config& config);
  ~Thresholds();
  Thresholds(const Thresholds&) = delete;

  const std::string& text() const { return text_; }

 private:
  std::string text_;
};

/// Returns how often each fault of nodes and the network strikes in a minute, if a seed has it.
std::map<FaultKind, double> all_faults();

/// Returns a number from `low` to `high`; each power of two in between is about equally likely.
std::uint64_t log_uniform(Rng& rng, std::uint64_t low, std::uint64_t high);

template <class Range>
auto& pick(Rng& rng, Range& range) {
  return *std::next(std::begin(range), static_cast<std::ptrdiff_t>(rng.below(std::size(range))));
}

/// Returns a code of at most so many fragments, or replicas.
Layout draw_layout(Rng& rng, std::size_t nodes);

}  // namespace chordfs::swarm
