node_name: node-1
data_dir: /var/lib/rollcall
listen:
  http: "127.0.0.1:8500"
  grpc: "127.0.0.1:8502"
  dns: "127.0.0.1:8600"
dns: { service_ttl: { "web*": 5s } }
log: { format: json, filter: info }
scheduler: { threads: 1, tick: 5ms }
metrics: { per_target: full, metadata_labels: [team] }
grace_period: 10s

# Consul service definitions, as they are.
service_files: []           # ["/etc/consul.d"]

# What all checks below have in common.
check_defaults:
  interval: 10s
  failures_before_critical: 3

services:
  - name: web
    tags: [frontend]
    meta: { team: shop }
    instances:
      - { id: web-1, address: 10.0.0.1, port: 8080 }
      - { id: web-2, address: 10.0.0.2, port: 8080, tags: [canary] }
    checks:
      - http: { path: /healthz }
        interval: 5s
        timeout: 1s
        success_before_passing: 2
        slo_objective: 99.9%
      - { id: port, tcp: {} }

  - name: cart
    instances:
      - address: cart.shop.svc.cluster.local
        port: 50051
        checks:
          - { id: own, tcp: {}, interval: 1m, timeout: 1s }
    checks:
      - grpc: { service: shop.v1.Cart }
        jitter: 10%
        initial_delay: 30s
