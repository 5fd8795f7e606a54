# An example configuration of Prometheus for a fleet cluster. Replace node1, node2 and node3 by your voters
# ("fleetctl list-members"). Every host needs "metrics_listen = 0.0.0.0" in its fleet.conf.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - fleet.rules.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["localhost:9093"]

scrape_configs:
  # The leader's view. Every voter passes the same series on, so one that responds is enough.
  - job_name: fleet-cluster
    metrics_path: /metrics/cluster
    static_configs:
      - targets: ["node1:7391", "node2:7391", "node3:7391"]

  # fleetd on every machine.
  - job_name: fleet
    http_sd_configs: &machines
      - url: http://node1:7391/targets
      - url: http://node2:7391/targets
      - url: http://node3:7391/targets
    relabel_configs: &machine-label
      - source_labels: [__meta_fleet_machine]
        target_label: machine

  # The units on every machine.
  - job_name: fleet-units
    metrics_path: /metrics/units
    http_sd_configs: *machines
    relabel_configs: *machine-label

  # Your own service: the instances of web@.service, which has Announce=exporter:9100.
  # - job_name: web
  #   http_sd_configs:
  #     - url: http://node1:7391/targets?service=web
  #   relabel_configs:
  #     - source_labels: [__meta_fleet_port_name]
  #       regex: exporter
  #       action: keep
  #     - source_labels: [__meta_fleet_unit]
  #       target_label: unit
