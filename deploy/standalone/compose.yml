services:
  rollcall:
    image: rollcall
    command: run --config /rollcall.yml --data-dir /data --node-name rollcall
    configs: [rollcall.yml]
    volumes: ["data:/data"]
    ports: ["127.0.0.1:9850:9850"]
    restart: unless-stopped
    stop_grace_period: 30s
volumes: { data: {} }
configs:
  rollcall.yml:
    content: |
      services: [{ name: site, checks: [http: "${SITE_URL:?the URL to watch}"] }]
      webhooks: [{ format: slack, url: "${CHAT_URL:?the webhook of your chat}" }]
      status_page: { services: ["*"] }
      listen: { metrics: "0.0.0.0:9850" }
