# alerts/prometheus.yml with the addresses of compose.yml.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts/*.rules.yml
  - alerts/*.alerts.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["alertmanager:9093"]

scrape_configs:
  # The alerts rely on this job name.
  - job_name: rollcall
    scheme: https
    # rollcall knows Prometheus by the name in this certificate.
    tls_config:
      ca_file: /credentials/ca.pem
      cert_file: /credentials/cert.pem
      key_file: /credentials/key.pem
    static_configs:
      - targets: ["rollcall:8500"]
