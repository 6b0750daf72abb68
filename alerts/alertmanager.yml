# Example Alertmanager configuration for the alerts of rollcall. Replace the URLs of the
# receivers by your pager, ticket system, chat and dead man's switch. README.md shows how to
# send to Slack, PagerDuty and mail instead.
#
#   amtool check-config alertmanager.yml
#   amtool config routes --config.file=alertmanager.yml        (prints the tree)
#
# routes.tsv states which alert must reach which receiver; check.sh verifies it.

global:
  resolve_timeout: 5m

# Relative to this file.
templates:
  - alertmanager.tmpl

route:
  receiver: default
  # What one person mends together: one check of one service. Never group by `target`,
  # or a failed rack is a hundred notifications; nor by `daemon`, or a rule that steps in
  # for a daemon opens a second incident.
  # `rollcall_test` keeps the alerts of `rollcall notify test` apart, so that they delay no real one.
  group_by: [alertname, namespace, service_name, check, rollcall_test]
  group_wait: 30s
  # Also the longest that the end of an outage goes untold.
  group_interval: 1m
  repeat_interval: 4h
  routes:
    # The heartbeat: sent on about every minute, for ever. The short repeat_interval is
    # meant: it lets every group_interval send.
    - matchers:
        - alertname="RollcallWatchdog"
      receiver: deadman
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 50s
    # The daemon has confirmed the failure. The wait only gathers alerts that are sent together.
    # Services that fail for a common cause, such as a dead host, have the same `incident`, and
    # are one page for each receiver, whatever their namespaces. So have lost nodes and the
    # workloads that they take down.
    - matchers:
        - alertname=~"RollcallCheckDown|RollcallNodeLost"
        - severity="critical"
        - incident=~".+"
      receiver: page
      group_by: [incident]
      group_wait: 2s
      # An alert about a service has the service's labels, and in Kubernetes its namespace. Add a
      # route by either for each team. Alerts about nodes and agents have neither.
      routes: &teams
        - matchers:
            - team="shop"
          receiver: team-shop
        - matchers:
            - namespace="shop"
          receiver: team-shop
    # Any other service is one page, whichever of its checks fail. The checks of nodes are no service.
    - matchers:
        - alertname="RollcallCheckDown"
        - severity="critical"
        - service_name!="_node"
      receiver: page
      group_by: [alertname, namespace, service_name, rollcall_test]
      group_wait: 2s
      routes: *teams
    # Nodes that are lost together are one page even without an `incident`, as from a hub of an
    # earlier release. Kubernetes notices each by its own heartbeat, up to 15 s apart.
    - matchers:
        - alertname="RollcallNodeLost"
      receiver: page
      group_by: [alertname, severity, rollcall_test]
      group_wait: 15s
      routes:
        - matchers:
            - severity="warning"
          receiver: ticket
    # Sites that share a certificate have the same `incident`, and are one page and one ticket.
    - matchers:
        - alertname="RollcallCertificateExpiry"
        - severity="critical"
        - incident=~".+"
      receiver: page
      group_by: [alertname, incident]
      routes: *teams
    - matchers:
        - alertname="RollcallCertificateExpiry"
        - severity="warning"
        - incident=~".+"
      receiver: ticket
      group_by: [alertname, incident]
      routes: *teams
    - matchers:
        - severity="critical"
      receiver: page
      group_wait: 2s
      routes: *teams
    # The first target of a total outage may be seen a probe or a scrape before the others. Its
    # ticket waits for the page that mutes it. The wait is no multiple of the evaluation interval,
    # so that tickets do not go out while Prometheus is sending the page and the targets' alerts.
    - matchers:
        - alertname="RollcallTargetDown"
      receiver: ticket
      group_wait: 82s
      routes: *teams
    # Services that turn slow together are one notification. Each that begins or ends later sends another.
    - matchers:
        - alertname="RollcallServiceWarning"
      receiver: ticket
      group_by: [alertname]
      routes: *teams
    - matchers:
        - severity="warning"
      receiver: ticket
      routes: *teams
    - matchers:
        - severity=~"info|none"
      receiver: "null"

# Labels that are absent on both sides count as equal. Every rule is therefore scoped on
# both sides to alerts of rollcall, and to alerts about a check where it compares check
# labels. Without that, in a shared Alertmanager, any critical alert without these labels
# would mute every warning without them.
inhibit_rules:
  # A page about a check or target makes its tickets needless. What a daemon sends about its
  # own instances has the label `daemon`, and says nothing about those of other daemons.
  - source_matchers:
      - severity="critical"
      - alertname=~"Rollcall.*"
      - check=~".+"
      - daemon=""
    target_matchers:
      - severity=~"warning|info"
      - alertname=~"Rollcall.*"
      - check=~".+"
    equal: [service_name, check, target]
  - source_matchers:
      - alertname="RollcallCertificateExpiry"
      - severity="critical"
    target_matchers:
      - alertname="RollcallCertificateExpiry"
      - severity="warning"
    equal: [service_name, check, target, daemon]

  # When a whole check is down, its error budget and its latency say nothing new. The burn rules
  # end their pages themselves then; muted here, that end would never be told.
  - source_matchers:
      - alertname="RollcallCheckDown"
      - check=~".+"
    target_matchers:
      - alertname=~"RollcallErrorBudgetBurn|RollcallProbeLatencyHigh|RollcallProbesInconclusive"
      - severity="warning"
      - check=~".+"
    equal: [service_name, check]

  # Nor do its single targets: all of them, or those of the daemon that has sent the page.
  - source_matchers:
      - alertname="RollcallCheckDown"
      - check=~".+"
      - daemon=""
    target_matchers:
      - alertname="RollcallTargetDown"
      - check=~".+"
    equal: [service_name, check]
  - source_matchers:
      - alertname="RollcallCheckDown"
      - check=~".+"
    target_matchers:
      - alertname=~"RollcallTargetDown|RollcallCheckUnknown"
      - check=~".+"
    equal: [service_name, check, daemon]

  # A service that is slow has one ticket.
  - source_matchers:
      - alertname="RollcallServiceWarning"
    target_matchers:
      - alertname="RollcallProbeLatencyHigh"
    equal: [job, service_name]

  # A rule has stepped in for a daemon that could not deliver. When the daemon gets through
  # after all, its alert is no news.
  - source_matchers:
      - alertname=~"RollcallCheckDown|RollcallTargetDown|RollcallCheckUnknown|RollcallServiceWarning"
      - daemon=""
    target_matchers:
      - alertname=~"RollcallCheckDown|RollcallTargetDown|RollcallCheckUnknown|RollcallServiceWarning"
      - daemon=~".+"
    equal: [alertname, service_name, check, protocol, target]

  # A node that is lost or cut off explains the alerts about its pods, its agent and its hub. Those
  # about a whole workload have no `node`, and still reach its team. The two do not mute each other,
  # or the end of a page could go untold.
  - source_matchers:
      - alertname=~"RollcallNodeLost|RollcallNodeUnreachable"
      - node=~".+"
    target_matchers:
      - alertname=~"Rollcall.*"
      - alertname!~"RollcallNodeLost|RollcallNodeUnreachable"
      - node=~".+"
    equal: [job, node]

  # Without the API, no gate can be updated.
  - source_matchers:
      - alertname="RollcallKubernetesApiUnreachable"
    target_matchers:
      - alertname="RollcallReadinessGateUpdatesFailing"
    equal: [job]

  # While no daemon can be scraped, the alerts of the rules are out of date. A daemon or a hub may still be
  # alive, so none is muted that one of them may have sent: it has the label `daemon`, or one of these names.
  - source_matchers:
      - alertname="RollcallDown"
    target_matchers:
      - alertname=~"Rollcall.*"
      - alertname!~"Rollcall(Watchdog|Down|CheckDown|TargetDown|CertificateExpiry|NodeLost|WorkloadDegraded)"
      - daemon=""
    equal: [job]

  # The alerts of a daemon that has died expire. That must not be told as a recovery.
  - source_matchers:
      - alertname="RollcallAlertUnconfirmed"
    target_matchers:
      - alertname=~"Rollcall(CheckDown|TargetDown|ServiceWarning|CertificateExpiry)"
    equal: [job, service_name, check, protocol, target]

receivers:
  # Settings for Slack, PagerDuty and mail, which the receivers below can take over:
  #
  #   - name: page
  #     slack_configs:
  #       - <<: *slack
  #         api_url: https://hooks.slack.com/services/T000/B000/XXXX
  #
  # No route leads here, so leave the placeholders.
  - name: formats
    slack_configs:
      - api_url: http://127.0.0.1:9099/unused
        <<: &slack
          send_resolved: true
          username: rollcall
          color: '{{ template "rollcall.slack.color" . }}'
          title: '{{ template "rollcall.title" . }}'
          fallback: '{{ template "rollcall.title" . }}'
          text: '{{ template "rollcall.slack.text" . }}'
          mrkdwn_in: [text]
    pagerduty_configs:
      - routing_key: unused
        <<: &pagerduty
          send_resolved: true
          description: '{{ template "rollcall.pagerduty.summary" . }}'
          severity: '{{ template "rollcall.severity" . }}'
          source: '{{ template "rollcall.pagerduty.source" . }}'
          # By default these two list every alert, and a large group loses all its details.
          details:
            firing: '{{ template "rollcall.text" . }}'
            resolved: ""
          links:
            - { text: Runbook, href: '{{ template "rollcall.runbook" . }}' }
            - { text: Details, href: '{{ template "rollcall.source" . }}' }
    email_configs:
      - to: unused@example.org
        from: unused@example.org
        smarthost: 127.0.0.1:9099
        <<: &mail
          send_resolved: true
          headers:
            Subject: '{{ template "rollcall.title" . }}'
          text: '{{ template "rollcall.mail.text" . }}'
          html: ""

  # Whatever carries no severity that a route knows. Nothing shipped here ends up here;
  # watch it, for it shows a rule that forgot its severity.
  - name: default
    webhook_configs:
      - url: http://127.0.0.1:9099/default # replace by your chat or mail
        send_resolved: true

  # severity="critical": somebody is woken.
  - name: page
    webhook_configs:
      - url: http://127.0.0.1:9099/page # replace by your pager
        send_resolved: true

  # severity="warning": for working hours.
  - name: ticket
    webhook_configs:
      - url: http://127.0.0.1:9099/ticket # replace by your ticket system
        send_resolved: true

  # The team "shop", which also owns the namespace of that name.
  - name: team-shop
    webhook_configs:
      - url: http://127.0.0.1:9099/team-shop # replace by the team's pager or chat
        send_resolved: true

  # The heartbeat. It must leave this machine, to a service that raises the alarm when it
  # hears nothing for a few minutes.
  - name: deadman
    webhook_configs:
      - url: http://127.0.0.1:9099/deadman # replace by your dead man's switch
        send_resolved: false

  # Sends nothing.
  - name: "null"
