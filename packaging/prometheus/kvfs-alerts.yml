# Prometheus alert rules for kvfs. Name this file under rule_files in prometheus.yml.
groups:
  - name: kvfs
    rules:
      - alert: KvfsNodeDown
        expr: kvfs_layout_nodes_down > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $value }} of the cluster's nodes."
      - alert: KvfsTooFewReplicas
        expr: kvfs_underreplicated_partitions > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions lack a complete replica. See kvfs-admin status."
      - alert: KvfsSitesApart
        expr: kvfs_unreachable_datacentres > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $value }} datacentres that are up."
      - alert: KvfsNodeBehind
        expr: kvfs_missing_chunks > 0 or kvfs_lagging_partitions > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks data. Run kvfs-admin ok-to-stop before a restart."
      - alert: KvfsHintsPending
        expr: kvfs_hinted_chunks > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds chunks that other replicas have yet to get."
      - alert: KvfsNoQuorum
        expr: kvfs_partitions_without_quorum > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no majority for {{ $value }} partitions."
      - alert: KvfsUnmergedWrites
        expr: kvfs_unmerged_keys > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds writes that no majority has."
      - alert: KvfsBacklog
        expr: kvfs_journal_behind_seconds > 3600
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} is over an hour behind {{ $labels.instance }}."
      - alert: KvfsReplicasDiffer
        expr: kvfs_antientropy_calm_age_seconds > 600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The replicas on {{ $labels.instance }} stay out of sync."
      - alert: KvfsNewConflicts
        expr: increase(kvfs_mount_conflicts_total[1h]) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} has seen conflicts. Run kvfs-admin conflicts list."
      - alert: KvfsDiskNearlyFull
        expr: kvfs_disk_available_bytes / kvfs_disk_capacity_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than a tenth of its space free."
      - alert: KvfsDiskTooSlow
        expr: rate(kvfs_engine_stall_seconds_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes on {{ $labels.instance }} wait for its disk."
      - alert: KvfsReadOnly
        expr: kvfs_engine_read_only == 1
        labels: {severity: critical}
        annotations:
          summary: "A disk error has stopped writes on {{ $labels.instance }}."
      - alert: KvfsJobFailing
        expr: kvfs_job_state == 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Job {{ $labels.name }} fails on {{ $labels.instance }}. See kvfs-admin status."
      - alert: KvfsUnrepairedDamage
        expr: increase(kvfs_mend_failures_total[1d]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found damage that it could not repair. See its log."
      - alert: KvfsScrubOverdue
        expr: kvfs_scrub_age_seconds > 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not completed a scrub for two weeks."
