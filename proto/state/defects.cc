#include "proto/state/defects.h"

#include <algorithm>
#include <iterator>

namespace chordfs {

namespace {
constexpr DefectName kDefects[] = {
    {Defect::ack_before_fsync, "ack_before_fsync"},
    {Defect::vote_not_persisted, "vote_not_persisted"},
    {Defect::amnesia_after_wipe, "amnesia_after_wipe"},
    {Defect::no_joint_consensus, "no_joint_consensus"},
    {Defect::stale_read, "stale_read"},
    {Defect::old_term_counted, "old_term_counted"},
    {Defect::requests_not_remembered, "requests_not_remembered"},
    {Defect::generation_reused, "generation_reused"},
    {Defect::learner_promoted_early, "learner_promoted_early"},
    {Defect::snapshot_drops_suffix, "snapshot_drops_suffix"},
    {Defect::quorum_shrunk_on_suspicion, "quorum_shrunk_on_suspicion"},
    {Defect::block_acknowledged_early, "block_acknowledged_early"},
    {Defect::block_deleted_while_named, "block_deleted_while_named"},
    {Defect::sweep_ignores_open_session, "sweep_ignores_open_session"},
    {Defect::late_prepare_accepted, "late_prepare_accepted"},
    {Defect::early_contact, "early_contact"},
    {Defect::removed_may_not_campaign, "removed_may_not_campaign"},
    {Defect::pre_vote_does_not_teach, "pre_vote_does_not_teach"},
    {Defect::append_before_joint_commits, "append_before_joint_commits"},
    {Defect::applied_before_commit, "applied_before_commit"},
    {Defect::leases_not_waited_out, "leases_not_waited_out"},
    {Defect::lease_not_recalled, "lease_not_recalled"},
    {Defect::transaction_step_unlogged, "transaction_step_unlogged"},
    {Defect::ring_not_asked, "ring_not_asked"},
    {Defect::rights_not_asked, "rights_not_asked"},
    {Defect::revocation_not_told, "revocation_not_told"},
    {Defect::names_swapped, "names_swapped"},
    {Defect::fsync_without_names, "fsync_without_names"},
    {Defect::owner_goes_on, "owner_goes_on"},
    {Defect::former_owner_believed, "former_owner_believed"},
    {Defect::kernel_not_waited_for, "kernel_not_waited_for"},
    {Defect::lost_contents_forgotten, "lost_contents_forgotten"},
    {Defect::shared_name_behind, "shared_name_behind"},
    {Defect::shared_forgotten, "shared_forgotten"},
    {Defect::parent_not_consulted, "parent_not_consulted"},
    {Defect::loaded_over_dirty, "loaded_over_dirty"},
    {Defect::file_lease_not_recalled, "file_lease_not_recalled"},
    {Defect::commit_before_blocks, "commit_before_blocks"},
    {Defect::commit_after_rename, "commit_after_rename"},
    {Defect::outcomes_forgotten, "outcomes_forgotten"},
    {Defect::sent_under_new_number, "sent_under_new_number"},
    {Defect::writer_not_waited_for, "writer_not_waited_for"},
    {Defect::written_behind_others, "written_behind_others"},
    {Defect::trash_purged_early, "trash_purged_early"},
    {Defect::removal_stays, "removal_stays"},
    {Defect::status_ignores_blocks, "status_ignores_blocks"},
    {Defect::shrunk_without_blocks, "shrunk_without_blocks"},
    {Defect::sums_added, "sums_added"},
    {Defect::moved_tree_counted_twice, "moved_tree_counted_twice"},
    {Defect::ceilings_forgotten, "ceilings_forgotten"},
    {Defect::ceiling_lowered_unsettled, "ceiling_lowered_unsettled"},
    {Defect::answers_not_held, "answers_not_held"},
    {Defect::terms_not_compared, "terms_not_compared"},
    {Defect::cut_without_quiet, "cut_without_quiet"},
    {Defect::history_keeps_no_blocks, "history_keeps_no_blocks"},
    {Defect::trim_forgets_blocks, "trim_forgets_blocks"},
    {Defect::trim_ignores_directories, "trim_ignores_directories"},
    {Defect::entry_before_file, "entry_before_file"},
    {Defect::failed_disk_confirms, "failed_disk_confirms"},
    {Defect::deleted_on_old_epoch, "deleted_on_old_epoch"},
    {Defect::deleted_before_all_confirm, "deleted_before_all_confirm"},
    {Defect::epoch_ignored, "epoch_ignored"},
    {Defect::retire_erases_blocks, "retire_erases_blocks"},
    {Defect::late_release_accepted, "late_release_accepted"},
    {Defect::put_acknowledged_early, "put_acknowledged_early"},
    {Defect::miss_against_flow, "miss_against_flow"},
    {Defect::miss_not_confirmed, "miss_not_confirmed"},
    {Defect::drop_without_tombstone, "drop_without_tombstone"},
    {Defect::moving_counted_twice, "moving_counted_twice"},
    {Defect::coded_put_acknowledged_at_k, "coded_put_acknowledged_at_k"},
    {Defect::converted_before_all_confirm, "converted_before_all_confirm"},
    {Defect::rebuilt_for_wrong_slot, "rebuilt_for_wrong_slot"},
    {Defect::status_ignores_old_code, "status_ignores_old_code"},
    {Defect::packed_block_dropped, "packed_block_dropped"},
    {Defect::block_ids_repeat, "block_ids_repeat"},
    {Defect::lost_write_synced, "lost_write_synced"},
    {Defect::revoked_holder_writes, "revoked_holder_writes"},
    {Defect::replay_ignores_conflicts, "replay_ignores_conflicts"},
    {Defect::unlock_without_flush, "unlock_without_flush"},
    {Defect::leave_shrinks_voters, "leave_shrinks_voters"},
};
}  // namespace

std::span<const DefectName> defects() {
  return kDefects;
}

std::optional<Defect> find_defect(std::string_view name) {
  auto found = std::ranges::find(kDefects, name, &DefectName::name);
  return found == std::end(kDefects) ? std::nullopt : std::optional(found->defect);
}

std::string_view name_of(Defect defect) {
  auto found = std::ranges::find(kDefects, defect, &DefectName::defect);
  return found == std::end(kDefects) ? "none" : found->name;
}

}  // namespace chordfs
