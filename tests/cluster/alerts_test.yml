# For `promtool test rules`: each alert stays quiet for ten healthy minutes, and fires afterwards.
rule_files: [../../packaging/prometheus/kvfs-alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: kvfs_layout_nodes_down, values: 0x10 1x50}
      - {series: kvfs_underreplicated_partitions, values: 0x10 256x50}
      - {series: kvfs_partitions_without_quorum, values: 0x10 3x50}
      - {series: kvfs_unreachable_datacentres, values: 0x10 1x50}
      - {series: kvfs_missing_chunks, values: 0x10 9x50}
      - {series: kvfs_hinted_chunks, values: 0x10 9x50}
      - {series: kvfs_unmerged_keys, values: 0x10 5x50}
      - {series: kvfs_journal_behind_seconds, values: 2x10 4000x50}
      - {series: kvfs_antientropy_calm_age_seconds, values: 60x10 900x50}
      - {series: kvfs_mount_conflicts_total, values: 4x10 5x50}
      - {series: kvfs_disk_capacity_bytes, values: 1000x61}
      - {series: kvfs_disk_available_bytes, values: 500x10 50x50}
      - {series: kvfs_engine_stall_seconds_total, values: 0x10 0+30x50}
      - {series: kvfs_engine_read_only, values: 0x10 1x50}
      - {series: kvfs_job_state, values: 1x10 2x50}
      - {series: kvfs_mend_failures_total, values: 0x10 1x50}
      - {series: kvfs_scrub_age_seconds, values: 600000x10 1300000x50}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples: [{labels: "{}", value: 16}]
