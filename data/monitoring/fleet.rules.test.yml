# Run: promtool test rules fleet.rules.test.yml
rule_files:
  - fleet.rules.yml
evaluation_interval: 15s

tests:
  - name: a problem fires once for all voters, and ends with its cause
    interval: 15s
    input_series:
      - {series: 'fleet_problems{instance="a",kind="run-failed"}', values: 1x8 0x8}
      - {series: 'fleet_problem{instance="a",kind="run-failed",severity="error",unit="dump.service"}', values: 1x8 stale}
      - {series: 'fleet_problem{instance="b",kind="run-failed",severity="error",unit="dump.service"}', values: 1x8 stale}
    alert_rule_test:
      - {alertname: FleetProblem, eval_time: 45s}
      - alertname: FleetProblem
        eval_time: 2m
        exp_alerts: &run-failed
          - exp_labels: {kind: run-failed, severity: error, unit: dump.service}
            exp_annotations:
              summary: run-failed dump.service
              description: &advice Run "fleetctl status" for the reason, and for the command that helps.
      - {alertname: FleetProblem, eval_time: 2m15s}

  - name: an election does not restart a pending alert
    interval: 15s
    input_series:
      - {series: 'fleet_problems{instance="a",kind="run-failed"}', values: 1 1 stale}
      - {series: 'fleet_problems{instance="b",kind="run-failed"}', values: _ _ _ _ 1x8}
      - {series: 'fleet_problem{instance="a",kind="run-failed",severity="error",unit="dump.service"}', values: 1 1 stale}
      - {series: 'fleet_problem{instance="b",kind="run-failed",severity="error",unit="dump.service"}', values: _ _ _ _ 1x8}
    alert_rule_test:
      - {alertname: FleetProblem, eval_time: 1m, exp_alerts: *run-failed}

  - name: an election does not revive a problem that has ended
    interval: 15s
    input_series:
      - {series: 'fleet_problems{instance="a",kind="run-failed"}', values: 1 0 stale}
      - {series: 'fleet_problem{instance="a",kind="run-failed",severity="error",unit="dump.service"}', values: 1 stale}
    alert_rule_test:
      - {alertname: FleetProblem, eval_time: 2m}

  - name: a warning waits longer
    interval: 15s
    input_series:
      - {series: 'fleet_problems{kind="disk-low"}', values: 1x24}
      - {series: 'fleet_problem{kind="disk-low",severity="warning",machine="node2"}', values: 1x24}
    alert_rule_test:
      - {alertname: FleetProblem, eval_time: 4m}
      - {alertname: FleetMetricsAbsent, eval_time: 6m}
      - alertname: FleetProblem
        eval_time: 5m
        exp_alerts:
          - exp_labels: {kind: disk-low, severity: warning, machine: node2}
            exp_annotations: {summary: disk-low on node2, description: *advice}

  - name: a lost majority
    interval: 1m
    input_series:
      - {series: 'fleet_session_open{instance="a"}', values: 1 1 0x8}
      - {series: 'fleet_session_open{instance="b"}', values: 0 0 stale}
      - {series: 'up{job="fleet",machine="node1"}', values: 1x10}
      - {series: 'up{job="fleet",machine="node2"}', values: 1 1 0x8}
      - {series: 'up{job="fleet",machine="node3"}', values: 1 1 0x8}
      - {series: 'fleet_machine_state{machine="node3",state="rebooting"}', values: 0 0 1x8}
      - {series: 'fleet_problems{kind="disk-low"}', values: 0 0 stale}
    alert_rule_test:
      - {alertname: FleetNoLeader, eval_time: 1m30s}
      - alertname: FleetNoLeader
        eval_time: 3m
        exp_alerts:
          - exp_labels: {kind: no-leader, severity: error}
            exp_annotations:
              summary: No machine reaches a leader
              description: Units keep running, but nothing is changed or rescheduled. Run "fleetctl list-members".
      - alertname: FleetHostDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {machine: node2, severity: error}
            exp_annotations: {summary: Prometheus cannot reach fleetd on node2}
      - alertname: FleetMetricsAbsent
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: error}
            exp_annotations: {summary: "No host responds to /metrics/cluster, so new problems raise no alert"}

  - name: many elections, but not a host that joins in a late term
    interval: 1m
    input_series:
      - {series: 'fleet_raft_term{instance="a"}', values: 40x5 41+1x6}
      - {series: 'fleet_raft_term{instance="b"}', values: 0 40x4}
    alert_rule_test:
      - {alertname: FleetLeaderChangesOften, eval_time: 5m}
      - alertname: FleetLeaderChangesOften
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: More than 5 elections in the last hour
              description: Check the network, the disks and the load of the voters.

  - name: slow commits
    interval: 1m
    input_series:
      - {series: 'fleet_raft_commit_duration_seconds_bucket{le="0.1"}', values: 0+10x15 150x20}
      - {series: 'fleet_raft_commit_duration_seconds_bucket{le="1"}', values: 0+10x36}
      - {series: 'fleet_raft_commit_duration_seconds_bucket{le="+Inf"}', values: 0+10x36}
    alert_rule_test:
      - {alertname: FleetSlowCommits, eval_time: 15m}
      - alertname: FleetSlowCommits
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: One change in a hundred takes more than 0.5 s to commit
              description: Check the disks of the voters.

  - name: an old backup
    interval: 5m
    input_series:
      - {series: fleet_backup_last_timestamp_seconds, values: -172000x20 6000x5}
    alert_rule_test:
      - {alertname: FleetBackupOld, eval_time: 1h}
      - alertname: FleetBackupOld
        eval_time: 90m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: No backup for two days, description: Run "fleetctl backup FILE".}
      - {alertname: FleetBackupOld, eval_time: 110m}
