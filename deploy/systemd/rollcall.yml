# The configuration of the rollcall service. Every key is described in docs/reference/configuration.md.
#
#   rollcall validate /etc/rollcall/rollcall.yml     what is wrong with it, or what would run
#   systemctl reload rollcall                        takes services and checks over at once
#
# The service runs as a user of its own: this file, and those named below, must be readable by all.
# Keep secrets, such as a chat's URL, in files for a group: see "Secrets under systemd" in docs/install.md.

# Made by the service; the unit lets rollcall write here and nowhere else.
data_dir: /var/lib/rollcall

# Prometheus scrapes the first. Every program on this machine may read and change everything;
# secure.yml (in /usr/share/doc/rollcall/examples, or beside this file) has TLS and roles, and is
# open to other machines.
listen:
  http: "127.0.0.1:8500"
  grpc: "127.0.0.1:8502"

# JSON lines, which the journal keeps as they are.
log: { format: json, filter: info }

# Consul service definitions are read as they are.
# service_files: ["/etc/rollcall/services.d"]

check_defaults:
  interval: 10s
  timeout: 2s
  failures_before_critical: 3

services:
  # Something to see at once: the daemon asks itself.
  - name: rollcall
    instances:
      - { id: rollcall, address: 127.0.0.1, port: 8500 }
    checks:
      - http: { path: /-/healthy }

  # - name: web
  #   instances:
  #     - { id: web-1, address: 10.0.0.1, port: 8080 }
  #     - { id: web-2, address: 10.0.0.2, port: 8080 }
  #   checks:
  #     - http: { path: /healthz }
  #       interval: 5s
  #       slo_objective: 99.9%
  #     - { id: port, tcp: {} }
