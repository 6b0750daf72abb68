# What the rollcall of compose.yml checks; see docs/reference/configuration.md for every key.

# Other containers reach these addresses, so they take `tls` and `auth`; see docs/security.md.
listen:
  http: "0.0.0.0:8500"
  grpc: "0.0.0.0:8502"

# credentials.sh makes the files.
tls:
  cert_file: /credentials/cert.pem
  key_file: /credentials/key.pem
  client_ca_file: /credentials/ca.pem
  # People come with a token instead.
  require_client_cert: false

auth:
  tokens:
    - { name: admin, role: admin, token_file: /credentials/admin.token }
  certificates:
    - { name: prometheus, role: reader }

check_defaults:
  interval: 5s
  timeout: 1s

services:
  - name: web
    instances:
      - { id: web-1, address: web-1, port: 80 }
      - { id: web-2, address: web-2, port: 80 }
      - { id: web-3, address: web-3, port: 80 }
    checks:
      - http: {}
        slo_objective: 99.9%

  - name: cache
    instances:
      - { id: redis-1, address: cache, port: 6379 }
    checks:
      - { id: ping, tcp: { send: "PING\r\n", expect: "+PONG" } }
