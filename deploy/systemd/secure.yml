# rollcall.yml for a daemon that other machines use: mutual TLS, and a role for each client.
# docs/security.md explains it.
#
#   groupadd --system rollcall-tls
#   install -d -m 0750 -g rollcall-tls /etc/rollcall/tls
#   install -m 0640 -g rollcall-tls cert.pem key.pem client-ca.pem /etc/rollcall/tls
#   install -D -m 0644 deploy/systemd/secure.conf /etc/systemd/system/rollcall.service.d/secure.conf
#   install -m 0644 deploy/systemd/secure.yml /etc/rollcall/rollcall.yml
#   systemctl daemon-reload && systemctl restart rollcall

data_dir: /var/lib/rollcall
log: { format: json, filter: info }

listen:
  http: "0.0.0.0:8500"
  grpc: "0.0.0.0:8502"
# The names under which browsers know this machine.
allowed_hosts: [rollcall.example.com]

# Renewed files take effect within a second, without a reload.
tls:
  cert_file: /etc/rollcall/tls/cert.pem
  key_file: /etc/rollcall/tls/key.pem
  client_ca_file: /etc/rollcall/tls/client-ca.pem

auth:
  roles:
    web:
      services: { web: write, "*": read }
      nodes: read
  # Names in client certificates.
  certificates:
    - { name: ops.example.com, role: admin }
    - { name: prometheus.example.com, role: reader }
    - { name: web.example.com, role: web }
  # Add the lines that `rollcall token create NAME --role ROLE` prints. They hold only a hash, so
  # this file may stay readable by all.
  tokens:
  # DNS has no identities. It listens on loopback.
  dns_role: reader

services:
  # The daemon's own health needs neither TLS nor a token.
  - name: rollcall
    instances:
      - { id: rollcall, address: 127.0.0.1, port: 8500 }
    checks:
      - http: { path: /-/healthy }
