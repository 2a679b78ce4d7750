# What somebody must act on, for Prometheus: name this file under rule_files. `chordfs status` tells more about each.
groups:
  - name: chordfs
    rules:
      # Nodes that are down send no metrics. A job counts as a ring by its name, or by what it has sent within a week.
      - alert: ChordfsRingDown
        expr: >-
          max by (job) (up) == 0
          and on (job) (up{job=~"(?i).*chordfs.*"} or last_over_time(chordfs_build_info[7d]))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No node of the ring answers
          description: Start the nodes again. If they are running, check that Prometheus can reach their --web address.

      - alert: ChordfsOneCopyLeft
        expr: max by (job) (chordfs_ring_arcs_at_risk) > 0 or sum by (job) (chordfs_led_arcs_single_copy) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} arcs have one replica left"
          description: Losing one more disk would lose files. Start the nodes that are down, or add new ones.

      # A node that is cut off finds no majority, so it counts only if no other node reaches everything.
      - alert: ChordfsNoMajority
        expr: >-
          (sum by (job) (chordfs_arcs_leaderless) + sum by (job) (chordfs_led_arcs{copies="no_majority"}) > 0
          or max by (job) (chordfs_ring_arcs_unavailable) > 0)
          unless on (job) chordfs_ring_arcs_unavailable == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Some files can neither be read nor changed
          description: Their metadata has no majority, or their blocks no holder. Start the nodes that `chordfs status` shows as down.

      # The first gauge no longer counts a node once it is evicted.
      - alert: ChordfsNodeLost
        expr: max by (job) (chordfs_nodes_lost) > 0 or max by (job) (chordfs_ring_nodes{state="lost"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} node(s) of the ring do not answer"
          description: Restart them, or run `chordfs forget`. Their replicas are rebuilt on other nodes, if there are enough.

      - alert: ChordfsPartialFailure
        expr: max by (job, kind, endpoint, peer, path) (chordfs_ring_partial_failure) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.kind }}: {{ $labels.endpoint }}{{ with $labels.peer }} and {{ . }}{{ end }}{{ with $labels.path }}, {{ . }}{{ end }}
          description: A link, node or disk works badly. `chordfs doctor` says what to check.

      - alert: ChordfsCopiesMissing
        expr: >-
          sum by (job) (chordfs_led_arcs{copies="majority"}) > 0
          or sum by (job) (chordfs_arcs_lacking_blocks) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} arcs have lacked a replica for half an hour"
          description: Losing another node may make files unavailable. `chordfs status` shows the progress of the repair, and what blocks it.

      - alert: ChordfsNoSpareFragment
        expr: max by (job) (chordfs_coded_arcs_at_risk) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Erasure-coded blocks have no fragment to spare
          description: Losing one more disk would lose files. Bring nodes and failed disks back, or add new nodes.

      - alert: ChordfsFragmentsMissing
        expr: max by (job) (chordfs_coded_arcs_degraded) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Erasure-coded blocks have lacked fragments for half an hour
          description: An erasure code K+M needs K+M nodes to repair them. `chordfs status` shows what blocks the repair.

      - alert: ChordfsConversionStalled
        expr: sum by (job) (chordfs_unconverted_bytes) > 0 and sum by (job) (rate(chordfs_fetched_bytes_total[30m])) == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The conversion of blocks to or from an erasure code has stalled
          description: "`chordfs coding` shows what the conversion is waiting for."

      - alert: ChordfsMetadataDamaged
        expr: chordfs_metadata_damaged > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Damaged metadata on {{ $labels.instance }} is not refilled
          description: Start the nodes that are down. `chordfs doctor` says what is damaged.

      - alert: ChordfsMetadataWasDamaged
        expr: chordfs_metadata_damage_recent > 0
        labels:
          severity: warning
        annotations:
          summary: Metadata on {{ $labels.instance }} was found damaged
          description: Check the machine's disk and memory, and run `chordfs verify`.

      - alert: ChordfsDiskFailed
        expr: chordfs_data_disk_failed > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The disk {{ $labels.path }} of {{ $labels.instance }} has failed"
          description: Mount it again, or replace it. `chordfs disk ls` says what is wrong with it.

      - alert: ChordfsBlocksLost
        expr: sum by (job) (chordfs_blocks_lost) > 0 or max by (job) (chordfs_ring_blocks_lost) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} blocks have no intact replica, or too few fragments"
          description: Bring failed disks back. `chordfs verify` lists the affected files; if the blocks stay lost, restore these from a backup.

      # A node that is cut off has old news, so all must agree.
      - alert: ChordfsSnapshotOverdue
        expr: min by (job) (chordfs_snapshot_overdue_seconds) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A scheduled snapshot is overdue by {{ $value | humanizeDuration }}"
          description: A snapshot needs a majority in every arc. See `chordfs status` and `chordfs snapshot ls`.

      - alert: ChordfsMirrorLate
        expr: min by (job) (chordfs_mirror_late_seconds) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A mirror is late by {{ $value | humanizeDuration }}"
          description: A disaster at the primary would lose more than planned. See `chordfs mirror status`.

      - alert: ChordfsMirrorDiffers
        expr: max by (job) (chordfs_mirror_differences) > 0
        labels:
          severity: critical
        annotations:
          summary: "A mirror differs from its primary in {{ $value }} places"
          description: A failover would bring wrong data. See `chordfs mirror status`, and run `chordfs mirror sync --full`.

      - alert: ChordfsMirrorPinsSpace
        expr: min by (job) (chordfs_mirror_hold_late_seconds) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "A secondary of this ring is late by {{ $value | humanizeDuration }}"
          description: Its snapshots keep deleted data here. See `chordfs mirror status` at both sites.

      - alert: ChordfsDiskNearlyFull
        expr: chordfs_disk_free_bytes < 0.1 * chordfs_disk_size_bytes
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B free"
          description: Delete files, add a node, or give this one a larger disk. Writers get "no space left" once it is full.

      - alert: ChordfsMetadataDiskNearlyFull
        expr: chordfs_metadata_disk_free_ratio < 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The first disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free"
          description: Make space there. The node takes no more blocks once its metadata has none.

      - alert: ChordfsClassNearlyFull
        expr: >
          max by (job, class) (chordfs_ring_class_free_bytes{class!="default"})
          < 0.1 * max by (job, class) (chordfs_ring_class_size_bytes)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The storage class {{ $labels.class }} has {{ $value | humanize1024 }}B free"
          description: Delete files, move some to another class, or add disks with its tag. A full class never spills.

      # The series moves to another node with the leader of the mount's session, so the maximum is taken first.
      # A mount that is cut off has no series, so after a long cut it is compared with the week before.
      - alert: ChordfsChangesLost
        expr: >-
          increase(max by (job, mount) (chordfs_mount_losses_total)[1h:30s]) > 0
          or max by (job, mount) (chordfs_mount_losses_total)
          > max by (job, mount) (max_over_time(chordfs_mount_losses_total[7d] offset 1h))
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.mount }} has lost changes that it had acknowledged"
          description: The mount's log names the files. Most often it was cut off while another host changed or locked them.
