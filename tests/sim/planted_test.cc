// The scenarios find mistakes that are planted into the program on purpose, which shows that they work. For each
// mistake the first seed that is known to find it is tried, and then the next ones, because every change of the program
// changes what happens with a seed. Mistakes that only one seed in a hundred or more finds are looked for by hand:
// tests/sim/INVARIANTS.md.
#include <gmock/gmock.h>

#include <print>

#include "proto/state/defects.h"
#include "tests/sim/scenario_test.h"

namespace chordfs {
namespace {

struct Plant {
  Defect defect;
  std::uint64_t first_seed;
  const char* judges;  ///< Which violations may show it first: a regular expression.
  std::string_view scenario = "replicas";
};
/// Far more than the rarest defect needs, so that a change of all histories costs time but does not fail the test.
constexpr std::uint64_t kSeedsMax = 1000;

class Planted : public testing::TestWithParam<Plant> {
 protected:
  void SetUp() override {
    spdlog::set_level(spdlog::level::off);
    plant(GetParam().defect);
  }
  void TearDown() override { plant(Defect::none); }
};

TEST_P(Planted, IsFound) {
  const auto [defect, first, judges, scenario] = GetParam();
  for (auto seed = first; seed < first + kSeedsMax; ++seed) {
    const auto report = find_scenario(scenario)->run({.seed = seed, .nodes = {}});
    if (!testing::Value(report.violations, testing::Contains(testing::ContainsRegex(judges)))) continue;
    if (seed != first) std::println("{} is now first found by seed {}", name_of(defect), seed);
    return;
  }
  ADD_FAILURE() << "not found: chordfs-sim run " << scenario << " --seed " << first << " --seeds " << kSeedsMax
                << " --plant " << name_of(defect);
}
constexpr Plant kPlants[] = {
    {Defect::ack_before_fsync, 1, "I3|I5"},
    {Defect::vote_not_persisted, 1, "I1|I9"},
    {Defect::no_joint_consensus, 1, "I8"},
    {Defect::generation_reused, 1, "I7|I10"},
    {Defect::requests_not_remembered, 1, "W([1-4]|1[67]):"},
    {Defect::amnesia_after_wipe, 5, "I7|I3|I5"},
    {Defect::quorum_shrunk_on_suspicion, 3, "I8"},
    {Defect::block_deleted_while_named, 1, "W5:", "swarm"},
    {Defect::block_acknowledged_early, 3, "I23", "copies"},
    {Defect::learner_promoted_early, 3, "I19", "copies"},
    {Defect::late_prepare_accepted, 9, "I15|W1[01]:"},
    {Defect::sweep_ignores_open_session, 2, "W5:", "swarm"},
    {Defect::lease_not_recalled, 1, "W[1-3]:", "swarm"},
    {Defect::transaction_step_unlogged, 2, "W([34]|1[017]):"},
    {Defect::ring_not_asked, 1, "I31"},
    {Defect::writer_not_waited_for, 1, "W[12]:", "swarm"},
    {Defect::written_behind_others, 1, "W[12]:", "returning"},
    {Defect::rights_not_asked, 1, "I32", "keys"},
    {Defect::revocation_not_told, 1, "I32", "keys"},
    {Defect::names_swapped, 1, "N1|fails", "beginnings"},
    {Defect::fsync_without_names, 3, "N3", "beginnings"},
    {Defect::former_owner_believed, 14, "N5", "beginnings"},
    {Defect::commit_after_rename, 2, "N1|N4", "beginnings"},
    {Defect::lost_contents_forgotten, 21, "N4", "beginnings"},
    {Defect::shared_name_behind, 1, "N6", "neighbours"},
    {Defect::shared_forgotten, 9, "N6", "neighbours"},
    {Defect::parent_not_consulted, 2, "N2", "existing"},
    {Defect::loaded_over_dirty, 1, "N2|N1|fails", "existing"},
    {Defect::file_lease_not_recalled, 13, "N2", "existing"},
    {Defect::commit_before_blocks, 1, "N1|I1[0-9]|fails", "existing"},
    {Defect::kernel_not_waited_for, 1, "N7", "neighbours"},
    {Defect::outcomes_forgotten, 1, "W[1-4]:", "resumed"},
    {Defect::sent_under_new_number, 2, "W[1-4]:", "resumed"},
    {Defect::owner_goes_on, 6, "N2", "existing"},
    {Defect::trash_purged_early, 1, "R1", "trash"},
    {Defect::removal_stays, 1, "R2", "trash"},
    {Defect::shrunk_without_blocks, 9, "I19", "copies"},
    {Defect::sums_added, 1, "R4", "quotas"},
    {Defect::moved_tree_counted_twice, 1, "R4", "quotas"},
    {Defect::ceilings_forgotten, 1, "R5", "quotas"},
    {Defect::ceiling_lowered_unsettled, 1, "R5", "quotas"},
    {Defect::answers_not_held, 39, "R6", "snapshots"},
    {Defect::terms_not_compared, 58, "R6", "snapshots"},
    {Defect::cut_without_quiet, 11, "R6", "snapshots"},
    {Defect::history_keeps_no_blocks, 1, "R7", "snapshots"},
    {Defect::trim_ignores_directories, 1, "R7", "snapshots"},
    {Defect::trim_forgets_blocks, 1, "R8", "snapshots"},
    {Defect::status_ignores_blocks, 2, "S1", "status"},
    {Defect::entry_before_file, 2, "P4", "placement"},
    {Defect::failed_disk_confirms, 122, "P2|P8", "placement"},
    {Defect::deleted_on_old_epoch, 354, "P2", "placement"},
    {Defect::deleted_before_all_confirm, 1, "P2", "placement"},
    {Defect::epoch_ignored, 25, "P1", "placement"},
    {Defect::retire_erases_blocks, 1, "P2", "placement"},
    {Defect::put_acknowledged_early, 1, "P1", "placement"},
    {Defect::miss_against_flow, 375, "P3", "placement"},
    {Defect::miss_not_confirmed, 6, "P3", "placement"},
    {Defect::drop_without_tombstone, 1, "P8", "placement"},
    {Defect::moving_counted_twice, 2, "P10", "placement"},
    {Defect::coded_put_acknowledged_at_k, 6, "P1:", "coding"},
    {Defect::converted_before_all_confirm, 1, "P2", "coding"},
    {Defect::rebuilt_for_wrong_slot, 8, "P5", "coding"},
    {Defect::status_ignores_old_code, 3, "P10", "coding"},
    {Defect::packed_block_dropped, 8, "W[57]:", "swarm"},
    {Defect::block_ids_repeat, 40, "W[16]:", "recover"},
    {Defect::lost_write_synced, 135, "W[1-3]:", "power_cut"},
    {Defect::unlock_without_flush, 8, "W[12]:", "locks"},
    {Defect::leave_shrinks_voters, 13, "W8:", "churn"},
    {Defect::revoked_holder_writes, 43, "W9:", "returning"},
    {Defect::replay_ignores_conflicts, 8, "N5", "beginnings"},
};
INSTANTIATE_TEST_SUITE_P(Sim, Planted, testing::ValuesIn(kPlants),
                         [](const auto& test) { return std::string(name_of(test.param.defect)); });

}  // namespace
}  // namespace chordfs
