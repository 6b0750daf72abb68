# Three daemons that form one registry in an existing etcd: helm install … --values values-cluster.yaml
#
# It needs three Secrets in the release's namespace.
#   rollcall-etcd   tls.crt and tls.key of a client of etcd; ca.crt, etcd's authority
#   rollcall-tls    tls.crt and tls.key for the names of the Service and for `rollcall`; ca.crt, their authority
#   rollcall-admin  token, from `rollcall token create admin --role admin --file token`

cluster:
  enabled: true

secrets: [rollcall-etcd, rollcall-tls, rollcall-admin]

# Variables such as ${POD_IP} are replaced here; write `$${` for `${`.
config:
  cluster:
    etcd:
      endpoints: [https://etcd-0.etcd:2379, https://etcd-1.etcd:2379, https://etcd-2.etcd:2379]
      tls:
        ca_file: /secrets/rollcall-etcd/ca.crt
        cert_file: /secrets/rollcall-etcd/tls.crt
        key_file: /secrets/rollcall-etcd/tls.key
  tls:
    cert_file: /secrets/rollcall-tls/tls.crt
    key_file: /secrets/rollcall-tls/tls.key
  auth:
    tokens:
      - { name: admin, role: admin, token_file: /secrets/rollcall-admin/token }
      # For Prometheus, add the line that `rollcall token create prometheus --role scraper --file token`
      # prints, and put the file into a Secret rollcall-scraper.
    roles:
      # `probes` is for /probe, which is served only with probe.enabled.
      scraper: { metrics: read, probes: write }

# For `kubectl exec … /rollcall ls`.
extraEnv:
  - { name: CONSUL_HTTP_TOKEN_FILE, value: /secrets/rollcall-admin/token }
  - { name: CONSUL_CACERT, value: /secrets/rollcall-tls/ca.crt }
  - { name: CONSUL_TLS_SERVER_NAME, value: rollcall }

# With the Prometheus Operator, set podMonitor.enabled=true. Without it, give the scrape job the same.
podMonitor:
  tlsConfig:
    # Daemons are scraped by address, and share one certificate.
    serverName: rollcall
    ca:
      secret: { name: rollcall-tls, key: ca.crt }
  authorization:
    credentials: { name: rollcall-scraper, key: token }

# Unlike agents, these daemons may run anywhere, and should leave a node that has failed.
tolerations: []

# Every daemon holds the whole catalog.
resources:
  requests:
    cpu: 250m
    memory: 256Mi
  limits:
    memory: 1Gi
