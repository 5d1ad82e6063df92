# A complete configuration for a Prometheus on the machine of qlop.
# If you have a Prometheus already, add `rule_files` and the two jobs to its configuration.
global:
  scrape_interval: 30s
  evaluation_interval: 30s

rule_files: [qlop-alerts.yaml]

alerting:
  alertmanagers:
    - static_configs: [{targets: ["127.0.0.1:9093"]}]

scrape_configs:
  - job_name: qlop
    static_configs: [{targets: ["127.0.0.1:9650"]}]

  # The `exporters` in the manifests.
  - job_name: qlop-guests
    http_sd_configs:
      - url: http://127.0.0.1:9650/targets
        # Required as soon as qlop has any token, and from other machines:
        # authorization: {credentials_file: /etc/prometheus/qlop-token}
