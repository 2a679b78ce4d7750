rule_files: [../../packaging/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: all nodes of a ring go down, beside another job that is down
    interval: 1m
    input_series:
      - {series: 'up{job="storage",instance="a"}', values: 1x5 0x20}
      - {series: 'up{job="storage",instance="b"}', values: 1x10 0x15}
      - {series: 'chordfs_build_info{job="storage",instance="a"}', values: 1x5 stale}
      - {series: 'up{job="printers",instance="c"}', values: 0x25}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 9m, exp_samples: []}
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ChordfsRingDown",job="storage"}', value: 1}]

  - name: one storage class fills up
    interval: 1m
    input_series:
      - {series: 'chordfs_ring_class_size_bytes{job="storage",instance="a",class="fast"}', values: 1000x25}
      - {series: 'chordfs_ring_class_free_bytes{job="storage",instance="a",class="fast"}', values: 500x5 50x20}
      - {series: 'chordfs_ring_class_size_bytes{job="storage",instance="a",class="cold"}', values: 1000x25}
      - {series: 'chordfs_ring_class_free_bytes{job="storage",instance="a",class="cold"}', values: 500x25}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname, class) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ChordfsClassNearlyFull",class="fast"}', value: 1}]

  - name: one copy is left
    interval: 1m
    input_series:
      - {series: 'chordfs_led_arcs_single_copy{job="storage",instance="a"}', values: 0x5 256x20}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ChordfsOneCopyLeft"}', value: 1}]

  - name: blocks have one replica left, and the metadata has all
    interval: 1m
    input_series:
      - {series: 'chordfs_led_arcs_single_copy{job="storage",instance="a"}', values: 0x25}
      - {series: 'chordfs_ring_arcs_at_risk{job="storage",instance="a"}', values: 0x5 8x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ChordfsOneCopyLeft"}', value: 1}]

  - name: a node lacks blocks that no leader knows of
    interval: 1m
    input_series:
      - {series: 'chordfs_arcs_lacking_blocks{job="storage",instance="a"}', values: 3x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="ChordfsCopiesMissing"}', value: 1}]

  - name: two nodes of a ring with 4+2 stay away, so new blocks get replicas
    interval: 1m
    input_series:
      - {series: 'chordfs_coded_arcs_at_risk{job="storage",instance="a"}', values: 0x5 256x90}
      - {series: 'chordfs_coded_arcs_degraded{job="storage",instance="a"}', values: 0x5 256x90}
      - {series: 'chordfs_unconverted_bytes{job="storage",instance="a"}', values: 0x5 1000000x90}
      - {series: 'chordfs_fetched_bytes_total{job="storage",instance="a"}', values: 7x95}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 4m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="ChordfsNoSpareFragment"}', value: 1}
          - {labels: '{alertname="ChordfsFragmentsMissing"}', value: 1}
          - {labels: '{alertname="ChordfsConversionStalled"}', value: 1}

  - name: a mount loses changes, and later reports to another node
    interval: 1m
    input_series:
      - {series: 'chordfs_mount_losses_total{job="storage",instance="a",mount="m"}', values: 0x10 2x80 stale}
      - {series: 'chordfs_mount_losses_total{job="storage",instance="b",mount="m"}', values: _x92 2x30}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 9m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ChordfsChangesLost"}', value: 1}]
      - {expr: 'ALERTS', eval_time: 100m, exp_samples: []}

  - name: a mount loses changes in a cut of over an hour
    interval: 1m
    input_series:
      - {series: 'chordfs_mount_losses_total{job="storage",instance="a",mount="m"}', values: 0x10 stale _x65 1x90}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: [{labels: '{alertname="ChordfsChangesLost"}', value: 1}]
      - {expr: 'ALERTS', eval_time: 150m, exp_samples: []}

  - name: the only holder of some blocks is evicted within a minute, and verify finds them lost
    interval: 1m
    input_series:
      - {series: 'chordfs_nodes_lost{job="storage",instance="a"}', values: 0 1 0x20}
      - {series: 'chordfs_ring_nodes{job="storage",instance="a",state="lost"}', values: 0 0 1x5 0x15}
      - {series: 'chordfs_ring_arcs_unavailable{job="storage",instance="a"}', values: 0 4x6 0x15}
      - {series: 'chordfs_ring_blocks_lost{job="storage",instance="a"}', values: 0x8 3x14}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="ChordfsNodeLost"}', value: 1}
          - {labels: '{alertname="ChordfsNoMajority"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ChordfsBlocksLost"}', value: 1}]

  - name: one node is cut off from the others, but not from Prometheus
    interval: 1m
    input_series:
      - {series: 'chordfs_ring_arcs_unavailable{job="storage",instance="a"}', values: 0x10}
      - {series: 'chordfs_ring_arcs_unavailable{job="storage",instance="b"}', values: 32x10}
      - {series: 'chordfs_arcs_leaderless{job="storage",instance="b"}', values: 32x10}
      - {series: 'chordfs_led_arcs{job="storage",instance="b",copies="no_majority"}', values: 0x10}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 5m, exp_samples: []}

  - name: a first disk without blocks fills up
    interval: 1m
    input_series:
      - {series: 'chordfs_metadata_disk_free_ratio{job="storage",instance="a",path="/a"}', values: 0.04x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ChordfsMetadataDiskNearlyFull"}', value: 1}]

  - name: a snapshot schedule stops
    interval: 1m
    input_series:
      - {series: 'chordfs_snapshot_overdue_seconds{job="storage",instance="a"}', values: 121+60x30}
      - {series: 'chordfs_snapshot_overdue_seconds{job="storage",instance="b"}', values: 0x10 121+60x20}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 9m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ChordfsSnapshotOverdue"}', value: 1}]

  - name: a link breaks
    interval: 1m
    input_series:
      - {series: 'chordfs_ring_partial_failure{job="storage",instance="a",kind="broken_link",endpoint="b:1",peer="c:1"}', values: 1x5}
    alert_rule_test:
      - alertname: ChordfsPartialFailure
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: storage, kind: broken_link, endpoint: "b:1", peer: "c:1"}
            exp_annotations:
              summary: "broken_link: b:1 and c:1"
              description: A link, node or disk works badly. `chordfs doctor` says what to check.

  - name: a mirror stops
    interval: 1m
    input_series:
      - {series: 'chordfs_mirror_late_seconds{job="secondary",instance="b"}', values: 0x10 60+60x70}
      - {series: 'chordfs_mirror_hold_late_seconds{job="primary",instance="a"}', values: 0x10 60+60x70}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 9m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 75m
        exp_samples:
          - {labels: '{alertname="ChordfsMirrorLate"}', value: 1}
          - {labels: '{alertname="ChordfsMirrorPinsSpace"}', value: 1}

  - name: a mirror differs until it is repaired
    interval: 1m
    input_series:
      - {series: 'chordfs_mirror_differences{job="secondary",instance="b"}', values: 0x10 3x10 0x10}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 9m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 12m
        exp_samples: [{labels: '{alertname="ChordfsMirrorDiffers"}', value: 1}]
      - {expr: 'ALERTS', eval_time: 25m, exp_samples: []}

  - name: damaged metadata is refilled late
    interval: 1m
    input_series:
      - {series: 'chordfs_metadata_damaged{job="storage",instance="a"}', values: 0x10 1x10 0x10}
      - {series: 'chordfs_metadata_damage_recent{job="storage",instance="a"}', values: 0x10 1x21}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 9m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ChordfsMetadataDamaged"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="ChordfsMetadataWasDamaged"}', value: 1}]
