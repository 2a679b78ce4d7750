// The list of all subcommands. It stands above their folders, so that the libraries do not depend on one another.
#include <initializer_list>

#include "tools/cli/frame/subcommand.h"
#include "tools/cli/inspect/trace.h"

namespace chordfs::cli {

void add_all(Program& program) {
  const auto group = [&](const char* heading, std::initializer_list<void (*)(Program&)> subcommands) {
    program.command_line.begin_group(heading);
    for (const auto add_one : subcommands) add_one(program);
  };
  group("Monitoring commands", {add_status, add_ring, add_watch, add_top, add_doctor, add_verify});
  group("Cluster commands", {add_setup, add_can_stop, add_maintenance, add_leave, add_forget, add_recover, add_replicas,
                             add_timeouts, add_upgrade, add_volume_plugin, add_csi});
  group("Capacity commands", {add_class, add_coding, add_disk, add_repair_rate, add_rebalance});
  group("Access commands", {add_invite, add_join, add_keys, add_revoke, add_secure});
  group("Snapshot, trash and quota commands",
        {add_snapshot, add_mirror, add_trash, add_restore, add_keep_deleted, add_quota, add_du});
  group("File commands", {add_ls, add_cat, add_put, add_get, add_mkdir, add_mv, add_rm});
  group("Diagnostic commands", {add_explain, add_trace, add_locate, add_files, add_fingers});
}

}  // namespace chordfs::cli
