# rollcall with Prometheus, Alertmanager and Grafana, for those who have Docker.
#
#   deploy/compose/credentials.sh     certificates and a token; prints what `rollcall ls` needs
#   docker compose -f deploy/compose/compose.yml up --build
#
#   https://127.0.0.1:8500   the API of rollcall        http://127.0.0.1:9090    Prometheus
#   http://127.0.0.1:3000    Grafana (admin, admin)     http://127.0.0.1:9093    Alertmanager
#
# What it checks is in rollcall.yml beside this file; after a change:
# docker compose -f deploy/compose/compose.yml kill -s HUP rollcall
#
# All ports are published on this machine's loopback only. rollcall runs as the unprivileged user
# of its image, without capabilities, on a read-only root; it writes to its volume and nowhere else.

name: rollcall

services:
  rollcall:
    build: ../..
    image: rollcall
    command: [run, --config, /etc/rollcall/rollcall.yml, --data-dir, /data]
    volumes:
      - rollcall:/data
      # The directory, not the file: editors replace files, and a mounted file is the old one.
      - .:/etc/rollcall:ro
      - ./credentials/rollcall:/credentials:ro
    ports: ["127.0.0.1:8500:8500", "127.0.0.1:8502:8502"]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Every probe is an open file.
    ulimits: { nofile: 65536 }
    # Longer than `grace_period` and the few seconds that saving and closing may take.
    stop_grace_period: 30s
    # Readiness needs neither TLS nor a token.
    healthcheck:
      test: [CMD, /rollcall, probe, "http://127.0.0.1:8500/-/ready"]
      interval: 10s
      timeout: 5s
    restart: unless-stopped

  # Something to check. `docker compose ... stop web-2` and see it turn critical.
  web-1: &web
    image: nginx:alpine
    restart: unless-stopped
  web-2: *web
  web-3: *web
  cache:
    image: redis:alpine
    restart: unless-stopped

  prometheus:
    image: prom/prometheus
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../../alerts:/etc/prometheus/alerts:ro
      - ./credentials/prometheus:/credentials:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]
    restart: unless-stopped

  alertmanager:
    image: prom/alertmanager
    # Its receivers are placeholders at 127.0.0.1:9099; replace them, or see its log complain.
    volumes:
      - ../../alerts/alertmanager.yml:/etc/alertmanager/alertmanager.yml:ro
      - ../../alerts/alertmanager.tmpl:/etc/alertmanager/alertmanager.tmpl:ro
    ports: ["127.0.0.1:9093:9093"]
    restart: unless-stopped

  grafana:
    image: grafana/grafana
    volumes:
      - ../grafana/provisioning/dashboards:/etc/grafana/provisioning/dashboards:ro
      - ./datasource.yml:/etc/grafana/provisioning/datasources/prometheus.yml:ro
      - ../../dashboards:/var/lib/grafana/dashboards/rollcall:ro
    ports: ["127.0.0.1:3000:3000"]
    restart: unless-stopped

volumes:
  rollcall:
  prometheus:
