chordfs_test(scenarios_test
  SOURCES files_scenarios_test.cc full_leader_test.cc leases_test.cc new_addresses_test.cc replicas_scenarios_test.cc
    administration_test.cc damaged_metadata_test.cc partition_repair_test.cc record_gap_test.cc
    snapshot_failover_test.cc snapshot_source_test.cc swarm_test.cc trash_space_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim asan
  FILTER -*Determinism*:Sim/Swarm.*
  SHARDS 4)
chordfs_test_entry(swarm_test PROGRAM scenarios_test LABEL sim asan FILTER Sim/Swarm.* SHARDS 4)
# Sanitizers would see nothing in these runs that the seeds above do not show them.
chordfs_test_entry(determinism_test PROGRAM scenarios_test LABEL sim FILTER *Determinism*)
chordfs_test(known_faults_test
  SOURCES known_faults_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim)

chordfs_test(bad_links_test
  SOURCES partial_answers_test.cc slow_uplink_test.cc unheard_mount_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  UNOPTIMIZED)

chordfs_test(budgets_test
  SOURCES budgets_test.cc sharing_budgets_test.cc speed/fragments_test.cc speed/parallel_writers_test.cc speed/shuffled_reads_test.cc
    speed/windows_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  UNOPTIMIZED)

chordfs_test(returning_test
  SOURCES returning/ended_calls_test.cc returning/interrupted_command_test.cc returning/journal_backlog_test.cc
    returning/reconcile_test.cc returning/replay_test.cc
  DEPENDS chordfs_cli_retention chordfs_scenarios
  LABEL sim asan
  UNOPTIMIZED)

chordfs_test(promises_test
  SOURCES promises/conflicts_test.cc promises/durability_test.cc promises/failover_test.cc promises/idle_files_test.cc
    promises/outages_test.cc promises/sessions_test.cc promises/times_test.cc promises/unmount_test.cc
    promises/write_back_test.cc promises/appends_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  UNOPTIMIZED)

chordfs_test(retention_promises_test
  SOURCES retention/quotas_test.cc retention/snapshots_test.cc retention/trash_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  UNOPTIMIZED)

chordfs_folders(coherence handoff file_data namespace blocks cluster snapshots)

chordfs_test(growth_test
  SOURCES growth_test.cc large_ring_test.cc outage_test.cc
  DEPENDS chordfs_mount chordfs_scenarios
  LABEL sim
  FILTER -LargeRing*)
# The two tests with a hundred nodes take too long for a share: growth_test --gtest_filter='LargeRing*' runs them.
chordfs_test_entry(large_ring_test PROGRAM growth_test LABEL exhaustive FILTER LargeRing.NodesThatJoin*)

# Sanitizers see the same code in ring_protocol_test and chord_world_test.
chordfs_test(membership_test
  SOURCES chord_scenarios_test.cc ring_scenarios_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  SHARDS 2)
chordfs_test(lookup_test
  SOURCES lookup_test.cc ../daemon/ring/world.cc
  DEPENDS chordfs_ring
  LABEL exhaustive)

chordfs_test(planted_test
  SOURCES planted_test.cc
  DEPENDS chordfs_scenarios
  LABEL exhaustive
  SHARDS 2)
