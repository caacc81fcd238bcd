# Alerts for Prometheus. Give each cluster a scrape job of its own, whose name begins with 'holdfast'.
# docs/operations/monitoring.md says what to do.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNoMajority
        expr: >-
          (count by (job) (holdfast_starting == 0) or 0 * count by (job) (up{job=~"holdfast.*"}))
          <= count by (job) (up{job=~"holdfast.*"}) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "only {{ $value }} nodes of {{ $labels.job }} run: sessions can be neither checked nor changed"

      - alert: HoldfastNoLeader
        expr: max by (job, group) (holdfast_group_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "shard group {{ $labels.group }} has no leader: its sessions can be neither checked nor changed"

      - alert: HoldfastNodeDown
        expr: up{job=~"holdfast.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer; sessions are safe while a majority of nodes runs"

      # With service discovery, a pod that waits for a machine is no target, instead of being down.
      - alert: HoldfastNodeMissing
        expr: max by (job) (holdfast_group_members) - count by (job) (up{job=~"holdfast.*"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} members of {{ $labels.job }} are no target of Prometheus; see whether they run"

      - alert: HoldfastAllNodesMissing
        expr: count by (job) (max_over_time(up{job=~"holdfast.*"}[1d])) unless count by (job) (up{job=~"holdfast.*"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "no node of {{ $labels.job }} is a target of Prometheus any more"

      # Prometheus reaches the node, but the node does not reach the leaders.
      - alert: HoldfastNodeCutOff
        expr: >-
          count by (job, instance) (holdfast_group_has_leader == 0
          and on (job, group) max by (job, group) (holdfast_group_has_leader) == 1)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is cut off from the leaders of {{ $value }} shard groups, and fails their requests"

      - alert: HoldfastChecksFail
        expr: >-
          sum by (job, instance) (rate(holdfast_gateway_checks_total{status="503"}[5m]))
          / sum by (job, instance) (rate(holdfast_gateway_checks_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot answer {{ $value | humanizePercentage }} of the session checks of proxies"

      - alert: HoldfastHTTPConnectionsDropped
        expr: increase(holdfast_http_connections_dropped_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps closing HTTP connections because it has too many"

      - alert: HoldfastStartTakesLong
        expr: holdfast_starting == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been starting for 15 minutes; its log says what it waits for"

      - alert: HoldfastManyElections
        expr: max by (job, group) (changes(holdfast_group_term[15m])) >= 4
        labels: {severity: warning}
        annotations:
          summary: "shard group {{ $labels.group }} had {{ $value }} elections in 15 minutes: look at disks and network"

      - alert: HoldfastRequestsFail
        expr: >-
          sum by (job) (rate(holdfast_errors_total{code=~"UNAVAILABLE|OVERLOADED|OOM"}[5m]))
          / sum by (job) (rate(holdfast_request_duration_seconds_count[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all requests fail because the cluster cannot serve them"

      - alert: HoldfastTokenRequestsFail
        expr: >-
          sum by (job, route) (rate(holdfast_gateway_token_replies_total{status="503"}[5m]))
          / sum by (job, route) (rate(holdfast_gateway_token_replies_total[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.route }} get 503"

      # A node that keeps relapsing is fit for moments.
      - alert: HoldfastNodeUnfit
        expr: max_over_time(holdfast_unfit[2m]) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unfit to lead: {{ $labels.cause }}"

      - alert: HoldfastClockWrong
        expr: holdfast_clock_error_seconds >= 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the time at {{ $labels.instance }} is wrong by {{ $value | humanizeDuration }}"

      - alert: HoldfastSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(holdfast_sync_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a write"

      # A node whose disk hangs ends after half a minute.
      - alert: HoldfastDiskHangs
        expr: max_over_time(holdfast_disk_condition{condition="stalled"}[5m]) == 1
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} did not finish a write for seconds"

      - alert: HoldfastStorageFault
        expr: holdfast_storage_fault == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the storage of {{ $labels.instance }} has the fault {{ $labels.fault }}"

      - alert: HoldfastDiskFull
        expr: holdfast_disk_condition{condition=~"low|full"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is {{ $labels.condition }}"

      # A new node stores its first copy of everything in the first hour.
      - alert: HoldfastDiskFillsSoon
        expr: predict_linear(holdfast_disk_free_bytes[1h], 4 * 3600) < 0 and holdfast_uptime_seconds > 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} will be full within four hours"

      - alert: HoldfastMemoryNearlyFull
        expr: holdfast_memory_bytes / (holdfast_memory_limit_bytes > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of limits.max-memory; at 100 % it refuses logins"

      - alert: HoldfastMachineMemoryLow
        expr: process_resident_memory_bytes / holdfast_machine_memory_bytes > 0.9 or holdfast_memory_bytes / holdfast_machine_memory_bytes > 0.6
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of its machine's memory, and may be killed"

      - alert: HoldfastWritesSlowed
        expr: rate(holdfast_writes_slowed_seconds_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes at {{ $labels.instance }} wait for snapshots {{ $value | humanizePercentage }} of the time"

      - alert: HoldfastAppNearlyFull
        expr: max by (job, app) (holdfast_app_memory_bytes / (holdfast_app_memory_limit_bytes > 0)) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the application {{ $labels.app }} uses {{ $value | humanizePercentage }} of its memory; at 100 % its logins are refused"

      - alert: HoldfastClientsNearLimit
        expr: holdfast_clients / holdfast_clients_limit > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the connections that limits.clients allows"

      - alert: HoldfastCertificateExpires
        expr: holdfast_certificate_expiry_seconds < 21 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"

      # The format rises by itself a day after the last node's upgrade.
      - alert: HoldfastUpgradeNotFinalized
        expr: holdfast_unfinalized_groups > 0
        for: 2d
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} groups lack the features of the release on {{ $labels.instance }}: see 'holdfast upgrade status'"

      - alert: HoldfastReloadFailed
        expr: holdfast_config_last_reload_successful == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has refused its configuration, keys or certificate, and may not start again"

      # 'holdfast backup --follow' writes a whole backup each hour.
      # A node that is cut off has an old time, so the latest counts.
      - alert: HoldfastBackupOld
        expr: time() - (max by (job) (holdfast_last_backup_timestamp_seconds) > 0) > 3 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the last good backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"

      - alert: HoldfastNoBackup
        expr: max by (job) (holdfast_last_backup_timestamp_seconds) == 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has recorded no backup"

      # The follower reports to one node at a time. This also fires if there is none.
      - alert: HoldfastBackupBehind
        expr: time() - max by (job) (holdfast_backup_current_timestamp_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "no backup follows {{ $labels.job }}, so a restore would lack the latest logins and logouts"

      - alert: HoldfastClone
        expr: max by (job, peer, host) (holdfast_clone) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "a clone of node {{ $labels.peer }} runs at {{ $labels.host }}: stop it"

      - alert: HoldfastReplicaRepairs
        expr: holdfast_groups_repairing > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has lost a part of its log and does not vote in {{ $value }} shard groups"

      # Browsers that come back with an old cookie show an unknown id too, but they are few. Another node may count the id
      # than the one that counts the read, so only their sums are comparable.
      - alert: HoldfastGuessedIDs
        expr: >-
          sum by (job) (increase(holdfast_unknown_ids_total[5m])) > 500
          and on (job) sum by (job) (increase(holdfast_unknown_ids_total[5m]))
          > 0.2 * sum by (job) (increase(holdfast_request_duration_seconds_count{kind="read"}[5m]))
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} was shown {{ $value | humanize }} session ids that do not exist"

      # Every node counts all events, but one that restarts counts old ones again, and one that is cut off counts none.
      # If honest users alternate between networks, use coarser labels for places, or raise the threshold.
      - alert: HoldfastSessionsInTwoPlaces
        expr: >-
          quantile by (job) (0.5, increase(holdfast_session_events_total{event="two-places"}[10m])
          and on (job, instance) holdfast_uptime_seconds > 660) > 0
        labels: {severity: warning}
        annotations:
          summary: "a session of {{ $labels.job }} is used from two places in turns, and may be stolen"

      - alert: HoldfastDenials
        expr: sum by (job, instance) (increase(holdfast_denials_total[5m])) > 100
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused {{ $value | humanize }} wrong passwords or forbidden commands"

      - alert: HoldfastReleasesDiffer
        expr: count by (job) (count by (job, version) (holdfast_build_info)) > 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "the nodes of {{ $labels.job }} have run different releases for hours: finish the upgrade"
