chordfs_test(order_test
  SOURCES ../ring/world.cc identity_search_test.cc order_test.cc
  DEPENDS chordfs_order chordfs_ring
  LABEL unit)

chordfs_test(lock_queue_test
  SOURCES lock_queue_test.cc
  DEPENDS chordfs_node
  LABEL unit)

chordfs_test(entrance_test
  SOURCES entrance_test.cc identity_note_test.cc twins_test.cc
  DEPENDS chordfs_startup
  LABEL unit)

chordfs_test(soft_state_test
  SOURCES inode_queue_test.cc mount_reports_test.cc range_read_test.cc ring_clock_test.cc session_table_test.cc
    soft_state_test.cc
  DEPENDS chordfs_node chordfs_sim
  LABEL unit)

chordfs_test(planner_test
  SOURCES planner_test.cc
  DEPENDS chordfs_planner
  LABEL unit)
