## The configuration of rollcall. Every key has a default; `rollcall schema` describes them all.
## To use an example, remove the `# ` before its lines.
##
##   rollcall validate FILE        lists problems, or shows what would run
##   rollcall run --config FILE    starts the daemon; its page is at http://127.0.0.1:8500/ui/
##   rollcall reload               applies changes

## Where registrations, keys and statuses are kept; relative to the working directory.
data_dir: ./rollcall-data

listen:
  http: 127.0.0.1:8500 # the page, the API and /metrics
  grpc: 127.0.0.1:8502
  dns: 127.0.0.1:8600 # or `off`

## What applies to every check that does not say otherwise.
check_defaults:
  interval: 10s
  timeout: 2s
  failures_before_critical: 3

services:
  ## The daemon itself, so that there is something to see. Replace it with your own.
  - name: rollcall
    checks:
      - http: http://127.0.0.1:8500/-/healthy

  ## A website, and its certificate.
  # - name: site
  #   checks:
  #     - http: https://example.org/
  #     - { certificate: example.org, interval: 1h }

  ## A port.
  # - name: db
  #   checks:
  #     - tcp: db.example.org:5432

  ## Several instances with the same checks. DNS answers api.service.consul with the healthy ones.
  # - name: api
  #   tags: [production]
  #   instances:
  #     - { id: api-1, address: 10.0.0.1, port: 8080 }
  #     - { id: api-2, address: 10.0.0.2, port: 8080 }
  #   checks:
  #     - http: { path: /healthz, body_contains: ok }
  #       interval: 5s
  #       warning_latency: 500ms

## An outage that is over sooner, such as a restart, is told to nobody. A service can set its own.
alerting:
  notify_after: 30s

## A message in a chat when an outage begins, with its cause, and when it ends. The formats are slack, teams,
## discord, ntfy, pagerduty and template. Try it with `rollcall notify test --config FILE`.
# webhooks:
#   - url: https://hooks.slack.com/services/T000/B000/XXXX
#     format: slack

## Consul's service definitions, in JSON or HCL.
# service_files: [/etc/consul.d]
