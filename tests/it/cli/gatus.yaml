metrics: true
ui:
  header: Example status
  dark-mode: false
alerting:
  slack:
    webhook-url: "https://hooks.example.org/secret"
maintenance:
  start: 23:00
  duration: 1h
  every: [Sunday]

defaults: &defaults
  group: core
  interval: 30s

endpoints:
  - <<: *defaults
    name: Site
    url: "https://example.org/"
    conditions:
      - "[STATUS] == 200"
      - "[RESPONSE_TIME] < 300"
      - "[CERTIFICATE_EXPIRATION] > 48h"
      - "[DOMAIN_EXPIRATION] > 720h"
    alerts:
      - type: slack
  - <<: *defaults
    name: API
    url: "https://api.${DOMAIN}/health"
    headers:
      X-Key: $TOKEN
    client:
      oauth2:
        token-url: https://login.example.org/token
        client-id: monitor
        client-secret: $TOKEN
        scopes: [health]
    conditions:
      - "[BODY].status == UP"
  - name: Database
    url: "tcp://db.example.org:5432"
    conditions: ["[CONNECTED] == true"]
  - name: Cache
    url: "tcp://${CACHE}"
    conditions: ["[CONNECTED] == true"]
  - name: Router
    url: "icmp://192.0.2.1"
    conditions: ["[CONNECTED] == true"]
  - name: Resolver
    url: "192.0.2.53"
    dns:
      query-name: example.org
      query-type: A
    conditions: ["[DNS_RCODE] == NOERROR", "[BODY] == pat(192.0.2.*)"]
  - name: Mail
    url: "starttls://mail.example.org:587"
    client:
      timeout: 5s
    conditions: ["[CONNECTED] == true", "[CERTIFICATE_EXPIRATION] > 336h"]
  - name: Cart
    url: "grpc://cart.example.org:50051"
    conditions: ["[BODY].status == SERVING"]
  - name: Outside
    url: "https://example.com/"
    client:
      proxy-url: http://proxy.example.org:3128
    conditions: ["[STATUS] < 400"]
  - name: Chat
    url: "wss://chat.example.org/"
    body: hello
    conditions: ["[CONNECTED] == true"]
  - name: Old
    enabled: false
    url: "http://old.example.org/"
    conditions: ["[STATUS] == 200"]
  - name: No port
    url: "tcp://db.example.org"
    conditions: ["[CONNECTED] == true"]

external-endpoints:
  - name: Backup
    token: potato
    heartbeat:
      interval: 24h
