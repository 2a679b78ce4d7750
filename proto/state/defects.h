#pragma once
// Mistakes that can be planted on purpose, to see whether the simulator's checks bite (tests/sim/INVARIANTS.md has the
// table). Only a build with tests contains them: elsewhere planted() is constant, and the compiler drops their code.
// Thread: one world at a time; set before it begins.

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace chordfs {

enum class Defect : std::uint8_t {
  none,
  ack_before_fsync,
  vote_not_persisted,
  amnesia_after_wipe,
  no_joint_consensus,
  stale_read,
  old_term_counted,
  requests_not_remembered,
  generation_reused,
  learner_promoted_early,
  snapshot_drops_suffix,
  quorum_shrunk_on_suspicion,
  block_acknowledged_early,
  block_deleted_while_named,
  sweep_ignores_open_session,
  late_prepare_accepted,
  early_contact,
  removed_may_not_campaign,
  pre_vote_does_not_teach,
  append_before_joint_commits,
  applied_before_commit,
  leases_not_waited_out,
  lease_not_recalled,
  transaction_step_unlogged,
  ring_not_asked,
  writer_not_waited_for,
  written_behind_others,
  rights_not_asked,
  revocation_not_told,
  names_swapped,
  fsync_without_names,
  owner_goes_on,
  former_owner_believed,
  outcomes_forgotten,
  sent_under_new_number,
  kernel_not_waited_for,
  lost_contents_forgotten,
  shared_name_behind,
  shared_forgotten,
  parent_not_consulted,
  loaded_over_dirty,
  file_lease_not_recalled,
  commit_before_blocks,
  commit_after_rename,
  trash_purged_early,
  removal_stays,
  shrunk_without_blocks,
  sums_added,
  moved_tree_counted_twice,
  ceilings_forgotten,
  ceiling_lowered_unsettled,
  answers_not_held,
  terms_not_compared,
  cut_without_quiet,
  history_keeps_no_blocks,
  trim_forgets_blocks,
  trim_ignores_directories,
  status_ignores_blocks,
  entry_before_file,
  failed_disk_confirms,
  deleted_on_old_epoch,
  deleted_before_all_confirm,
  epoch_ignored,
  retire_erases_blocks,
  late_release_accepted,
  put_acknowledged_early,
  miss_against_flow,
  miss_not_confirmed,
  drop_without_tombstone,
  moving_counted_twice,
  coded_put_acknowledged_at_k,
  converted_before_all_confirm,
  rebuilt_for_wrong_slot,
  status_ignores_old_code,
  packed_block_dropped,
  block_ids_repeat,
  lost_write_synced,
  revoked_holder_writes,
  replay_ignores_conflicts,
  unlock_without_flush,
  leave_shrinks_voters,
};

struct DefectName {
  Defect defect;
  std::string_view name;
};
std::span<const DefectName> defects();
std::optional<Defect> find_defect(std::string_view name);
std::string_view name_of(Defect defect);

#ifdef CHORDFS_PLANTED_DEFECTS
namespace detail {
inline Defect planted_defect = Defect::none;
}
inline bool planted(Defect defect) {
  return detail::planted_defect == defect;
}
/// For the simulator only.
inline void plant(Defect defect) {
  detail::planted_defect = defect;
}
#else
constexpr bool planted(Defect /*defect*/) {
  return false;
}
#endif

}  // namespace chordfs
