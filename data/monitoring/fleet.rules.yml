# Alert rules for a fleet cluster, for the jobs of the example prometheus.yml.
# If one Prometheus watches several clusters, give the targets of each a label "cluster".
groups:
  - name: fleet
    rules:
      # Without the label "instance", and unchanged while no leader responds. So an election neither ends an alert
      # nor restarts its "for".
      - record: fleet:problem
        expr: >
          max by (cluster, kind, severity, unit, machine) (fleet_problem)
          or (fleet:problem unless on (cluster) fleet_problems)

      - alert: FleetProblem
        expr: fleet:problem{severity="error"}
        for: 1m
        labels:
          severity: error
        annotations:
          summary: &problem >-
            {{ $labels.kind }}{{ with $labels.unit }} {{ . }}{{ end }}{{ with $labels.machine }} on {{ . }}{{ end }}
          description: &advice Run "fleetctl status" for the reason, and for the command that helps.

      - alert: FleetProblem
        expr: fleet:problem{severity="warning"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: *problem
          description: *advice

      - alert: FleetNoLeader
        expr: max by (cluster) (fleet_session_open) == 0
        for: 1m
        labels:
          severity: error
          kind: no-leader
        annotations:
          summary: No machine reaches a leader
          description: Units keep running, but nothing is changed or rescheduled. Run "fleetctl list-members".

      - alert: FleetHostDown
        expr: >
          max by (cluster, machine) (up{job="fleet"}) == 0
          unless on (cluster, machine) fleet_machine_state{state="rebooting"} == 1
        for: 2m
        labels:
          severity: error
        annotations:
          summary: Prometheus cannot reach fleetd on {{ $labels.machine }}

      - alert: FleetMetricsAbsent
        expr: absent(fleet_problems)
        for: 5m
        labels:
          severity: error
        annotations:
          summary: No host responds to /metrics/cluster, so new problems raise no alert

      - alert: FleetLeaderChangesOften
        expr: max by (cluster) (changes(fleet_raft_term[1h])) > 5
        labels:
          severity: warning
        annotations:
          summary: More than 5 elections in the last hour
          description: Check the network, the disks and the load of the voters.

      - alert: FleetSlowCommits
        expr: >
          histogram_quantile(0.99, sum by (cluster, le) (rate(fleet_raft_commit_duration_seconds_bucket[10m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: One change in a hundred takes more than 0.5 s to commit
          description: Check the disks of the voters.

      - alert: FleetBackupOld
        expr: time() - max by (cluster) (max_over_time(fleet_backup_last_timestamp_seconds[5m])) > 2 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: No backup for two days
          description: Run "fleetctl backup FILE".
