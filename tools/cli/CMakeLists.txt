# A library, so that tests link it.
chordfs_library(chordfs_cli
  SOURCES can_stop.cc cat.cc circle.cc compare.cc files.cc fingers.cc health.cc invite.cc keys.cc leave.cc local_file.cc locate.cc ls.cc
    members.cc mkdir.cc mv.cc node_file.cc nodes.cc progress.cc put.cc recover.cc recovery.cc ring.cc rm.cc screen.cc session.cc status.cc subcommand.cc suggestion.cc text.cc
    transfer.cc tree.cc upgrade.cc where.cc
    du.cc keep_deleted.cc quota.cc removed.cc replicas.cc restore.cc restore_choice.cc roll_back.cc roll_back_plan.cc snapshot.cc sums.cc times.cc trash.cc
    activity.cc doctor.cc examination.cc explain.cc forget.cc get.cc join.cc paths.cc secure.cc setup.cc top.cc verify.cc watch.cc
  DEPENDS chordfs_fs chordfs_overview chordfs_client chordfs_command_line Boost::json)

chordfs_program(chordfs
  SOURCES main.cc
  DEPENDS chordfs_cli)
