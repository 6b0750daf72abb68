# Example Prometheus configuration for rollcall: scrape the daemon, load its rules, send
# alerts to Alertmanager.
#
#   promtool check config prometheus.yml

global:
  scrape_interval: 15s
  scrape_timeout: 10s
  # Rules read ranges of 5m and more, 20 scrapes at this interval. Keep it at 1m or less.
  evaluation_interval: 15s
  # Where you publish docs/runbooks; the alerts link there.
  # external_labels:
  #   runbook_base: https://git.example.com/rollcall/blob/main/docs/runbooks

rule_files:
  - rollcall.rules.yml
  - rollcall.alerts.yml
  # Only for the DaemonSet; silent without its series.
  - rollcall-kubernetes.alerts.yml
  # Only for users of /probe; silent without its series.
  - blackbox-compat.rules.yml

alerting:
  alertmanagers:
    # Name every member of the cluster; never put a load balancer in between.
    - static_configs:
        - targets:
            - 127.0.0.1:9093

scrape_configs:
  # The alerts rely on this job name.
  - job_name: rollcall
    metrics_path: /metrics
    # A guard against a flood of series. Beyond it the whole scrape fails, so set it well
    # above scrape_samples_post_metric_relabeling{job="rollcall"}.
    # sample_limit: 200000
    static_configs:
      - targets:
          - 127.0.0.1:8500
