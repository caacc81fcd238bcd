# promtool test rules docs/monitoring/holdfast.rules_test.yml
rule_files: [holdfast.rules.yml]
evaluation_interval: 1m
tests:
  - name: a cluster that is well raises nothing
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", instance="n1"}', values: '1x300'}
      - {series: 'holdfast_starting{job="holdfast", instance="n1"}', values: '0x300'}
      - {series: 'holdfast_uptime_seconds{job="holdfast", instance="n1"}', values: '0+60x300'}
      - {series: 'holdfast_group_has_leader{group="0", job="holdfast", instance="n1"}', values: '1x300'}
      - {series: 'holdfast_group_term{group="0", job="holdfast", instance="n1"}', values: '3x300'}
      - {series: 'holdfast_disk_condition{condition="low", job="holdfast", instance="n1"}', values: '0x300'}
      - {series: 'holdfast_disk_condition{condition="stalled", job="holdfast", instance="n1"}', values: '0x300'}
      - {series: 'holdfast_disk_free_bytes{job="holdfast", instance="n1"}', values: '70000000000-1000000x300'}
      - {series: 'holdfast_memory_bytes{job="holdfast", instance="n1"}', values: '95x300'}
      - {series: 'holdfast_memory_limit_bytes{job="holdfast", instance="n1"}', values: '0x300'}
      - {series: 'holdfast_certificate_expiry_seconds{job="holdfast", instance="n1"}', values: '7776000-60x300'}
      - {series: 'holdfast_errors_total{code="ERR", job="holdfast", instance="n1"}', values: '0+600x300'}
      - {series: 'holdfast_request_duration_seconds_count{kind="read", job="holdfast", instance="n1"}', values: '0+6000x300'}
      - {series: 'holdfast_unknown_ids_total{job="holdfast", instance="n1"}', values: '0+200x300'}
      - {series: 'holdfast_build_info{version="1", job="holdfast", instance="n1"}', values: '1x300'}
      - {series: 'holdfast_last_backup_timestamp_seconds{job="holdfast", instance="n1"}', values: '0x59 3600x119 10800x120'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 290m, exp_samples: []}

  - name: backups that have stopped, that never began, and a node that has missed the last one
    interval: 1m
    input_series:
      - {series: 'holdfast_last_backup_timestamp_seconds{job="holdfast-stopped", instance="n1"}', values: '60x240'}
      - {series: 'holdfast_last_backup_timestamp_seconds{job="holdfast-never", instance="n1"}', values: '0x240'}
      - {series: 'holdfast_last_backup_timestamp_seconds{job="holdfast-well", instance="n1"}', values: '60x119 7200x120'}
      - {series: 'holdfast_last_backup_timestamp_seconds{job="holdfast-well", instance="n2"}', values: '60x240'}
    alert_rule_test:
      - {eval_time: 179m, alertname: HoldfastBackupOld, exp_alerts: []}
      - {eval_time: 179m, alertname: HoldfastNoBackup, exp_alerts: []}
      - eval_time: 211m
        alertname: HoldfastBackupOld
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast-stopped}
            exp_annotations: {summary: "the last good backup of holdfast-stopped is 3h 30m 0s old"}
      - eval_time: 211m
        alertname: HoldfastNoBackup
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast-never}
            exp_annotations: {summary: "holdfast-never has recorded no backup"}

  - name: a backup whose follower stops after half an hour
    interval: 1m
    input_series:
      - {series: 'holdfast_backup_current_timestamp_seconds{job="holdfast", instance="n1"}', values: '0+60x30 1800x30'}
      - {series: 'holdfast_backup_current_timestamp_seconds{job="holdfast", instance="n2"}', values: '0x60'}
    alert_rule_test:
      - {eval_time: 35m, alertname: HoldfastBackupBehind, exp_alerts: []}
      - eval_time: 50m
        alertname: HoldfastBackupBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations: {summary: "no backup follows holdfast, so a restore would lack the latest logins and logouts"}

  - name: a node that is down, and a group that no other node can lead
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", instance="n1"}', values: '1x5 0x10'}
      - {series: 'up{job="holdfast", instance="n2"}', values: '1x15'}
      - {series: 'up{job="holdfast", instance="n3"}', values: '1x15'}
      - {series: 'holdfast_starting{job="holdfast", instance="n2"}', values: '0x15'}
      - {series: 'holdfast_starting{job="holdfast", instance="n3"}', values: '0x15'}
      - {series: 'holdfast_group_has_leader{group="0", job="holdfast", instance="n2"}', values: '1x5 0x10'}
      - {series: 'holdfast_group_has_leader{group="0", job="holdfast", instance="n3"}', values: '1x5 0x10'}
      - {series: 'holdfast_group_has_leader{group="1", job="holdfast", instance="n2"}', values: '0x15'}
      - {series: 'holdfast_group_has_leader{group="1", job="holdfast", instance="n3"}', values: '1x15'}
    alert_rule_test:
      - eval_time: 10m
        alertname: HoldfastNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: "n1 does not answer; sessions are safe while a majority of nodes runs"
      - eval_time: 10m
        alertname: HoldfastNodeCutOff
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n2}
            exp_annotations:
              summary: "n2 is cut off from the leaders of 1 shard groups, and fails their requests"
      - eval_time: 10m
        alertname: HoldfastNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, group: "0"}
            exp_annotations:
              summary: "shard group 0 has no leader: its sessions can be neither checked nor changed"
      - {eval_time: 10m, alertname: HoldfastNoMajority}

  - name: all nodes are down, or two of three
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast-a", instance="n1"}', values: '0x15'}
      - {series: 'up{job="holdfast-a", instance="n2"}', values: '0x15'}
      - {series: 'up{job="holdfast-a", instance="n3"}', values: '0x15'}
      - {series: 'up{job="holdfast-b", instance="n1"}', values: '1x15'}
      - {series: 'up{job="holdfast-b", instance="n2"}', values: '0x15'}
      - {series: 'up{job="holdfast-b", instance="n3"}', values: '1x15'}
      - {series: 'holdfast_starting{job="holdfast-b", instance="n1"}', values: '0x15'}
      - {series: 'holdfast_starting{job="holdfast-b", instance="n3"}', values: '1x15'}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="HoldfastNoMajority", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{job="holdfast-a"}', value: 1}
          - {labels: '{job="holdfast-b"}', value: 1}

  - name: two places are reported although a node is cut off, and moves and restarts are not
    interval: 1m
    input_series:
      - {series: 'holdfast_session_events_total{event="two-places", job="holdfast", instance="n1"}', values: '4x5 0 4x23 5x20'}
      - {series: 'holdfast_session_events_total{event="two-places", job="holdfast", instance="n2"}', values: '4x5 0 4x23 5x20'}
      - {series: 'holdfast_session_events_total{event="two-places", job="holdfast", instance="n3"}', values: '4x50'}
      - {series: 'holdfast_session_events_total{event="moved", job="holdfast", instance="n3"}', values: '0+9x50'}
      - {series: 'holdfast_uptime_seconds{job="holdfast", instance="n1"}', values: '9000x5 0+60x45'}
      - {series: 'holdfast_uptime_seconds{job="holdfast", instance="n2"}', values: '9000x5 0+60x45'}
      - {series: 'holdfast_uptime_seconds{job="holdfast", instance="n3"}', values: '9000+60x50'}
    alert_rule_test:
      - {alertname: HoldfastSessionsInTwoPlaces, eval_time: 9m, exp_alerts: []}
      - alertname: HoldfastSessionsInTwoPlaces
        eval_time: 32m
        exp_alerts:
          - exp_labels: {job: holdfast, severity: warning}
            exp_annotations: {summary: "a session of holdfast is used from two places in turns, and may be stolen"}
      - {alertname: HoldfastSessionsInTwoPlaces, eval_time: 45m, exp_alerts: []}

  - name: whatever else can go wrong
    interval: 1m
    input_series:
      - {series: 'holdfast_errors_total{code="UNAVAILABLE", instance="n1"}', values: '0+60x30'}
      - {series: 'holdfast_request_duration_seconds_count{kind="read", instance="n1"}', values: '0+600x30'}
      - {series: 'holdfast_unknown_ids_total{instance="n1"}', values: '0+200x30'}
      - {series: 'holdfast_denials_total{instance="n1"}', values: '0+30x30'}
      - {series: 'holdfast_certificate_expiry_seconds{instance="n1"}', values: '864000x30'}
      - {series: 'holdfast_config_last_reload_successful{instance="n1"}', values: '0x30'}
      - {series: 'holdfast_uptime_seconds{instance="n1"}', values: '9000x30'}
      - {series: 'holdfast_disk_free_bytes{instance="n1"}', values: '6000000000-100000000x30'}
      - {series: 'holdfast_disk_condition{condition="full", instance="n2"}', values: '1x30'}
      - {series: 'holdfast_disk_condition{condition="stalled", instance="n3"}', values: '0x22 1 _x10'}
      - {series: 'holdfast_group_term{group="4", instance="n1"}', values: '3+1x30'}
      - {series: 'holdfast_memory_bytes{instance="n1"}', values: '95x30'}
      - {series: 'process_resident_memory_bytes{instance="n1"}', values: '190x30'}
      - {series: 'holdfast_machine_memory_bytes{instance="n1"}', values: '200x30'}
      - {series: 'holdfast_writes_slowed_seconds_total{instance="n1"}', values: '0+10x30'}
      - {series: 'holdfast_memory_limit_bytes{instance="n1"}', values: '100x30'}
      - {series: 'holdfast_app_memory_bytes{app="shop", instance="n1"}', values: '95x30'}
      - {series: 'holdfast_app_memory_limit_bytes{app="shop", instance="n1"}', values: '100x30'}
      - {series: 'holdfast_app_memory_bytes{app="default", instance="n1"}', values: '95x30'}
      - {series: 'holdfast_app_memory_limit_bytes{app="default", instance="n1"}', values: '0x30'}
      - {series: 'holdfast_clients{instance="n1"}', values: '99x30'}
      - {series: 'holdfast_gateway_token_replies_total{route="/auth/revoke", status="503"}', values: '0+10x30'}
      - {series: 'holdfast_clients_limit{instance="n1"}', values: '100x30'}
      - {series: 'holdfast_sync_duration_seconds_bucket{le="0.262144", instance="n1"}', values: '0+10x30'}
      - {series: 'holdfast_sync_duration_seconds_bucket{le="1.048576", instance="n1"}', values: '0+20x30'}
      - {series: 'holdfast_sync_duration_seconds_bucket{le="+Inf", instance="n1"}', values: '0+20x30'}
      - {series: 'holdfast_clone{peer="2", host="10.0.0.9", instance="n1"}', values: '1x30'}
      - {series: 'holdfast_groups_repairing{instance="n1"}', values: '2x30'}
      - {series: 'holdfast_starting{instance="n4"}', values: '1x30'}
      - {series: 'holdfast_gateway_checks_total{status="200", instance="n1"}', values: '0+900x30'}
      - {series: 'holdfast_gateway_checks_total{status="503", instance="n1"}', values: '0+30x30'}
      - {series: 'holdfast_http_connections_dropped_total{instance="n1"}', values: '0+5x30'}
      - {series: 'holdfast_storage_fault{fault="snapshots", instance="n1"}', values: '1x30'}
      - {series: 'holdfast_unfit{cause="stalls", instance="n1"}', values: '1x30'}
      - {series: 'holdfast_clock_error_seconds{instance="n1"}', values: '60x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="HoldfastRequestsFail"}', value: 1}
          - {labels: '{alertname="HoldfastTokenRequestsFail"}', value: 1}
          - {labels: '{alertname="HoldfastGuessedIDs"}', value: 1}
          - {labels: '{alertname="HoldfastDenials"}', value: 1}
          - {labels: '{alertname="HoldfastChecksFail"}', value: 1}
          - {labels: '{alertname="HoldfastHTTPConnectionsDropped"}', value: 1}
          - {labels: '{alertname="HoldfastCertificateExpires"}', value: 1}
          - {labels: '{alertname="HoldfastReloadFailed"}', value: 1}
          - {labels: '{alertname="HoldfastDiskFillsSoon"}', value: 1}
          - {labels: '{alertname="HoldfastDiskFull"}', value: 1}
          - {labels: '{alertname="HoldfastDiskHangs"}', value: 1}
          - {labels: '{alertname="HoldfastManyElections"}', value: 1}
          - {labels: '{alertname="HoldfastMemoryNearlyFull"}', value: 1}
          - {labels: '{alertname="HoldfastMachineMemoryLow"}', value: 1}
          - {labels: '{alertname="HoldfastWritesSlowed"}', value: 1}
          - {labels: '{alertname="HoldfastStorageFault"}', value: 1}
          - {labels: '{alertname="HoldfastNodeUnfit"}', value: 1}
          - {labels: '{alertname="HoldfastClockWrong"}', value: 1}
          - {labels: '{alertname="HoldfastAppNearlyFull"}', value: 1}
          - {labels: '{alertname="HoldfastClientsNearLimit"}', value: 1}
          - {labels: '{alertname="HoldfastSlowDisk"}', value: 1}
          - {labels: '{alertname="HoldfastClone"}', value: 1}
          - {labels: '{alertname="HoldfastReplicaRepairs"}', value: 1}
          - {labels: '{alertname="HoldfastStartTakesLong"}', value: 1}

  - name: an upgrade is reported if a group is not finalized after two days
    interval: 1m
    input_series:
      - {series: 'holdfast_unfinalized_groups{instance="n1"}', values: '8x100 1x2900'}
      - {series: 'holdfast_unfinalized_groups{instance="other"}', values: '8x100 0x2900'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 47h
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 49h
        exp_samples:
          - {labels: '{alertname="HoldfastUpgradeNotFinalized", instance="n1"}', value: 1}

  - name: targets that vanish from service discovery
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", instance="n1"}', values: '1x40 stale'}
      - {series: 'up{job="holdfast", instance="n2"}', values: '1x10 stale'}
      - {series: 'holdfast_group_members{group="0", job="holdfast", instance="n1"}', values: '2x40 stale'}
    alert_rule_test:
      - {eval_time: 10m, alertname: HoldfastNodeMissing, exp_alerts: []}
      - eval_time: 20m
        alertname: HoldfastNodeMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations: {summary: "1 members of holdfast are no target of Prometheus; see whether they run"}
      - {eval_time: 40m, alertname: HoldfastAllNodesMissing, exp_alerts: []}
      - eval_time: 50m
        alertname: HoldfastAllNodesMissing
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations: {summary: "no node of holdfast is a target of Prometheus any more"}
