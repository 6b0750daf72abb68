# What the demo checks: three web servers, a cache, and rollcall itself.
#
# Short intervals, so that you need not wait; see docs/reference/configuration.md for every key.

listen:
  http: "127.0.0.1:8500"
  grpc: "127.0.0.1:8502"
  dns: "off"

check_defaults:
  interval: 2s
  timeout: 1s
  failures_before_critical: 2

services:
  - name: web
    meta: { team: shop }
    instances:
      - { id: web-1, address: 127.0.0.1, port: 18081 }
      - { id: web-2, address: 127.0.0.1, port: 18082 }
      - { id: web-3, address: 127.0.0.1, port: 18083 }
    checks:
      - http: { path: /healthz, body_contains: well }
        slo_objective: 99.9%

  - name: cache
    instances:
      - { id: redis-1, address: 127.0.0.1, port: 18084 }
    checks:
      - { id: ping, tcp: { send: "PING\r\n", expect: "+PONG" } }

  - name: rollcall
    instances:
      - { id: rollcall-1, address: 127.0.0.1, port: 8502 }
    checks:
      - grpc: {}
