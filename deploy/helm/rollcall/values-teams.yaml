# Two teams and a development namespace; docs/recipes.md has the Secrets and labels that it needs.
hub:
  secrets: [shop, data, platform]
  service: { enabled: true }
config:
  alerting:
    labels: { cluster: prod-eu }
    service_labels: [team]
    external_url: https://rollcall.example.org # your Ingress for the hub's Service
  webhooks:
    - { labels: { team: shop }, format: slack, url_file: /secrets/shop/chat }
    - labels: { team: shop }
      format: pagerduty
      url: https://events.pagerduty.com/v2/enqueue
      routing_key_file: /secrets/shop/pager
    - { labels: { team: data }, format: slack, url_file: /secrets/data/chat }
    - labels: { team: data }
      format: pagerduty
      url: https://events.pagerduty.com/v2/enqueue
      routing_key_file: /secrets/data/pager
    # Nodes, and whatever belongs to neither team.
    - { fallback: true, format: slack, url_file: /secrets/platform/chat }
    - fallback: true
      format: pagerduty
      url: https://events.pagerduty.com/v2/enqueue
      routing_key_file: /secrets/platform/pager
