# rollcall probes its own ports, which exist wherever it runs, and one port where nothing listens.
# docs/reference/configuration.md describes every key.

check_defaults: { interval: 2s, timeout: 1s }

services:
  - name: api
    instances: [{ id: api-1, address: 127.0.0.1, port: 8500 }]
    checks: # apply to every instance
      - { id: http, http: { path: /-/healthy } }
      - { id: tcp, tcp: {} }

  - name: rpc
    instances: [{ id: rpc-1, address: 127.0.0.1, port: 8502 }]
    checks: [{ id: grpc, grpc: {} }]

  - name: down
    instances: [{ id: down-1, address: 127.0.0.1, port: 1 }]
    checks: [{ id: tcp, tcp: {} }]

# To load Consul's service definitions as well:
# service_files: ["/etc/rollcall/services.d/*.json"]
