# Metrics over mutual TLS, and a token for the API: helm install … --values values-secure.yaml
#
# It needs three Secrets in the release's namespace. cert-manager can issue and renew the first two.
#   rollcall-tls      tls.crt and tls.key for the name `rollcall`; ca.crt, the clients' authority
#   rollcall-scraper  tls.crt and tls.key for the name `prometheus`; ca.crt, the agents' authority
#   rollcall-admin    token, from `rollcall token create admin --role admin --file token`
#
# kubelet and the other agents ask /-/healthy and /-/ready, which need neither TLS nor a token.

secrets: [rollcall-tls, rollcall-admin]

config:
  tls:
    cert_file: /secrets/rollcall-tls/tls.crt
    key_file: /secrets/rollcall-tls/tls.key
    client_ca_file: /secrets/rollcall-tls/ca.crt
    # The others listen on loopback.
    listeners: [metrics]
  auth:
    tokens:
      - { name: admin, role: admin, token_file: /secrets/rollcall-admin/token }
    certificates:
      - { name: prometheus, role: scraper }
    roles:
      # `probes` is for /probe, which is served only with probe.enabled.
      scraper: { metrics: read, probes: write }

# For `kubectl exec … /rollcall ls`.
extraEnv:
  - { name: CONSUL_HTTP_TOKEN_FILE, value: /secrets/rollcall-admin/token }

# Without the Prometheus Operator, set podMonitor.enabled=false.
podMonitor:
  enabled: true
  tlsConfig:
    # Agents are scraped by address, and share one certificate.
    serverName: rollcall
    ca:
      secret: { name: rollcall-scraper, key: ca.crt }
    cert:
      secret: { name: rollcall-scraper, key: tls.crt }
    keySecret: { name: rollcall-scraper, key: tls.key }
