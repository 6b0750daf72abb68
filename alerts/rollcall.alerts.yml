# Alerts on what the rollcall daemon sees (services, targets) and on the daemon itself.
# They need rollcall.rules.yml loaded beside them.
#
# severity: critical = wake somebody, warning = open a ticket, info = context only,
# none = heartbeat. Every alert has a runbook in docs/runbooks/.
#
# The scrape job is assumed to be called "rollcall"; the name occurs in the `up`
# selectors and in the `job` label of RollcallDown.
#
# Prometheus 3 leaves out a sample at the very start of a range, and Prometheus 2 does not. Where that would move an
# alert by an evaluation, the range has one more second, as in [2m1s].
#
# No group has more than 20 rules, which is the most that Mimir takes by default.
#
# Several daemons that probe the same targets count as one: everything about a check
# or a target is aggregated over `instance`.
#
# The summary of an alert about a service names it, since many templates show nothing else. Its labels
# `service` and `instance` are commented out, as the daemon sends them only with `alerting.common_labels`. README.md
# says how to turn them on. These rules and the shipped routes go by `service_name` and `target`.
#
# Every alert about a service ends in the same join, which adds the service's labels. README.md says how to
# change their names. It takes the first of these that exists:
# 1. the rule's own alerts about the service, so that a change neither rings again nor restarts `for`;
# 2. the recorded labels;
# 3. none, from a series without which the alert cannot begin. The join would drop it otherwise.
# topk leaves one series to match, and `^ 0` makes its value 1.
#
# In Kubernetes (see also rollcall-kubernetes.alerts.yml):
# - `namespace` is that of the target, and `node` that of the pod or agent an alert is
#   about. label_replace copies them from `target_namespace` and `target_node`, where those
#   exist. (A template under `labels` that comes out empty would show up in ALERTS as text.)
# - The Prometheus Operator attaches the agent's own `namespace`, `pod` and `container`
#   to every series. No alert keeps them, or it would be routed like one about a target.
# - The service rollcall-peers is left to RollcallNodeUnreachable.
# - A hub is a daemon with `rollcall_hub_ready`. That file has its alerts, and records what it says. Its
#   RollcallCheckDown has the protocol "kubernetes". What is left to it keeps an alert here from beginning, but
#   ends none: that would look like a recovery.

groups:
  # Multi-window, multi-burn-rate alerts on a 30-day error budget. Both windows must
  # exceed factor * (1 - objective); the short one makes the alert end soon after the
  # trouble does. One rule serves all checks: each exports its own objective.
  #
  # The first four rules are for the checks of services that no daemon sees whole. The other four are for all other services.
  #
  # Only an objective that the user has set pages. Older daemons do not say which those are, but any
  # other than the default of 0.99 is one.
  #
  # The windows lag behind a recovery, so they alone do not start a page:
  # - The check must be failing at this moment, and have been so three to five minutes ago. `for`
  #   cannot say that: it would start again at each success of a target that fails now and then.
  #   Once the alert fires, which it reads from ALERTS, the windows keep it firing.
  # - It takes three failures or a critical target: for a new check, two are a large share.
  # - It does not fire while RollcallCheckDown pages, nor soon after. Muting it would not do: a
  #   daemon resolves that alert before Prometheus has seen the recovery.
  #
  # None begins while its short window, or ten minutes, holds a failure that a hub has seen.
  - name: rollcall-slo.alerts
    rules:
      - alert: RollcallErrorBudgetBurn
        expr: |
          label_replace(
            check:rollcall_probe_failures_per_probes:ratio_rate1h
              > on (job, target_namespace, check, service_name)
            (14.4 * (1 - check:rollcall_check_slo_objective:ratio))
            and
            check:rollcall_probe_failures_per_probes:ratio_rate5m
              > on (job, target_namespace, check, service_name)
            (14.4 * (1 - check:rollcall_check_slo_objective:ratio))
            and on (job, target_namespace, check, service_name) (
              check:rollcall_failing:group
              and max_over_time(check:rollcall_failing:group[2m1s] offset 3m)
              unless (
                round(sum by (job, target_namespace, check, service_name) (
                  increase(rollcall_probe_failures_total[1h])
                )) < 3
                unless on (job, check, service_name) rollcall_targets{state="critical"} > 0
              )
              or
              ALERTS{alertname="RollcallErrorBudgetBurn", long="1h", alertstate="firing"}
            )
            and on (job, target_namespace, check, service_name)
            (rollcall_check_slo_configured or check:rollcall_check_slo_objective:ratio != 0.99)
            unless on (job, check, service_name) max_over_time(check:rollcall_down:group[10m])
            unless on (job, service_name)
            (
              max_over_time(service:rollcall_hub_failing:group[10m])
              unless on (job, service_name) ALERTS{alertname="RollcallErrorBudgetBurn", long="1h", alertstate="firing"}
            )
            unless on (job, service_name) service:rollcall_slo_objective:ratio,
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallErrorBudgetBurn", long="1h"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (check:rollcall_check_slo_objective:ratio)
          ) ^ 0
          unless on (job, service_name) service:rollcall_never_pages:group
        for: 0m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          long: 1h
          short: 5m
        annotations:
          summary: '{{ $labels.service_name }} is burning its error budget too fast'
          description: >-
            Check {{ $labels.check }} of service {{ $labels.service_name }} failed
            {{ $value | humanizePercentage }} of the time over the last 1h and is still failing
            over the last 5m: more than 14.4 times what its 30-day objective allows.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallErrorBudgetBurn.md'

      # No second page for what the faster alert has reported. After critical targets have recovered, it
      # ends with the 5m window instead of its own.
      - alert: RollcallErrorBudgetBurn
        expr: |
          label_replace(
            check:rollcall_probe_failures_per_probes:ratio_rate6h
              > on (job, target_namespace, check, service_name)
            (6 * (1 - check:rollcall_check_slo_objective:ratio))
            and
            check:rollcall_probe_failures_per_probes:ratio_rate30m
              > on (job, target_namespace, check, service_name)
            (6 * (1 - check:rollcall_check_slo_objective:ratio))
            and on (job, target_namespace, check, service_name) (
              check:rollcall_failing:group
              and max_over_time(check:rollcall_failing:group[2m1s] offset 3m)
              unless (
                round(sum by (job, target_namespace, check, service_name) (
                  increase(rollcall_probe_failures_total[6h])
                )) < 3
                unless on (job, check, service_name) rollcall_targets{state="critical"} > 0
              )
              and
              check:rollcall_probe_failures_per_probes:ratio_rate30m offset 15m
                > on (job, target_namespace, check, service_name)
              (6 * (1 - check:rollcall_check_slo_objective:ratio))
              unless on (job, target_namespace, check, service_name)
              max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", long="1h", alertstate="firing"}[30m])
              or
              ALERTS{alertname="RollcallErrorBudgetBurn", long="6h", alertstate="firing"}
              unless on (job, target_namespace, check, service_name) (
                max_over_time(rollcall_targets{state="critical"}[30m]) > 0
                unless on (job, target_namespace, check, service_name)
                check:rollcall_probe_failures_per_probes:ratio_rate5m > 0
              )
            )
            and on (job, target_namespace, check, service_name)
            (rollcall_check_slo_configured or check:rollcall_check_slo_objective:ratio != 0.99)
            unless on (job, check, service_name) max_over_time(check:rollcall_down:group[30m])
            unless on (job, service_name)
            (
              max_over_time(service:rollcall_hub_failing:group[30m])
              unless on (job, service_name) ALERTS{alertname="RollcallErrorBudgetBurn", long="6h", alertstate="firing"}
            )
            unless on (job, service_name) service:rollcall_slo_objective:ratio,
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallErrorBudgetBurn", long="6h"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (check:rollcall_check_slo_objective:ratio)
          ) ^ 0
          unless on (job, service_name) service:rollcall_never_pages:group
        for: 0m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          long: 6h
          short: 30m
        annotations:
          summary: '{{ $labels.service_name }} is burning its error budget too fast'
          description: >-
            Check {{ $labels.check }} of service {{ $labels.service_name }} failed
            {{ $value | humanizePercentage }} of the time over the last 6h and is still failing
            over the last 30m: more than 6 times what its 30-day objective allows.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallErrorBudgetBurn.md'

      - alert: RollcallErrorBudgetBurn
        expr: |
          label_replace(
            check:rollcall_probe_failures_per_probes:ratio_rate1d
              > on (job, target_namespace, check, service_name)
            (3 * (1 - check:rollcall_check_slo_objective:ratio))
            and
            check:rollcall_probe_failures_per_probes:ratio_rate2h
              > on (job, target_namespace, check, service_name)
            (3 * (1 - check:rollcall_check_slo_objective:ratio))
            unless on (job, service_name)
            (
              max_over_time(service:rollcall_hub_failing:group[2h])
              unless on (job, service_name) ALERTS{alertname="RollcallErrorBudgetBurn", long="1d", alertstate="firing"}
            )
            unless on (job, service_name) service:rollcall_slo_objective:ratio,
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallErrorBudgetBurn", long="1d"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (check:rollcall_check_slo_objective:ratio)
          ) ^ 0
        for: 1h
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          long: 1d
          short: 2h
        annotations:
          summary: '{{ $labels.service_name }} is burning its error budget too fast'
          description: >-
            Check {{ $labels.check }} of service {{ $labels.service_name }} failed
            {{ $value | humanizePercentage }} of the time over the last 1d and is still failing
            over the last 2h: more than 3 times what its 30-day objective allows.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallErrorBudgetBurn.md'

      - alert: RollcallErrorBudgetBurn
        expr: |
          label_replace(
            check:rollcall_probe_failures_per_probes:ratio_rate3d
              > on (job, target_namespace, check, service_name)
            (1 * (1 - check:rollcall_check_slo_objective:ratio))
            and
            check:rollcall_probe_failures_per_probes:ratio_rate6h
              > on (job, target_namespace, check, service_name)
            (1 * (1 - check:rollcall_check_slo_objective:ratio))
            unless on (job, service_name)
            (
              max_over_time(service:rollcall_hub_failing:group[6h])
              unless on (job, service_name) ALERTS{alertname="RollcallErrorBudgetBurn", long="3d", alertstate="firing"}
            )
            unless on (job, service_name) service:rollcall_slo_objective:ratio,
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallErrorBudgetBurn", long="3d"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (check:rollcall_check_slo_objective:ratio)
          ) ^ 0
        for: 3h
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          long: 3d
          short: 6h
        annotations:
          summary: '{{ $labels.service_name }} is burning its error budget too fast'
          description: >-
            Check {{ $labels.check }} of service {{ $labels.service_name }} failed
            {{ $value | humanizePercentage }} of the time over the last 3d and is still failing
            over the last 6h: more than its 30-day objective allows.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallErrorBudgetBurn.md'

      # A service has downtime only while its verdict pages, which is for RollcallCheckDown to tell. So these two page
      # only for outages that come again and again, each too short for that rule. `for` outlasts the short window, so
      # one such outage is never enough, and a longer one has its page first.
      #
      # The check "available" stands for the whole service, as in the alerts of a hub.
      - alert: RollcallErrorBudgetBurn
        expr: |
          label_replace(
            service:rollcall_downtime:ratio_rate1h
              > on (job, service_name) group_left (target_namespace) (14.4 * (1 - service:rollcall_slo_objective:ratio))
            and on (job, service_name)
            service:rollcall_downtime:ratio_rate5m > on (job, service_name) (14.4 * (1 - service:rollcall_slo_objective:ratio))
            and on (job, service_name) (rollcall_check_slo_configured or service:rollcall_slo_objective:ratio != 0.99)
            unless on (job, service_name) max_over_time(service:rollcall_outage_handled:group[10m]),
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallErrorBudgetBurn", long="1h"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (service:rollcall_slo_objective:ratio)
          ) ^ 0
          unless on (job, service_name) service:rollcall_never_pages:group
        for: 10m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          check: available
          long: 1h
          short: 5m
        annotations:
          summary: '{{ $labels.service_name }} is burning its error budget too fast'
          description: >-
            Service {{ $labels.service_name }} was down {{ $value | humanizePercentage }} of the time over the last 1h,
            and also in the last 5m: more than 14.4 times what its 30-day objective allows.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallErrorBudgetBurn.md'

      - alert: RollcallErrorBudgetBurn
        expr: |
          label_replace(
            service:rollcall_downtime:ratio_rate6h
              > on (job, service_name) group_left (target_namespace) (6 * (1 - service:rollcall_slo_objective:ratio))
            and on (job, service_name)
            service:rollcall_downtime:ratio_rate30m > on (job, service_name) (6 * (1 - service:rollcall_slo_objective:ratio))
            and on (job, service_name) (rollcall_check_slo_configured or service:rollcall_slo_objective:ratio != 0.99)
            unless on (job, service_name) max_over_time(service:rollcall_outage_handled:group[30m])
            unless on (job, service_name)
            max_over_time(ALERTS{alertname="RollcallErrorBudgetBurn", long="1h", alertstate="firing"}[30m]),
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallErrorBudgetBurn", long="6h"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (service:rollcall_slo_objective:ratio)
          ) ^ 0
          unless on (job, service_name) service:rollcall_never_pages:group
        for: 35m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          check: available
          long: 6h
          short: 30m
        annotations:
          summary: '{{ $labels.service_name }} is burning its error budget too fast'
          description: >-
            Service {{ $labels.service_name }} was down {{ $value | humanizePercentage }} of the time over the last 6h,
            and also in the last 30m: more than 6 times what its 30-day objective allows.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallErrorBudgetBurn.md'

      # The tickets do not begin beside a page. The shipped inhibition cannot see to that, since it goes by `check`.
      - alert: RollcallErrorBudgetBurn
        expr: |
          label_replace(
            service:rollcall_downtime:ratio_rate1d
              > on (job, service_name) group_left (target_namespace) (3 * (1 - service:rollcall_slo_objective:ratio))
            and on (job, service_name)
            service:rollcall_downtime:ratio_rate2h > on (job, service_name) (3 * (1 - service:rollcall_slo_objective:ratio))
            unless on (job, service_name)
            (
              service:rollcall_outage_handled:group
              unless on (job, service_name) ALERTS{alertname="RollcallErrorBudgetBurn", long="1d", alertstate="firing"}
            ),
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallErrorBudgetBurn", long="1d"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (service:rollcall_slo_objective:ratio)
          ) ^ 0
        for: 1h
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          check: available
          long: 1d
          short: 2h
        annotations:
          summary: '{{ $labels.service_name }} is burning its error budget too fast'
          description: >-
            Service {{ $labels.service_name }} was down {{ $value | humanizePercentage }} of the time over the last 1d,
            and also in the last 2h: more than 3 times what its 30-day objective allows.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallErrorBudgetBurn.md'

      - alert: RollcallErrorBudgetBurn
        expr: |
          label_replace(
            service:rollcall_downtime:ratio_rate3d
              > on (job, service_name) group_left (target_namespace) (1 * (1 - service:rollcall_slo_objective:ratio))
            and on (job, service_name)
            service:rollcall_downtime:ratio_rate6h > on (job, service_name) (1 * (1 - service:rollcall_slo_objective:ratio))
            unless on (job, service_name)
            (
              service:rollcall_outage_handled:group
              unless on (job, service_name) ALERTS{alertname="RollcallErrorBudgetBurn", long="3d", alertstate="firing"}
            ),
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallErrorBudgetBurn", long="3d"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (service:rollcall_slo_objective:ratio)
          ) ^ 0
        for: 3h
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          check: available
          long: 3d
          short: 6h
        annotations:
          summary: '{{ $labels.service_name }} is burning its error budget too fast'
          description: >-
            Service {{ $labels.service_name }} was down {{ $value | humanizePercentage }} of the time over the last 3d,
            and also in the last 6h: more than its 30-day objective allows.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallErrorBudgetBurn.md'

  # The other two files record their version, and have rules that depend on this one's. Raise the number in all
  # three when a recording rule moves between them, or when a page comes to need a new one.
  - name: rollcall-files.alerts
    rules:
      - alert: RollcallRulesOutdated
        expr: |
          group by (job, file) (
            label_replace(rollcall_check_slo_objective_ratio, "file", "rollcall.rules.yml", "", "")
            or
            label_replace(
              rollcall_hub_ready or rollcall_target_healthy{service_name="rollcall-peers"},
            "file", "rollcall-kubernetes.alerts.yml", "", "")
          )
          unless on (file) file:rollcall_rules_version:info == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A file of rollcall's rules is missing or of another release.
          description: >-
            Prometheus has not loaded the {{ $labels.file }} that goes with rollcall.alerts.yml. Some outages may page nobody.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallRulesOutdated.md'

  # What the annotations of the next group say. No alert begins or ends by these series.
  - name: rollcall-annotations.rules
    rules:
      # A service's description and runbook, a hub's if it has any. They are kept while it has an alert.
      - record: service:rollcall_info:timestamp
        expr: |
          topk by (job, service_name) (1,
            max by (job, service_name, description, runbook_url) (
              timestamp(rollcall_service_info) and on (job, instance) rollcall_hub_ready == 1
              or on (job, service_name)
              timestamp(rollcall_service_info)
              or on (job, service_name)
              service:rollcall_info:timestamp
              and on (job, service_name) ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown|RollcallWorkloadDegraded"}
            )
          )

      # The title, cause, link and beginning of a service's failure, from the daemon that saw it first. The last ones are
      # kept while it has an alert, whose end repeats them.
      - record: service:rollcall_failure_since:min
        expr: |
          bottomk by (job, service_name) (1,
            min by (job, service_name, title, cause, link) (
              rollcall_service_failing_timestamp_seconds unless on (job, instance) rollcall_hub_ready
              or on (job, service_name)
              service:rollcall_failure_since:min
              and on (job, service_name) ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown"}
            )
          )

  # What the probes say about services and targets.
  #
  # A daemon may send the first three alerts itself. Each of these rules has two parts:
  # - It begins for what no daemon has delivered (rollcall_alert_delivered). `for` spans two
  #   scrapes, because a single one may fall between a verdict and its delivery.
  # - Once it fires (ALERTS), it goes on until the trouble ends, whatever is delivered meanwhile.
  #   Handing back to the daemon would notify again.
  #
  # The annotations `cause`, `since` and `link` come from the service's incident, and are empty for
  # a daemon that exports none. So does the summary of a page, if the daemon sees the whole service.
  #
  # The recording rules are in this group, so that they are never an evaluation behind the alerts.
  - name: rollcall-checks.alerts
    rules:
      # The labels of each service: a hub's, or else those scraped last, for five more minutes once they are gone.
      # If the scrape has a label of the same name, Prometheus calls the service's exported_NAME.
      #
      # A recorded series can outlive its cause when Prometheus restarts. The value tells which is the newer.
      - record: service:rollcall_labels:timestamp
        expr: |
          service:rollcall_hub_labels:timestamp
          or on (job, service_name)
          max by (job, service_name, team, owner, env, environment, tier) (
            label_replace(label_replace(label_replace(label_replace(label_replace(
              topk by (job, service_name) (1,
                timestamp(rollcall_service_labels) unless on (job, instance) rollcall_hub_ready
              ),
            "team", "$1", "exported_team", "(.+)"), "owner", "$1", "exported_owner", "(.+)"), "env", "$1", "exported_env", "(.+)"),
            "environment", "$1", "exported_environment", "(.+)"), "tier", "$1", "exported_tier", "(.+)")
          )
          or on (job, service_name)
          service:rollcall_labels:timestamp > time() - 300

      # The services that get no critical alert. A hub decides for those that it knows. Any other must not fail
      # at a daemon that would page for it.
      - record: service:rollcall_never_pages:group
        expr: |
          group by (job, service_name) (
            service:rollcall_hub_never_pages:bool == 1
            or
            last_over_time(rollcall_service_never_pages[150s])
            unless on (job, service_name) service:rollcall_hub_never_pages:bool
            unless on (job, service_name)
            (
              rollcall_targets{state="critical"} > 0
              unless on (job, instance, service_name) last_over_time(rollcall_service_never_pages[150s])
            )
          )

      # The services whose pages are taken from their daemon or cluster (rollcall_service_page). For all others the
      # following rules count instances: where agents each see a part, with `check_down: false`, for older daemons,
      # in a daemon's first minute, while a cluster lacks etcd, and where daemons that are no cluster probe the same service.
      - record: service:rollcall_page_exported:group
        expr: |
          group by (job, service_name) (rollcall_targets{state="passing"} or rollcall_service_page)
          unless on (job, service_name)
          (
            rollcall_targets{state="passing"} unless on (job, instance) rollcall_pages_exported
            or
            count by (job, service_name) (group by (job, instance, service_name) (rollcall_targets{state="passing"})) > 1
            and on (job, service_name) (rollcall_targets{state="passing"} unless on (job, instance) rollcall_cluster_joined)
          )

      # 1 while the verdict of a service pages (docs/reference/verdicts.md#when-a-service-is-down), otherwise 0.
      # Each daemon of a cluster exports the counts of all, which multiplies both sides alike.
      #
      # Absent while a daemon that checks the service exports no counts: it is older, or lacks etcd.
      # The rules then judge each check by the majority of its own targets.
      #
      # A daemon's instances fail with a check of its node, without a critical target of their own. The
      # service _node pages for them, however many other nodes pass.
      - record: service:rollcall_paging:bool
        expr: |
          sum by (job, service_name) (
            rollcall_service_instances{service_name!="rollcall-peers", state="critical"}
            or
            -rollcall_service_instances{service_name!="rollcall-peers", state=~"passing|warning|pending|stale"}
            or
            0 * rollcall_service_instances{service_name!="rollcall-peers"}
          ) > bool 0
          unless on (job, service_name)
          (rollcall_targets > 0 unless on (job, instance, service_name) rollcall_service_instances)
          or
          group by (job, service_name) (
            rollcall_target_healthy{service_name="_node", target="_node"} == 0
            and on (job, instance) rollcall_service_instances{state="critical"}
          )

      # The agents that reach none of several peers. Such an agent is believed about the pods of its node (series
      # with a `target_node`), but not about other targets.
      - record: instance:rollcall_cut_off:group
        expr: |
          count by (job, instance) (rollcall_target_healthy{service_name="rollcall-peers"} == 0) > 1
          unless on (job, instance) instance:rollcall_hub_peers_outdated:group
          unless on (job, instance) rollcall_target_healthy{service_name="rollcall-peers"} == 1

      # The services that page for errors now and then, or for a crash loop, which a scrape may not see
      # as critical targets. An agent sees only its own pods, so the targets of the daemons that say so
      # must outnumber those of the others. The value is by how many.
      - record: service:rollcall_intermittent_majority:sum
        expr: |
          sum by (job, service_name) (
            rollcall_targets{service_name!="rollcall-peers", state!="maintenance"}
            and on (job, instance, service_name) rollcall_service_intermittent
            unless on (job, instance, target_node) instance:rollcall_cut_off:group
            or
            -rollcall_targets{state!="maintenance"}
            unless on (job, instance, service_name) rollcall_service_intermittent
          ) > 0

      # The services about which no outage alert begins: a window mutes them, `notify_after` has not
      # passed, their only critical targets are of instances that are starting, or they fail with a
      # declared dependency. That must not be one that never pages, or that only warns, as it is to an
      # agent that sees one pod of many. An agent on a node that is left to the hub begins none at all,
      # unless that verdict is old: the node may have returned since.
      - record: service:rollcall_withheld:group
        expr: |
          group by (job, instance, service_name) (
            rollcall_service_muted
            or
            rollcall_service_delayed
            or
            rollcall_targets
            and on (job, node) (node:rollcall_left_to_hub:group and on (job) job:rollcall_hub_recent:group)
            or
            rollcall_service_instances{state="starting"} > 0
            and on (job, instance, service_name) rollcall_targets{state="critical"} > 0
            unless on (job, instance, service_name)
            (rollcall_service_instances{state="critical"} > 0 or rollcall_service_intermittent)
            or
            rollcall_service_follows
            unless on (job, dependency)
            label_replace(
              sum by (job, service_name) (rollcall_targets{state="critical"} > 0 or rollcall_service_intermittent)
              unless on (job, service_name)
              (
                service:rollcall_paging:bool == 1
                or
                service:rollcall_intermittent_majority:sum
                or
                sum by (job, check, service_name, protocol) (rollcall_targets{state="critical"} > 0)
                  >
                sum by (job, check, service_name, protocol) (rollcall_targets{state=~"passing|warning|stale"})
                unless on (job, service_name) service:rollcall_paging:bool
              )
              or service:rollcall_never_pages:group,
            "dependency", "$1", "service_name", "(.+)")
          )

      # The critical targets about which their daemon is believed.
      - record: instance_check:rollcall_targets_believed_critical:sum
        expr: |
          sum by (job, instance, target_namespace, check, service_name, protocol) (
            rollcall_targets{service_name!="rollcall-peers", state="critical"} > 0
            unless on (job, instance, target_node) instance:rollcall_cut_off:group
          )

      # The verdict without the failures that are withheld or not believed: whether a page may begin.
      # A daemon of a cluster that withholds is left out on both sides, for the others count the same
      # instances. The majority for intermittent errors must hold without the daemons that withhold.
      - record: service:rollcall_page_due:bool
        expr: |
          group by (job, service_name) (rollcall_service_intermittent)
          and service:rollcall_intermittent_majority:sum
          unless service:rollcall_intermittent_majority:sum <= sum by (job, service_name) (
            rollcall_targets{state!="maintenance"}
            and on (job, instance, service_name) rollcall_service_intermittent
            and on (job, instance, service_name) service:rollcall_withheld:group
          )
          or
          (sum by (job, service_name) (
            rollcall_service_instances{state="critical"}
            unless on (job, instance, service_name) service:rollcall_withheld:group
            unless on (job, instance, service_name)
            (
              rollcall_targets{state="critical"} > 0
              unless on (job, instance, service_name) instance_check:rollcall_targets_believed_critical:sum
            )
            or
            -rollcall_service_instances{state=~"passing|warning|pending|stale"}
            unless on (job, instance, service_name)
            (service:rollcall_withheld:group and on (job, instance) rollcall_cluster_joined)
            or
            0 * rollcall_service_instances
          ) > bool 0)
          * on (job, service_name) service:rollcall_paging:bool
          or
          1 * service:rollcall_paging:bool{service_name="_node"}
          unless on (job, service_name) service:rollcall_withheld:group

      # The workloads for which no page of the agents begins:
      # - Every agent at which it fails has left that to the hub, which may know that nothing is lost.
      #   A configured service is excepted during an upgrade: an older agent may never confirm its failure.
      # - The hub calls it down, or more of its pods start or fail than serve. If fewer do, the agents
      #   see a failure that the hub does not.
      # - It fails intermittently after an outage. An agent needs 40 good probes to see the end of that.
      # - Its page has been due for less than a minute. Kubelet needs several periods for what an agent
      #   sees in a second, and a report shows only in the hub's next scrape. The hub knows a Service,
      #   Ingress or route only from agents that report.
      - record: service:rollcall_page_left_to_hub:group
        expr: |
          group by (job, service_name) (
            rollcall_service_left_to_hub
            and on (job) rollcall_hub_ready == 1
            unless on (job, service_name) service:rollcall_intermittent_majority:sum
            unless on (job, service_name)
            (rollcall_targets{state="critical"} > 0 unless on (job, instance, service_name) rollcall_service_left_to_hub)
            unless on (job, service_name) (
              rollcall_targets{state="critical", target_namespace=""}
              and on (job) count by (job) (group by (job, version) (rollcall_build_info)) > 1
            )
            or
            max_over_time(service:rollcall_hub_verdict:group{condition="down"}[2m1s])
            or
            max_over_time((
              sum by (job, service_name) (service_state:rollcall_hub_pods:max{state=~"starting|failing"})
                > on (job, service_name)
              service_state:rollcall_hub_pods:max{state="serving"}
            )[2m1s:15s])
            or
            max_over_time(service:rollcall_hub_verdict:group{condition="down"}[15m])
            and on (job, service_name) service:rollcall_intermittent_majority:sum
            and on (job, service_name) service:rollcall_paging:bool == 0
            and on (job) rollcall_hub_ready == 1
            or
            service:rollcall_page_due:bool == 1
            unless service:rollcall_page_due:bool offset 1m == 1
            and on (job) rollcall_hub_ready == 1
            and on (job, service_name)
            (
              rollcall_targets{target_node!=""}
              or
              rollcall_targets{target_namespace!=""}
              and on (job, instance) rollcall_hub_report_writes_total{result="success"} > 0
            )
          )
          and on (job) job:rollcall_hub_recent:group
          or
          group by (job, service_name) (service:rollcall_hub_told:group{condition="down"})

      # The check under which a service pages if none is critical at most of its targets: the one
      # with the most critical targets. A service that fails intermittently always pages under one
      # check, that with the most failed probes.
      #
      # A pending alert keeps its place, because topk breaks ties anew each time, and each change
      # would start `for` again. Only in the first 30 s, while some daemons have not been scraped since
      # the failure, does it give way to a check with more critical targets. None is chosen once the
      # service has a page, from the rule or from a daemon, which may have chosen another check.
      - record: check:rollcall_chosen_to_page:group
        expr: |
          group by (job, target_namespace, check, service_name, protocol) (
            topk by (job, service_name) (1,
              Inf * group by (job, target_namespace, check, service_name, protocol) (
                ALERTS{alertname="RollcallCheckDown", protocol!="kubernetes", alertstate="pending"}
              )
              and on (job, service_name)
              (service:rollcall_page_due:bool offset 30s == 1 or service:rollcall_intermittent_majority:sum)
              or
              sum by (job, target_namespace, check, service_name, protocol) (
                check_reason:rollcall_probe_failures_by_reason:rate5m or 0 * rollcall_targets{state="passing"}
              )
              and on (job, service_name) service:rollcall_intermittent_majority:sum
              and on (job, check, service_name, protocol) rollcall_targets{state!~"maintenance|stale"} > 0
              or
              sum by (job, target_namespace, check, service_name, protocol) (
                instance_check:rollcall_targets_believed_critical:sum
                unless on (job, instance, service_name) service:rollcall_withheld:group
                or
                0.5 * ALERTS{alertname="RollcallCheckDown", protocol!="kubernetes", alertstate="pending"}
              )
            )
            and on (job, service_name) service:rollcall_page_due:bool == 1
            unless on (job, service_name)
            (
              sum by (job, target_namespace, check, service_name, protocol) (
                instance_check:rollcall_targets_believed_critical:sum
              )
                >
              sum by (job, target_namespace, check, service_name, protocol) (
                rollcall_targets{state=~"passing|warning|stale"}
              )
              unless on (job, service_name) service:rollcall_intermittent_majority:sum
              or
              ALERTS{alertname="RollcallCheckDown", protocol!="kubernetes", alertstate="firing"}
              or
              rollcall_alert_delivered{alert="RollcallCheckDown", protocol!="kubernetes"} == 1
            )
          )

      # The checks that were critical, or whose service failed intermittently, when their daemon was
      # last scraped, and of which no daemon has a status now. Their alerts go on, since lack of news is
      # no recovery. A daemon that returns has 150 s to probe. One that is taken out of the job takes its
      # alerts with it, unless it was the last: RollcallDown would mute their end, and a pager would
      # never hear of it.
      - record: instance_check:rollcall_critical_unobserved:group
        expr: |
          group by (job, instance, check, service_name) (
            (
              last_over_time(rollcall_targets{state="critical"}[150s]) > 0
              or
              last_over_time(rollcall_targets{state="passing"}[150s])
              and on (job, instance, service_name) last_over_time(rollcall_service_intermittent[150s])
              or
              instance_check:rollcall_critical_unobserved:group
            )
            and on (job, instance) min_over_time(up{job="rollcall"}[150s]) == 0
            or
            (
              (
                last_over_time(rollcall_targets{state="critical"}[150s]) > 0
                or
                last_over_time(rollcall_targets{state="passing"}[150s])
                and on (job, instance, service_name) last_over_time(rollcall_service_intermittent[150s])
              )
              and on (job, instance) last_over_time(up{job="rollcall"}[150s])
              or
              instance_check:rollcall_critical_unobserved:group
            )
            unless on () (up{job="rollcall"} == 1 unless on (job, instance) rollcall_hub_ready)
          )
          unless on (job, check, service_name) rollcall_targets{state!="unknown"} > 0

      # The checks for which RollcallCheckDown holds by counting, with the share of their targets that are healthy.
      #
      # It begins while a page is due for the service: for each check that is critical at most of
      # its targets, or else for the chosen one. While the service fails intermittently, it begins
      # only for the chosen one, and does not end.
      #
      # Targets without a verdict or with a stale one are not known to be down. So the critical
      # ones must outnumber those that were healthy when last probed. The recorded ratio may be an
      # evaluation behind, which would let the tickets go first, so it decides nothing.
      #
      # The alert of a daemon in a cluster counts the targets of all daemons.
      #
      # A recorded series can outlive its cause by five minutes when Prometheus restarts. So those
      # above that are absent instead of 0 do not begin a page by themselves.
      #
      # It ends when no target is critical, or 90 s after the service has stopped paging: targets are
      # seen to recover one by one, and the last would get a ticket. It also outlasts 150 s in which
      # the failing targets have no verdict, as when they move to another agent. (keep_firing_for
      # would do that after a recovery and in maintenance too.)
      #
      # It ends one evaluation after the tickets that it mutes. Were they to end together,
      # Alertmanager could hear of this end first, and send the tickets.
      - record: check:rollcall_counted_down:ratio
        expr: |
          (
            sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{service_name!="rollcall-peers", state=~"passing|warning"})
              /
            sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{state!~"maintenance|stale"} > 0)
            and
            (
              # It begins for a check that is critical at most of its targets, or for the chosen one.
              sum by (job, target_namespace, check, service_name, protocol) (
                rollcall_targets{state="critical"}
                unless on (job, instance, service_name) service:rollcall_withheld:group
                unless on (job, instance, check, service_name, protocol) rollcall_alert_delivered{alert="RollcallCheckDown"} == 1
                unless on (job, check, service_name, protocol)
                (rollcall_alert_delivered{alert="RollcallCheckDown"} == 1 and on (job, instance) rollcall_cluster_joined)
                unless on (job, instance, target_node) instance:rollcall_cut_off:group
              )
                > sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{state=~"passing|warning|stale"})
              unless on (job, service_name) service:rollcall_intermittent_majority:sum
              or check:rollcall_chosen_to_page:group
            )
            unless on (job, service_name) (service:rollcall_page_due:bool == 0 or service:rollcall_page_left_to_hub:group)
            or
            (
              check:rollcall_targets_healthy:ratio
              or 0 * group by (job, target_namespace, check, service_name, protocol) (ALERTS{alertname="RollcallCheckDown"})
            )
            and on (job, target_namespace, check, service_name, protocol)
            ALERTS{alertname="RollcallCheckDown", protocol!="kubernetes", alertstate="firing"}
            and on (job, target_namespace, check, service_name, protocol)
            (
              # It goes on while the check has critical targets and the service has paged within 90 s, or, for a service
              # without a verdict, most of them were critical within 90 s;
              rollcall_targets{state="critical"} > 0
              and on (job, service_name) (service:rollcall_paging:bool == 1 or max_over_time(service:rollcall_paging:bool[91s:15s]) == 1)
              or
              max_over_time((
                sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{state="critical"})
                  - sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{state=~"passing|warning|stale"})
                unless on (job, service_name) service:rollcall_paging:bool
              )[91s:15s]) > 0
              and on (job, target_namespace, check, service_name, protocol) rollcall_targets{state="critical"} > 0
              or
              ALERTS{alertname="RollcallCheckDown"} and on (job, service_name) (
                # while the service pages, and only checks without a page of their own are critical;
                service:rollcall_paging:bool == 1
                and on (job, service_name) rollcall_targets{state="critical"} > 0
                unless on (job, service_name) (
                  rollcall_targets{state="critical"} > 0
                  and on (job, check, service_name, protocol) ALERTS{alertname="RollcallCheckDown", alertstate="firing"}
                )
                # while the service fails intermittently;
                or service:rollcall_intermittent_majority:sum
                # for 150 s while the failing instances have no verdict,
                or max_over_time(sum by (job, service_name) (rollcall_service_instances{state="critical"})[151s:15s])
                unless max_over_time(sum by (job, service_name) (rollcall_service_instances{state="critical"})[151s:15s])
                  <= sum by (job, service_name) (rollcall_service_instances{state!~"pending|starting|inconclusive"})
              )
              # or the failing targets have none;
              or max_over_time(sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{state="critical"})[151s:15s]) > 0
              unless max_over_time(sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{state="critical"})[151s:15s])
                <= sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{state!="unknown"})
              # while its daemon is away;
              or ALERTS{alertname="RollcallCheckDown"}
              and on (job, check, service_name) instance_check:rollcall_critical_unobserved:group
              # and until the tickets of targets that have recovered have ended.
              or ALERTS{alertname="RollcallTargetDown", alertstate="firing"}
              unless on (job, target_namespace, check, service_name, protocol) rollcall_targets{state="critical"} > 0
            )
          )
          unless on (job, service_name) service:rollcall_page_exported:group

      # The label `incident` for each service that may page, which is often none. An alert keeps the one that it began
      # with. It is that of the direct alert, so that a rule which steps in does not ring again. All daemons must agree on it.
      - record: service:rollcall_page_incident:group
        expr: |
          group by (job, service_name, incident) (
            ALERTS{alertname="RollcallCheckDown", protocol!="kubernetes", alertstate="firing"}
            or on (job, service_name)
            rollcall_service_page
            and on (job, service_name) count by (job, service_name) (group by (job, incident, service_name) (rollcall_service_page)) == 1
          )
          or on (job, service_name)
          group by (job, service_name) (rollcall_service_page or check:rollcall_counted_down:ratio)

      # It carries the page that a daemon exports. A recorded series can outlive its cause by five minutes when
      # Prometheus restarts, so the one for all other services must be recent.
      - alert: RollcallCheckDown
        expr: |
          label_replace(
            (
              sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{state=~"passing|warning"})
                /
              sum by (job, target_namespace, check, service_name, protocol) (rollcall_targets{state!~"maintenance|stale"} > 0)
              or 0 * group by (job, target_namespace, check, service_name, protocol) (ALERTS{alertname="RollcallCheckDown", protocol!="kubernetes"})
            )
            and on (job, service_name) service:rollcall_page_exported:group
            and on (job, check, service_name)
            (
              # It begins for an open page that no daemon has delivered.
              rollcall_service_page == 1
              unless on (job, check, service_name) rollcall_alert_delivered{alert="RollcallCheckDown"} == 1
              or
              # It goes on until that closes or fires under another name, and until its tickets have ended.
              ALERTS{alertname="RollcallCheckDown", alertstate="firing"}
              and on (job, check, service_name)
              (
                rollcall_service_page
                or ALERTS{alertname="RollcallCheckDown"} and on (job, service_name) rollcall_service_page
                unless on (job, service_name)
                (rollcall_service_page and on (job, check, service_name) ALERTS{alertname="RollcallCheckDown", alertstate="firing"})
                or ALERTS{alertname="RollcallTargetDown", alertstate="firing"}
                unless on (job, check, service_name) rollcall_targets{state="critical"} > 0
              )
            )
            or check:rollcall_counted_down:ratio and last_over_time(check:rollcall_counted_down:ratio[90s]),
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (incident)
          group by (job, service_name, incident) (topk by (job, service_name) (1, timestamp(service:rollcall_page_incident:group)))
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallCheckDown", protocol!="kubernetes"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (service:rollcall_page_incident:group)
          ) ^ 0
          unless on (job, service_name) service:rollcall_never_pages:group
        for: 1m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
        annotations:
          summary: >-
            {{ with printf "service:rollcall_failure_since:min{job=%q, service_name=%q, title!=''}"
            $labels.job $labels.service_name | query }}{{ first . | label "title" }}{{ else
            }}{{ $labels.service_name }} {{ if printf "service:rollcall_intermittent_majority:sum{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}fails intermittently{{ else }}is down{{ end }}{{ end }}
          description: >-
            {{ if printf "service:rollcall_intermittent_majority:sum{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}Service {{ $labels.service_name }} fails intermittently.
            At the moment, {{ else if ne $value 1.0 }}Only {{ end }}{{ $value | humanizePercentage }} of the targets of
            {{ $labels.protocol }} check {{ $labels.check }} of service {{ $labels.service_name }} are healthy.
            {{- with printf "service:rollcall_failure_since:min{job=%q, service_name=%q, cause!=''}"
            $labels.job $labels.service_name | query }} Cause: {{ first . | label "cause" }}{{ end }}
          condition: >-
            {{ if printf "service:rollcall_intermittent_majority:sum{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}intermittent{{ end }}
          # The last evaluation comes after the recovery, and its texts are those of the resolved page.
          closed_by: >-
            {{ if printf "rollcall_targets{job=%q, service_name=%q, state" $labels.job $labels.service_name
            | printf "%[1]s='maintenance'} > 0 unless on () %[1]s!='maintenance'} > 0" | query }}maintenance{{ end }}
          cause: >-
            {{ with printf "service:rollcall_failure_since:min{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "cause" }}{{ end }}
          since: >-
            {{ with printf "service:rollcall_failure_since:min{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | value | humanizeTimestamp
            | reReplaceAll " ([0-9:]+).*" "T${1}Z" }}{{ end }}
          link: >-
            {{ with printf "service:rollcall_failure_since:min{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "link" }}{{ end }}
          lasted: >-
            {{ with printf "max(last_over_time(rollcall_service_outage_seconds{job=%q, service_name=%q}[150s]))"
            $labels.job $labels.service_name | query }}{{ first . | value | humanizeDuration | reReplaceAll " " "" }}{{ end }}
          service_description: >-
            {{ with printf "service:rollcall_info:timestamp{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "description" }}{{ end }}
          service_runbook_url: >-
            {{ with printf "service:rollcall_info:timestamp{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "runbook_url" }}{{ end }}
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallCheckDown.md'

      # Alertmanager notifies only of new alerts. So when an outage grows, a further one joins its page, and ends with it.
      - alert: RollcallCheckDown
        expr: |
          group by (job, check, service_name, now_down) (
            rollcall_service_now_down or ALERTS{alertname="RollcallCheckDown", now_down!=""}
          )
          * on (job, check, service_name) group_left (namespace, target_namespace, protocol, incident, team, owner, env, environment, tier)
          topk by (job, check, service_name) (1, ALERTS{alertname="RollcallCheckDown", now_down="", alertstate="firing"})
        for: 0m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          now_down: '{{ $labels.now_down }}'
        annotations:
          summary: >-
            {{ with printf "job=%q, service_name=%q, title!=''" $labels.job $labels.service_name
            | printf "service:rollcall_hub_incident:max{%[1]s} or service:rollcall_failure_since:min{%[1]s}"
            | query }}{{ first . | label "title" }}{{ else }}{{ $labels.now_down }} is now down{{ end }}
          description: 'The outage has grown: {{ $labels.now_down }} is now down.'
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallCheckDown.md'

      # The tickets that maintenance ends. They go on for this one evaluation, whose annotations are
      # those of the resolved alert.
      - record: target:rollcall_closed_by_maintenance:group
        expr: |
          group by (job, target_namespace, target_node, check, service_name, protocol, target) (
            ALERTS{alertname="RollcallTargetDown", alertstate="firing"}
          )
          and on (job, check, service_name, target)
          (
            last_over_time(rollcall_target_healthy[150s]) == 0
            and on (job, instance, check, service_name) rollcall_targets{state="maintenance"} > 0
          )
          unless on (job, check, service_name, target)
          (rollcall_target_healthy or target:rollcall_closed_by_maintenance:group)

      # One daemon that sees the target down is enough here, unless it is cut off (see above).
      # With many vantage points prefer `avg by (…) (rollcall_target_healthy) < 0.5`.
      #
      # `for` is that of RollcallCheckDown, so that Prometheus sends and repeats them together.
      # The alert outlasts 150 s without a verdict, unless maintenance is the reason, or healthy
      # targets have replaced all those for which RollcallCheckDown fires.
      #
      # Where a hub is ready, a pod's ticket waits one more minute for its verdict, as the page does.
      # So does that of a Service, Ingress or route whose agent reports.
      - alert: RollcallTargetDown
        expr: |
          label_replace(label_replace(
            min by (job, target_namespace, target_node, check, service_name, protocol, target) (
              rollcall_target_healthy{service_name!="rollcall-peers"}
              unless on (job, instance, service_name) service:rollcall_withheld:group
              unless on (job, instance, check, service_name, protocol, target)
              rollcall_alert_delivered{alert="RollcallTargetDown"} == 1
              unless on (job, service_name) service:rollcall_tickets_left_to_hub:group
              unless on (job, service_name) (rollcall_service_page and on (job, instance) rollcall_pages_replace_tickets)
              unless
              (
                (
                  rollcall_target_healthy{target_node!=""}
                  or
                  rollcall_target_healthy{target_namespace!=""}
                  and on (job, instance) rollcall_hub_report_writes_total{result="success"} > 0
                )
                and on (job) rollcall_hub_ready == 1
                unless rollcall_target_healthy offset 1m == 0
              )
              unless on (job, instance, target_node) instance:rollcall_cut_off:group
            ) == 0
            or
            min by (job, target_namespace, target_node, check, service_name, protocol, target) (
              rollcall_target_healthy
              or on (job, target_namespace, check, service_name, protocol, target)
              last_over_time(rollcall_target_healthy[150s])
              unless on (job, instance, check, service_name, protocol)
              rollcall_targets{state="maintenance"} > 0
              unless on (job, target_namespace, check, service_name, protocol)
              (
                max_over_time(
                  sum by (job, target_namespace, check, service_name, protocol) (
                    rollcall_targets{state="critical"}
                  )[151s:15s]
                )
                  <=
                sum by (job, target_namespace, check, service_name, protocol) (
                  rollcall_targets{state!="unknown"}
                )
                and on (job, target_namespace, check, service_name, protocol)
                ALERTS{alertname="RollcallCheckDown", protocol!="kubernetes", alertstate="firing"}
                unless on (job, target_namespace, check, service_name, protocol)
                rollcall_targets{state="critical"} > 0
              )
            ) == 0
            and on (job, target_namespace, target_node, check, service_name, protocol, target)
            ALERTS{alertname="RollcallTargetDown", alertstate="firing"}
            or
            0 * group by (job, target_namespace, target_node, check, service_name, protocol, target) (
              ALERTS{alertname="RollcallTargetDown", alertstate="firing"}
            )
            and on (job, check, service_name) instance_check:rollcall_critical_unobserved:group
            or
            0 * target:rollcall_closed_by_maintenance:group
            and on (job, check, service_name, target) ALERTS{alertname="RollcallTargetDown", alertstate="firing"},
          "namespace", "$1", "target_namespace", "(.+)"), "node", "$1", "target_node", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallTargetDown"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (rollcall_target_healthy == 0)
          ) ^ 0
        for: 1m
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.target }}'
        annotations:
          summary: '{{ $labels.target }} of {{ $labels.service_name }} fails its check {{ $labels.check }}'
          description: >-
            Target {{ $labels.target }} of service {{ $labels.service_name }} has been failing its
            {{ $labels.protocol }} check {{ $labels.check }} for more than a minute.
            {{- with printf "service:rollcall_failure_since:min{job=%q, service_name=%q, cause!=''}"
            $labels.job $labels.service_name | query }} Cause: {{ first . | label "cause" }}{{ end }}
          closed_by: >-
            {{ if printf "target:rollcall_closed_by_maintenance:group{job=%q, service_name=%q, check=%q, target=%q}"
            $labels.job $labels.service_name $labels.check $labels.target | query }}maintenance{{ end }}
          cause: >-
            {{ with printf "service:rollcall_failure_since:min{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "cause" }}{{ end }}
          since: >-
            {{ with printf "service:rollcall_failure_since:min{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | value | humanizeTimestamp
            | reReplaceAll " ([0-9:]+).*" "T${1}Z" }}{{ end }}
          link: >-
            {{ with printf "service:rollcall_failure_since:min{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "link" }}{{ end }}
          service_description: >-
            {{ with printf "service:rollcall_info:timestamp{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "description" }}{{ end }}
          service_runbook_url: >-
            {{ with printf "service:rollcall_info:timestamp{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "runbook_url" }}{{ end }}
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallTargetDown.md'

      # A new target is unknown until its first probe, so that counts only if probes of the check
      # are inconclusive, or after ten minutes. Pods that were never reached are left to
      # RollcallPodUnreachable. The last term outlasts a failed scrape. A scrape that has the state
      # passing but not another is a compact one, in which that other is 0.
      # A scheduled job is unknown until its first report, which has a deadline of its own.
      # A target that keeps answering 429 is in warning, and has said nothing of its health.
      - alert: RollcallCheckUnknown
        expr: |
          label_replace(
            sum by (job, target_namespace, check, service_name, protocol) (
              (
                rollcall_targets{service_name!="rollcall-peers", state="stale"} > 0
                or
                rollcall_targets{service_name!="rollcall-peers", state="unknown"} > 0
                and on (job, instance, check, service_name, protocol)
                (
                  increase(rollcall_probe_inconclusive_total[5m]) > 0
                  or
                  min_over_time(rollcall_targets{state="unknown"}[10m]) > 0
                  and rollcall_targets{state="unknown"} offset 10m
                  unless rollcall_targets{check="heartbeat", protocol="ttl", state="unknown"}
                  unless ignoring (state)
                  count_over_time(rollcall_targets{state="unknown"}[10m])
                    < ignoring (state)
                  count_over_time(rollcall_targets{state="passing"}[10m])
                )
                unless on (job, instance, check, service_name, protocol)
                sum by (job, instance, check, service_name, protocol) (rollcall_target_unreachable)
                  >=
                sum by (job, instance, check, service_name, protocol) (rollcall_targets{state="unknown"})
                or
                (
                  rollcall_targets{state="warning"}
                  or
                  last_over_time(rollcall_targets{state="warning"}[150s])
                  unless ignoring (state) rollcall_targets{state="passing"}
                ) > 0
                and last_over_time(rollcall_targets{state="warning"}[150s] offset 3m) > 0
                and on (job, instance, check, service_name, protocol)
                increase(rollcall_probe_http_responses_total{code="429"}[5m]) > 0
              )
              unless on (job, instance, check, service_name, protocol)
              rollcall_alert_delivered{alert="RollcallCheckUnknown"} == 1
              unless on (job, service_name) service:rollcall_tickets_left_to_hub:group
              unless on (job, node) node:rollcall_left_to_hub:group
            )
            or
            sum by (job, target_namespace, check, service_name, protocol) (
              rollcall_targets{state=~"unknown|stale"}
              or
              last_over_time(rollcall_targets{state=~"unknown|stale"}[150s])
              unless ignoring (state) rollcall_targets{state="passing"}
            ) > 0
            and on (job, target_namespace, check, service_name, protocol)
            ALERTS{alertname="RollcallCheckUnknown", alertstate="firing"},
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallCheckUnknown"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (last_over_time(rollcall_targets{state=~"unknown|stale|warning"}[150s]))
          ) ^ 0
        for: 2m
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
        annotations:
          summary: '{{ $labels.service_name }} cannot be checked'
          description: >-
            {{ $value }} of the targets of {{ $labels.protocol }} check {{ $labels.check }} of service
            {{ $labels.service_name }} stay unknown or stale, or answer only 429. Their failure would go unnoticed.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallCheckUnknown.md'

      # The daemon has waited already, and exports 0 while the ticket may go on but not begin. `for` leaves
      # the direct alert time to arrive. The second term also outlasts a restart or a failed scrape.
      - alert: RollcallServiceWarning
        expr: |
          label_replace(
            group by (job, target_namespace, service_name) (
              rollcall_service_warning{service_name!="rollcall-peers"} == 1
              unless on (job, instance, service_name)
              rollcall_alert_delivered{alert="RollcallServiceWarning"} == 1
              unless on (job, service_name) service:rollcall_tickets_left_to_hub:group
              or
              last_over_time(rollcall_service_warning[150s])
              and on (job, service_name) ALERTS{alertname="RollcallServiceWarning", alertstate="firing"}
            ),
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallServiceWarning"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (rollcall_service_warning)
          ) ^ 0
        for: 1m
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
        annotations:
          summary: >-
            {{ with printf "topk(1, last_over_time(rollcall_service_warning{job=%q, service_name=%q, symptom!=''}[1h]))"
            $labels.job $labels.service_name | query }}{{ first . | label "symptom" }}{{ else
            }}{{ $labels.service_name }} is slow or warns{{ end }}
          description: >-
            {{ with printf "topk(1, last_over_time(rollcall_service_warning{job=%q, service_name=%q, symptom!=''}[1h]))"
            $labels.job $labels.service_name | query }}{{ first . | label "symptom" }}{{ else
            }}{{ $labels.service_name }} is slow or warns{{ end }}.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallServiceWarning.md'

  # Trouble that builds up slowly, so that it does no harm if a recorded series is an evaluation behind.
  - name: rollcall-trends.alerts
    rules:
      # max: every daemon that probes the target counts the same changes. round: increase()
      # extrapolates five changes to a little more.
      - alert: RollcallTargetFlapping
        expr: |
          label_replace(label_replace(
            max by (job, target_namespace, target_node, check, service_name, protocol, target) (
              round(increase(rollcall_target_state_changes_total{service_name!="rollcall-peers"}[30m]))
            ) > 5
            unless on (job, service_name)
            (
              max_over_time(service:rollcall_hub_failing:group[30m])
              unless on (job, service_name) ALERTS{alertname="RollcallTargetFlapping"}
            ),
          "namespace", "$1", "target_namespace", "(.+)"), "node", "$1", "target_node", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallTargetFlapping"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (last_over_time(rollcall_target_state_changes_total[30m]))
          ) ^ 0
        for: 0m
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.target }}'
        annotations:
          summary: '{{ $labels.target }} of {{ $labels.service_name }} is flapping'
          description: >-
            Target {{ $labels.target }} of service {{ $labels.service_name }} changed state
            {{ $value | printf "%.0f" }} times within 30 minutes, according to its
            {{ $labels.protocol }} check {{ $labels.check }}.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallTargetFlapping.md'

      # The quantile is interpolated within a bucket: probes of 1.1 s give 2.485 s. The exact
      # durations overrule it, where they are exported. TTL checks and aliases send no probes.
      #
      # The timeouts of an outage stay in the quantile for five minutes, and must not raise a
      # ticket when its page has ended.
      - alert: RollcallProbeLatencyHigh
        expr: |
          label_replace(
            check:rollcall_probe_duration_seconds:p99_5m{protocol!~"ttl|alias"}
              > on (job, target_namespace, check, service_name) group_left ()
            (0.8 * max by (job, target_namespace, check, service_name) (rollcall_check_timeout_seconds))
            unless on (job, target_namespace, check, service_name)
            max by (job, target_namespace, check, service_name) (
              max_over_time(rollcall_target_last_probe_duration_seconds[10m])
            )
              <= 0.8 * max by (job, target_namespace, check, service_name) (
                rollcall_check_timeout_seconds
              )
            unless
            (
              min_over_time(check:rollcall_targets_healthy:ratio[5m]) < 0.5
              unless on (job, target_namespace, check, service_name, protocol)
              ALERTS{alertname="RollcallProbeLatencyHigh", alertstate="firing"}
            )
            unless on (job, service_name)
            (
              max_over_time(service:rollcall_hub_failing:group[5m])
              unless on (job, service_name) ALERTS{alertname="RollcallProbeLatencyHigh", alertstate="firing"}
            ),
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallProbeLatencyHigh"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (rollcall_check_timeout_seconds)
          ) ^ 0
        for: 10m
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
        annotations:
          summary: 'the probes of {{ $labels.service_name }} are close to their timeout'
          description: >-
            The slowest 1% of the {{ $labels.protocol }} probes of check {{ $labels.check }} of
            service {{ $labels.service_name }} take {{ $value | humanizeDuration }} or longer, more
            than 80% of the timeout.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallProbeLatencyHigh.md'

      # In the last 14 days, or the last quarter of a shorter life; critical in the last 3 days or
      # the last tenth. Where the lifetime is not exported, the days alone count. A restarted
      # daemon exports it only after the next handshake, so the last one is used. The chain is the
      # verified path, whose issuers may expire before the target's own certificate.
      #
      # `incident` has the moment of the expiry, as in the direct alert, so that the routes can make one
      # notification of all targets with the same certificate.
      - alert: RollcallCertificateExpiry
        expr: |
          label_replace(label_replace(
            min by (job, target_namespace, target_node, check, service_name, target) (
              (
                rollcall_target_cert_chain_expiry_timestamp_seconds - time()
                  < clamp_max(last_over_time(rollcall_target_cert_chain_lifetime_seconds[1d]) / 4, 14 * 86400)
                or
                rollcall_target_cert_expiry_timestamp_seconds - time() < 14 * 86400
                unless
                rollcall_target_cert_expiry_timestamp_seconds - time()
                  >= last_over_time(rollcall_target_cert_lifetime_seconds[1d]) / 4
              )
              unless on (job, instance, check, service_name, target)
              rollcall_alert_delivered{alert="RollcallCertificateExpiry"} == 1
            ),
          "namespace", "$1", "target_namespace", "(.+)"), "node", "$1", "target_node", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallCertificateExpiry", severity="warning"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (
              rollcall_target_cert_expiry_timestamp_seconds or rollcall_target_cert_chain_expiry_timestamp_seconds
            )
          ) ^ 0
        for: 1h
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.target }}'
          incident: 'certificate-{{ printf "%f + time()" $value | query | first | value | printf "%.0f" }}'
        annotations:
          summary: >-
            the certificate of {{ $labels.service_name }}
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration | reReplaceAll " .*" "" }}{{ else }}has expired{{ end }}
          description: >-
            The certificate presented by target {{ $labels.target }} of service
            {{ $labels.service_name }} (check {{ $labels.check }})
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallCertificateExpiry.md'

      - alert: RollcallCertificateExpiry
        expr: |
          label_replace(label_replace(
            min by (job, target_namespace, target_node, check, service_name, target) (
              (
                rollcall_target_cert_chain_expiry_timestamp_seconds - time()
                  < clamp_max(last_over_time(rollcall_target_cert_chain_lifetime_seconds[1d]) / 10, 3 * 86400)
                or
                rollcall_target_cert_expiry_timestamp_seconds - time() < 3 * 86400
                unless
                rollcall_target_cert_expiry_timestamp_seconds - time()
                  >= last_over_time(rollcall_target_cert_lifetime_seconds[1d]) / 10
              )
              unless on (job, instance, check, service_name, target)
              rollcall_alert_delivered{alert="RollcallCertificateExpiry"} == 1
            ),
          "namespace", "$1", "target_namespace", "(.+)"), "node", "$1", "target_node", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallCertificateExpiry", severity="critical"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (
              rollcall_target_cert_expiry_timestamp_seconds or rollcall_target_cert_chain_expiry_timestamp_seconds
            )
          ) ^ 0
          unless on (job, service_name) service:rollcall_never_pages:group
        for: 10m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.target }}'
          incident: 'certificate-{{ printf "%f + time()" $value | query | first | value | printf "%.0f" }}'
        annotations:
          summary: >-
            the certificate of {{ $labels.service_name }}
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration | reReplaceAll " .*" "" }}{{ else }}has expired{{ end }}
          description: >-
            The certificate presented by target {{ $labels.target }} of service
            {{ $labels.service_name }} (check {{ $labels.check }})
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallCertificateExpiry.md'

      # The age of the last probe is taken at the scrape, not at the evaluation, which may be a
      # scrape interval later. The limit is five intervals plus the timeout, or twenty if all
      # targets fail: they back off by up to sixteen. A timestamp that advances shows that probes
      # run, whatever the daemon's clock says. TTL checks and aliases send no probes.
      - alert: RollcallProbesStalled
        expr: |
          label_replace(
            min by (job, target_namespace, check, service_name) (
              timestamp(rollcall_target_last_probe_timestamp_seconds{protocol!~"ttl|alias"})
              - rollcall_target_last_probe_timestamp_seconds{service_name!="rollcall-peers"}
            )
              > on (job, target_namespace, check, service_name) group_left ()
            (
              (
                20 * max by (job, target_namespace, check, service_name) (rollcall_check_interval_seconds)
                  and min by (job, target_namespace, check, service_name) (
                    rollcall_target_consecutive_failures or 0 * rollcall_probe_failures_total
                  ) > 0
                or
                5 * max by (job, target_namespace, check, service_name) (rollcall_check_interval_seconds)
              )
              +
              max by (job, target_namespace, check, service_name) (
                rollcall_check_timeout_seconds or 0 * rollcall_check_interval_seconds
              )
            )
            unless on (job, target_namespace, check, service_name)
            changes(rollcall_target_last_probe_timestamp_seconds[3m]) > 0,
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallProbesStalled"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (rollcall_check_interval_seconds)
          ) ^ 0
          unless on (job, service_name) service:rollcall_never_pages:group
        for: 2m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
        annotations:
          summary: 'the probes of {{ $labels.service_name }} have stopped'
          description: >-
            No target of check {{ $labels.check }} of service {{ $labels.service_name }} has been
            probed for {{ $value | humanizeDuration }}, more than five intervals. Its status is out
            of date.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallProbesStalled.md'

  # The daemon's own health: without it, nothing above means anything.
  - name: rollcall-daemon.alerts
    rules:
      # absent() of a comparison yields no labels, hence `job` below. A hub probes nothing, so it does not count.
      - alert: RollcallDown
        expr: absent(up{job="rollcall"} == 1 unless on (job, instance) rollcall_hub_ready)
        for: 5m
        labels:
          severity: critical
          job: rollcall
        annotations:
          summary: No rollcall daemon can be scraped.
          description: >-
            {{ if query "rollcall_hub_ready{job='rollcall'} == 1" }}Prometheus has not been able to scrape any
            rollcall agent for 5 minutes. Only the hub's alerts about workloads and nodes can be trusted.{{ else -}}
            Prometheus has not been able to scrape any rollcall daemon for 5 minutes. The health of
            all services is unknown, and no other rollcall alert can be trusted.{{ end }}
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallDown.md'

      # The direct alerts that fired when the last daemon was last scraped. If that has died, they expire, which
      # Alertmanager would tell as a recovery. alertmanager.yml mutes them while this fires. It ends once
      # Alertmanager has dropped them, since the daemon may be alive. That repeats an end for 15 minutes, so one that was muted is told then.
      - alert: RollcallAlertUnconfirmed
        expr: |
          group by (job, service_name, check, protocol, target) (
            last_over_time(rollcall_alert_delivered{protocol!="kubernetes", alert=~"Rollcall(CheckDown|TargetDown|ServiceWarning|CertificateExpiry)"}[150s]) == 1
            or
            ALERTS{alertname="RollcallAlertUnconfirmed"}
            and on (job, service_name, check, protocol, target) last_over_time(rollcall_alert_delivered[15m])
          )
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallAlertUnconfirmed"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (last_over_time(rollcall_alert_delivered[150s]))
          ) ^ 0
          and on () absent(up{job="rollcall"} == 1 unless on (job, instance) rollcall_hub_ready)
        for: 5m
        labels:
          severity: info
        annotations:
          summary: Nobody knows whether an alert still holds.
          description: >-
            rollcall had an alert about service {{ $labels.service_name }} when Prometheus last scraped it. If that
            alert ends now, it may only have expired.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallAlertUnconfirmed.md'

      - alert: RollcallInstanceUnreachable
        expr: |
          max without (namespace, pod, container) (up{job="rollcall"}) == 0
          unless on (job, node) node:rollcall_left_to_hub:group
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A rollcall daemon cannot be scraped.
          description: >-
            Prometheus has failed to scrape the rollcall daemon {{ $labels.instance }} for
            5 minutes.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallInstanceUnreachable.md'

      # A run more than a second late is skipped (RollcallProbesSkipped) and not observed, so the
      # limit lies below that, on the boundary of a bucket.
      - alert: RollcallSchedulerLagging
        expr: |
          histogram_quantile(0.99,
            sum by (job, instance, node, le) (rate(rollcall_scheduler_lag_seconds_bucket[5m]))
          ) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Probes start late.
          description: >-
            The rollcall daemon {{ $labels.instance }} starts 1% of its probes
            {{ $value | humanizeDuration }} or more after they are due.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallSchedulerLagging.md'

      # Runs skipped while the daemon stops (reason="shutdown") are meant to be skipped.
      - alert: RollcallProbesSkipped
        expr: |
          sum by (job, instance, node, reason) (
            rate(rollcall_scheduler_skipped_runs_total{reason!="shutdown"}[5m])
          ) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Probes are being skipped.
          description: >-
            The rollcall daemon {{ $labels.instance }} skips {{ $value | printf "%.3f" }} runs per second
            (reason {{ $labels.reason }}:
            {{ if eq $labels.reason "overrun" }}the previous run is still in progress
            {{- else if eq $labels.reason "saturated" }}the limit on all probes in flight is reached
            {{- else if eq $labels.reason "destination" }}the limit on probes in flight to one host is reached
            {{- else if eq $labels.reason "late" }}the daemon was too late to start them
            {{- else }}see the runbook{{ end }}).
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallProbesSkipped.md'

      # Checks that fail are turned away from three quarters on, so hanging targets lead no further.
      - alert: RollcallProbeCapacitySaturated
        expr: |
          sum by (job, instance, node) (rollcall_probes_in_flight)
          /
          sum by (job, instance, node) (rollcall_probes_in_flight_limit)
            > 0.7
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The limit on probes in flight is nearly reached.
          description: >-
            The rollcall daemon {{ $labels.instance }} has reached {{ $value | humanizePercentage }}
            of its limit on probes in flight; from 75% on, runs of failing checks are skipped.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallProbeCapacitySaturated.md'

      # max_over_time, so that neither a failed scrape nor a moment of trust restarts the `for`.
      # With one scrape a minute that range can be empty, hence the `or`.
      - alert: RollcallAbstaining
        expr: |
          max without (namespace, pod, container) (
            max_over_time(rollcall_abstaining[1m1s]) or rollcall_abstaining
          ) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: A rollcall daemon does not trust itself and ignores failures.
          description: >-
            The rollcall daemon {{ $labels.instance }} is unhealthy or cut off from the network. It
            has been ignoring failed probes for more than 2 minutes and cannot detect outages.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallAbstaining.md'

      # The daemon has done the waiting, and says by the value whether outages go unnoticed. The range
      # bridges a failed scrape.
      - alert: RollcallResolverFailing
        expr: |
          max without (namespace, pod, container) (
            max_over_time(rollcall_blind_spot{blind_spot="resolver"}[2m])
          ) == 1
        labels:
          severity: warning
        annotations:
          summary: A rollcall daemon cannot resolve names.
          description: >-
            The name servers of the rollcall daemon {{ $labels.instance }} have been failing for a minute. Its
            checks use the last known addresses for ten minutes, and then have no result.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallResolverFailing.md'

      - alert: RollcallResolverFailing
        expr: |
          max without (namespace, pod, container) (
            max_over_time(rollcall_blind_spot{blind_spot="resolver"}[2m])
          ) == 2
        labels:
          severity: critical
        annotations:
          summary: A rollcall daemon cannot resolve names, and cannot notice outages.
          description: >-
            The name servers of the rollcall daemon {{ $labels.instance }} fail, and its checks have had no
            addresses for five minutes.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallResolverFailing.md'

      # Inconclusive probes are in no ratio of successes or failures, so nothing else tells of them.
      - alert: RollcallProbesInconclusive
        expr: |
          label_replace(
            sum by (job, target_namespace, check, service_name, protocol) (
              rate(rollcall_probe_inconclusive_total{service_name!="rollcall-peers"}[5m])
            )
            /
            sum by (job, target_namespace, check, service_name, protocol) (
              rate(rollcall_probe_duration_seconds_count[5m])
            )
              > 0.1,
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallProbesInconclusive"}
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (last_over_time(rollcall_probe_inconclusive_total[5m]))
          ) ^ 0
        for: 10m
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
        annotations:
          summary: 'many probes of {{ $labels.service_name }} are inconclusive'
          description: >-
            {{ $value | humanizePercentage }} of the {{ $labels.protocol }} probes of check
            {{ $labels.check }} of service {{ $labels.service_name }} are inconclusive because of
            problems on the side of the daemon. The targets are monitored less than they should be.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallProbesInconclusive.md'

      # max_over_time, so that one failed scrape does not restart the `for`.
      - alert: RollcallConfigReloadFailed
        expr: |
          max without (namespace, pod, container) (
            max_over_time(rollcall_config_last_reload_successful[5m])
          ) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The last configuration reload failed.
          description: >-
            The rollcall daemon {{ $labels.instance }} rejected its new configuration and keeps
            using the old one, or could not write the changes to disk.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallConfigReloadFailed.md'

      # The configuration file is read at the start and when told to, not again and again;
      # RollcallConfigReloadFailed is about it. A watch of Kubernetes may be quiet for long;
      # RollcallKubernetesApiUnreachable is about those.
      - alert: RollcallDiscoveryFailing
        expr: |
          time() - max without (namespace, pod, container) (
            rollcall_discovery_last_success_timestamp_seconds{source!~"config|kubernetes-.+"}
          ) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A discovery source has stopped refreshing.
          description: >-
            The rollcall daemon {{ $labels.instance }} last refreshed discovery source
            {{ $labels.source }} {{ $value | humanizeDuration }} ago; its targets may be out of date.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallDiscoveryFailing.md'

      - alert: RollcallNotificationErrors
        expr: |
          sum without (namespace, pod, container) (
            rate(rollcall_notifications_errors_total[5m])
            /
            (rate(rollcall_notifications_errors_total[5m]) + rate(rollcall_notifications_sent_total[5m]))
          ) > 0.01
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Notifications to an Alertmanager or webhook are failing.
          description: >-
            {{ $value | humanizePercentage }} of the notifications of the rollcall daemon
            {{ $labels.instance }} to {{ $labels.alertmanager }} fail.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallNotificationErrors.md'

      # A receiver that fails nothing, because nothing is sent to it, counts as working.
      - alert: RollcallNotificationErrorsEverywhere
        expr: |
          min without (namespace, pod, container, alertmanager) (
            rate(rollcall_notifications_errors_total[5m]) > bool rate(rollcall_notifications_sent_total[5m])
          ) == 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: A daemon reaches none of its Alertmanagers and webhooks.
          description: >-
            Most notifications of the rollcall daemon {{ $labels.instance }} fail, to every receiver.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallNotificationErrorsEverywhere.md'

      # A daemon with an empty registry has no checks either, and so no rollcall_targets at all:
      # the `or` finds it. In Kubernetes, a node without pods to probe is normal.
      - alert: RollcallNoTargets
        expr: |
          (
            sum by (job, instance, node) (rollcall_targets) == 0
            or
            count by (job, instance, node) (rollcall_build_info) unless on (job, instance) rollcall_targets
          )
          unless on (job, instance)
          (rollcall_discovery_up{source=~"kubernetes-.+"} or rollcall_hub_ready)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A rollcall daemon has no targets.
          description: >-
            The rollcall daemon {{ $labels.instance }} has no targets to probe.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallNoTargets.md'

      - alert: RollcallSeriesLimitHit
        expr: |
          sum by (job, instance, node, metric) (increase(rollcall_series_dropped_total[15m])) > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: Metrics are dropped because of the series limit.
          description: >-
            The rollcall daemon {{ $labels.instance }} omits series of {{ $labels.metric }} from its
            metrics because its series limit is reached.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallSeriesLimitHit.md'

  # The daemon's stores, its cluster and its API, and the heartbeat.
  - name: rollcall-operation.alerts
    rules:
      # A commit that fails is taken back whole: who registered, locked or put was answered with
      # 500, and statuses wait to be published.
      # Only for a daemon that goes on running: a kubelet may remove a deleted pod's volume before it
      # stops the container.
      - alert: RollcallRegistryWriteFailing
        expr: |
          sum by (job, instance, node) (
            increase(rollcall_registry_commit_failures_total[5m]) and rollcall_registry_commit_failures_total
          ) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The registry cannot be written to disk.
          description: >-
            The rollcall daemon {{ $labels.instance }} could not write registry changes to disk in
            the last 5 minutes. It rejects registrations, locks and keys, and does not publish
            status changes.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallRegistryWriteFailing.md'

      # One alert for the cluster.
      - alert: RollcallEtcdFull
        expr: max by (job) (rollcall_cluster_etcd_full) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The cluster's etcd is out of space.
          description: >-
            etcd refuses the writes of the daemons of the job {{ $labels.job }} for lack of space.
            They go on probing, but the catalog is frozen and clients cannot take locks.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallEtcdFull.md'

      # Errors count as well: etcd may renew leases and refuse writes. irate ends the alert with
      # the errors. A full etcd is left to RollcallEtcdFull.
      - alert: RollcallClusterDisconnected
        expr: |
          max by (job, instance, node) (
            rollcall_cluster_joined == 0
            or rollcall_cluster_catalog_stale == 1
            or
            60 * rate(rollcall_cluster_sync_errors_total[150s]) > 10
            and irate(rollcall_cluster_sync_errors_total[150s]) > 0
          )
          unless on (job, instance) rollcall_cluster_etcd_full == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: A daemon is cut off from its cluster.
          description: >-
            The rollcall daemon {{ $labels.instance }} cannot read or write the catalog in etcd. It
            goes on probing, but its clients get old answers and cannot take locks.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallClusterDisconnected.md'

      # One alert for the cluster, from the daemons that are in contact with etcd.
      - alert: RollcallClusterMemberFailed
        expr: |
          max by (job) (
            rollcall_cluster_members{state="failed"} and ignoring (state) rollcall_cluster_joined == 1
          ) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A daemon of the cluster has failed.
          description: >-
            {{ $value }} daemon(s) of the cluster have stopped or cannot reach etcd. Their instances are
            critical for all clients.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallClusterMemberFailed.md'

      # The gauge is set every 30 s.
      - alert: RollcallDeregistrationHeld
        expr: |
          max without (namespace, pod, container) (rollcall_deregistrations_held) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Deregistrations of critical instances are held back.
          description: >-
            The rollcall daemon {{ $labels.instance }} keeps {{ $value }} instances that have been
            critical long enough to be deregistered, because their service has no healthy instance
            or the results are in doubt. If they are gone for good, deregister them.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallDeregistrationHeld.md'

      # About the path, not the targets: those follow the quorum. The owners of the checks export it.
      - alert: RollcallPathDisagreement
        expr: sum by (job, daemon, daemon_zone) (rollcall_quorum_dissenting) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A daemon sees targets differently from the others.
          description: >-
            The rollcall daemon {{ $labels.daemon }} is outvoted on {{ $value }} shared checks. Its
            network path to these targets differs from that of the other daemons.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallPathDisagreement.md'

      - alert: RollcallSharedChecksUnprobed
        expr: |
          sum by (job) (rollcall_shared_unprobed) > 0
          or
          max by (job) (rollcall_shared_configurations) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Some shared checks are not probed.
          description: >-
            The daemons of the job {{ $labels.job }} differ in their configured shared services, or
            one of them cannot use the definition of a check that it owns.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallSharedChecksUnprobed.md'

      # A hold may be shorter than the time between two scrapes: the counter does not miss it. But a
      # short one belongs to any outage of several instances, whose own alerts say all there is to say.
      # So does whatever a hub holds back or calls flapping.
      - alert: RollcallGuardHolding
        expr: |
          (
            sum by (job, instance, node) (rollcall_guard_active) > 0
            or
            sum by (job, instance, node) (increase(rollcall_guard_holds_total[5m])) > 0
          )
          unless on (job, instance)
          (
            max_over_time(rollcall_incidents_open[6m]) > 0
            unless on (job, instance)
            (rollcall_guard_active > 0 and rollcall_guard_active offset 2m > 0)
          )
          unless on (job, instance) last_over_time(rollcall_hub_ready[5m])
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: The mass-failure guard is holding back failures.
          description: >-
            On the rollcall daemon {{ $labels.instance }}, more checks turned critical at once than
            may be published, or the daemon doubts itself. Metrics and alerts show the observed
            status. Consumers see the previous one until the failures are confirmed, or for 10
            minutes unless configured otherwise.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallGuardHolding.md'

      - alert: RollcallCheckFlapping
        expr: |
          sum by (job, instance, node) (rollcall_checks_flapping) > 0
          unless on (job, instance) rollcall_hub_ready
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Checks are flapping.
          description: >-
            On the rollcall daemon {{ $labels.instance }}, {{ $value }} checks have been flapping
            for 10 minutes. They are published as critical until they are stable.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallCheckFlapping.md'

      # After a restart checks are stale until they are asked for the first time, which takes as
      # long as their interval.
      - alert: RollcallChecksStale
        expr: |
          sum by (job, instance, node) (rollcall_checks_stale)
          /
          sum by (job, instance, node) (rollcall_targets)
            > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Many checks have stale results.
          description: >-
            {{ $value | humanizePercentage }} of the checks of the rollcall daemon
            {{ $labels.instance }} have had no result for more than three intervals plus the
            timeout. Their last status is still published.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallChecksStale.md'

      - alert: RollcallRegistrationConflicts
        expr: |
          sum by (job, instance, node) (increase(rollcall_registration_conflicts_total[15m])) > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: Two owners use the same instance id.
          description: >-
            On the rollcall daemon {{ $labels.instance }}, an owner registered, or tried to
            register, an instance under the id of another owner's in the last 15 minutes. Consul's
            endpoints accept the last one, rollcall's own reject it.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallRegistrationConflicts.md'

      - alert: RollcallOwnCertificateExpiry
        expr: |
          min by (job, instance, node, file) (
            rollcall_tls_cert_expiry_timestamp_seconds - time() < 14 * 86400
            unless
            rollcall_tls_cert_expiry_timestamp_seconds - time() >= rollcall_tls_cert_lifetime_seconds / 4
          )
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A certificate of the daemon expires soon.
          description: >-
            A certificate in tls.{{ $labels.file }} of the rollcall daemon {{ $labels.instance }}
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallOwnCertificateExpiry.md'

      - alert: RollcallOwnCertificateExpiry
        expr: |
          min by (job, instance, node, file) (
            rollcall_tls_cert_expiry_timestamp_seconds - time() < 3 * 86400
            unless
            rollcall_tls_cert_expiry_timestamp_seconds - time() >= rollcall_tls_cert_lifetime_seconds / 10
          )
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: A certificate of the daemon expires soon.
          description: >-
            A certificate in tls.{{ $labels.file }} of the rollcall daemon {{ $labels.instance }}
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallOwnCertificateExpiry.md'

      - alert: RollcallBlockingQueriesNearLimit
        expr: |
          sum by (job, instance, node) (rollcall_blocking_queries)
          /
          sum by (job, instance, node) (rollcall_blocking_queries_limit)
            > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The limit on blocking queries is nearly reached.
          description: >-
            The rollcall daemon {{ $labels.instance }} has reached {{ $value | humanizePercentage }}
            of its limit on blocking queries. Beyond the limit, they are rejected with 429.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallBlockingQueriesNearLimit.md'

      # Fires always. Route it to a dead man's switch that raises the alarm when it stops.
      #
      # Where routes group by `namespace`, a page without one would join this alert's notification, and ring nobody.
      # So it has a value that no namespace can have.
      - alert: RollcallWatchdog
        expr: vector(1)
        for: 0m
        labels:
          severity: none
          namespace: _watchdog
        annotations:
          summary: The alerting path works.
          description: >-
            This alert always fires. It is meant for a dead man's switch outside this Prometheus and
            Alertmanager, which must raise the alarm when it stops arriving.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallWatchdog.md'
