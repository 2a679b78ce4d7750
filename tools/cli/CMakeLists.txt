# Each library is one translation unit: several of them compile side by side.
chordfs_library(chordfs_cli_output
  SOURCES output/circle.cc output/progress.cc output/screen.cc output/streams.cc output/table.cc output/text.cc output/times.cc
  DEPENDS chordfs_client Boost::json)

chordfs_library(chordfs_cli_frame
  SOURCES frame/known_nodes.cc frame/local_file.cc frame/node_file.cc frame/session.cc frame/subcommand.cc
    frame/subprocess.cc frame/suggestion.cc frame/transfer.cc frame/where.cc
    reports/activity.cc reports/examination.cc reports/health.cc reports/layouts.cc reports/nodes.cc
  DEPENDS chordfs_command_line chordfs_overview chordfs_tree_tools)

chordfs_library(chordfs_cli_inspect
  SOURCES files/cat.cc files/get.cc files/ls.cc files/mkdir.cc files/mv.cc files/put.cc files/rm.cc
    inspect/doctor.cc inspect/explain.cc inspect/files.cc inspect/fingers.cc inspect/locate.cc inspect/ring.cc
    inspect/status.cc inspect/top.cc inspect/trace.cc inspect/trace_socket.cc inspect/trace_summary.cc
    inspect/verify.cc inspect/watch.cc
  DEPENDS chordfs_cli_frame chordfs_fsck)

chordfs_library(chordfs_cli_admin
  SOURCES access/csi_manifests.cc access/csi_secrets.cc access/enrolment.cc
    access/invite.cc access/join.cc access/keys.cc access/members.cc access/revoke.cc access/secure.cc
    admin/background.cc admin/can_stop.cc admin/coding.cc admin/disk.cc admin/forget.cc admin/leave.cc
    admin/maintenance.cc admin/recover.cc admin/replicas.cc admin/setup.cc admin/timeouts.cc admin/upgrade.cc
  DEPENDS chordfs_cli_frame chordfs_fsck chordfs_mirror PkgConfig::SYSTEMD)

chordfs_library(chordfs_cli_retention
  SOURCES retention/du.cc retention/keep_deleted.cc retention/quota.cc retention/removed.cc retention/restore.cc
    retention/restore_choice.cc retention/snapshot.cc retention/trash.cc
  DEPENDS chordfs_cli_frame)

chordfs_library(chordfs_cli_classes
  SOURCES classes/class.cc classes/definitions.cc classes/directories.cc
  DEPENDS chordfs_cli_frame)

chordfs_library(chordfs_cli_volumes
  SOURCES volumes/child_call.cc volumes/volume_layout.cc volumes/volume_plugin.cc volumes/volume_protocol.cc
    volumes/removal_check.cc volumes/volume_store.cc
  DEPENDS chordfs_cli_frame PkgConfig::SYSTEMD)

chordfs_library(chordfs_cli_mirror
  SOURCES mirror/actions.cc mirror/mirror.cc mirror/report.cc mirror/service.cc mirror/sites.cc
  DEPENDS chordfs_cli_admin)

# All subcommands. A library, so that tests link it.
chordfs_library(chordfs_cli
  SOURCES subcommands.cc
  DEPENDS chordfs_cli_admin chordfs_cli_classes chordfs_cli_inspect chordfs_cli_mirror chordfs_cli_retention
    chordfs_cli_volumes)

chordfs_program(chordfs
  SOURCES main.cc
  DEPENDS chordfs_cli)
