# Alerts for rollcall as a Kubernetes DaemonSet. They go with rollcall.rules.yml and
# rollcall.alerts.yml, whose conventions they follow, and are silent outside Kubernetes.
#
# The scrape must give every agent and hub the label `node`, the name of its node. Where agents report to the
# hub, its workloads include Services, Ingresses and routes, with one pod each.
#
# Prometheus repeats the end of an alert for 15 minutes, unless the alert becomes pending again. All nodes
# share a group in Alertmanager, where such a repeat would delay the page for the next node, or send it twice.
# So the last term of RollcallNodeLost and RollcallNodeUnreachable makes an alert that has just ended pending.
# That term is never true in two evaluations in a row, and thus cannot fire as long as the rule has a `for`.

groups:
  # Agents that get their peers from the hub keep the old address of one that is replaced, for as long
  # as no hub tells them. These rules set such probes aside.
  - name: rollcall-peers.rules
    rules:
      # The address at which Prometheus has last scraped each node's agent.
      - record: target_address:rollcall_hub_agent_scraped:group
        expr: |
          group by (job, target, address) (
            label_replace(label_replace(
              topk by (job, node) (1,
                timestamp(rollcall_discovery_up{source="kubernetes-work", instance=~"([0-9.]+|\\[.+\\]):[0-9]+"})
              ),
            "address", "$1", "instance", "(.+)"), "target", "$1.peer", "node", "(.+)")
          )

      # The jobs that leave `instance` as the pod's address. In any other, every address would look old.
      - record: job:rollcall_hub_scraped_as_probed:group
        expr: |
          group by (job) (
            rollcall_target_info{service_name="rollcall-peers"}
            and on (job, target, address) target_address:rollcall_hub_agent_scraped:group
          )

      - record: instance_target:rollcall_hub_peer_outdated:group
        expr: |
          group by (job, instance, target) (
            rollcall_target_info{service_name="rollcall-peers"}
            and on (job, target) target_address:rollcall_hub_agent_scraped:group
            and on (job) last_over_time(job:rollcall_hub_scraped_as_probed:group[1w])
            unless on (job, target, address) target_address:rollcall_hub_agent_scraped:group
          )

      # The other probes between agents.
      - record: path:rollcall_peer_healthy:max
        expr: |
          max by (job, instance, source_node, target) (
            rollcall_target_healthy{service_name="rollcall-peers"}
            unless on (job, instance, target) instance_target:rollcall_hub_peer_outdated:group
          )

      # The agents that have only old addresses. They reach no peer, but need not be cut off.
      - record: instance:rollcall_hub_peers_outdated:group
        expr: |
          group by (job, instance) (instance_target:rollcall_hub_peer_outdated:group)
          unless on (job, instance) path:rollcall_peer_healthy:max

  # The recording rules are in this group, so that they are never an evaluation behind the hub's alerts.
  - name: rollcall-kubernetes.alerts
    rules:
      # The hubs that are believed. One without the API server has frozen verdicts, so it counts only
      # if no other has that.
      - record: instance:rollcall_hub_believed:group
        expr: |
          group by (job, instance) (
            rollcall_hub_ready == 1
            unless on (job, instance) rollcall_discovery_up{source=~"kubernetes-.+"} == 0
            or on (job)
            rollcall_hub_ready == 1
          )

      # A hub is ready, or was within five minutes. Older verdicts only keep alerts going.
      - record: job:rollcall_hub_recent:group
        expr: group by (job) (max_over_time(rollcall_hub_ready[5m1s]) == 1)

      # No hub is ready, and the last verdicts stand. They do so for 24 hours, like the direct alerts, but
      # only for five minutes if the hub was turned off: agents are scraped, and none expects it.
      - record: job:rollcall_hub_away:group
        expr: |
          group by (job) (
            job:rollcall_hub_recent:group
            or
            max_over_time(rollcall_hub_ready[24h]) == 1
            unless on (job)
            (
              up{job="rollcall"} == 1
              unless on (job, instance) rollcall_hub_ready
              unless on (job) rollcall_hub_expected == 1
            )
          )
          unless on (job) rollcall_hub_ready == 1

      # What a hub says, with the time as its value: its verdicts, its deliveries, what it folds into another
      # page, and that it is ready.
      - record: service:rollcall_hub_said:timestamp
        expr: |
          time() * group by (job, target_namespace, target_node, service_name, condition, alert, dependency) (
            (
              rollcall_workload_condition_timestamp_seconds or rollcall_node_condition_timestamp_seconds
              or rollcall_service_follows or rollcall_hub_ready
            )
            and on (job, instance) instance:rollcall_hub_believed:group
            or
            last_over_time(rollcall_alert_delivered{alert="RollcallCheckDown", protocol="kubernetes"}[2m])
            or
            last_over_time(rollcall_alert_delivered{alert=~"RollcallNodeLost|RollcallWorkloadDegraded"}[2m])
          )
          and on (job) instance:rollcall_hub_believed:group

      # The last of that, while the hub is away. It is read from storage, so it outlasts a stop of Prometheus.
      - record: service:rollcall_hub_last_said:group
        expr: |
          group without () (
            last_over_time(service:rollcall_hub_said:timestamp{service_name!=""}[25h])
              == on (job) group_left ()
            last_over_time(service:rollcall_hub_said:timestamp{service_name=""}[25h])
          )
          and on (job) job:rollcall_hub_away:group

      # The workloads that are degraded or down, and the nodes that are leaving, lost or long_lost.
      - record: service:rollcall_hub_verdict:group
        expr: |
          group by (job, target_namespace, target_node, service_name, condition) (
            (rollcall_workload_condition_timestamp_seconds or rollcall_node_condition_timestamp_seconds)
            and on (job, instance) instance:rollcall_hub_believed:group
            or
            service:rollcall_hub_last_said:group{condition!=""}
          )

      # The verdicts for which an alert may begin: no hub withholds or has delivered it. After a
      # fail-over or an absence, a delivery is not exported for up to 40 s and a scrape.
      - record: service:rollcall_hub_due:group
        expr: |
          service:rollcall_hub_verdict:group
          unless on (job, service_name)
          (
            (
              rollcall_service_muted
              or
              rollcall_service_delayed
              or
              rollcall_service_follows
              and on (job, dependency)
              label_replace(service:rollcall_hub_verdict:group{condition="down"}, "dependency", "$1", "service_name", "(.+)")
            )
            and on (job, instance) instance:rollcall_hub_believed:group
            or
            last_over_time(rollcall_alert_delivered{alert="RollcallCheckDown", protocol="kubernetes"}[2m1s])
            or
            last_over_time(rollcall_alert_delivered{alert="RollcallNodeLost"}[2m1s])
            or
            last_over_time(service:rollcall_hub_last_said:group{alert=~"RollcallCheckDown|RollcallNodeLost"}[2m1s])
          )
          unless
          (
            service:rollcall_hub_verdict:group{condition="degraded"}
            and on (job, service_name)
            (
              last_over_time(rollcall_alert_delivered{alert="RollcallWorkloadDegraded"}[2m1s])
              or
              last_over_time(service:rollcall_hub_last_said:group{alert!=""}[2m1s])
            )
          )
          and on (job) instance:rollcall_hub_believed:group
          or
          service:rollcall_hub_due:group
          and on (job) job:rollcall_hub_away:group
          and on (job) job:rollcall_hub_recent:group

      # The outages that stay with a hub that is away, because people have been told: each has an alert, or
      # follows one that has. All else returns to the agents after five minutes, also what the hub withheld.
      - record: service:rollcall_hub_told:group
        expr: |
          service:rollcall_hub_verdict:group{condition=~"down|lost|long_lost"}
          and on (job) job:rollcall_hub_away:group
          and on (job, service_name)
          (
            ALERTS{alertname="RollcallCheckDown", protocol="kubernetes", alertstate="firing"}
            or
            ALERTS{alertname="RollcallNodeLost", alertstate="firing"}
            or
            service:rollcall_hub_last_said:group{alert=~"RollcallCheckDown|RollcallNodeLost"}
            or
            service:rollcall_hub_last_said:group{dependency!=""}
            and on (job, dependency)
            label_replace(service:rollcall_hub_told:group, "dependency", "$1", "service_name", "(.+)")
          )

      # For annotations: the last kind, cause, pods, hint and beginning of a verdict, kept while it has an alert.
      - record: service:rollcall_hub_since:min
        expr: |
          bottomk by (job, service_name, condition) (1,
            min by (job, service_name, condition, workload_kind, cause, pods, hint) (
              (rollcall_workload_condition_timestamp_seconds or rollcall_node_condition_timestamp_seconds)
              and on (job, instance) instance:rollcall_hub_believed:group
            )
          )
          or on (job, service_name, condition)
          service:rollcall_hub_since:min
          and on (job, service_name) ALERTS{alertname=~"RollcallCheckDown|RollcallWorkloadDegraded|RollcallNodeLost"}

      # The title, cause and link of the hub's incident are kept in the same way.
      - record: service:rollcall_hub_incident:max
        expr: |
          topk by (job, service_name) (1,
            max by (job, service_name, title, cause, link) (
              rollcall_service_failing_timestamp_seconds and on (job, instance) instance:rollcall_hub_believed:group
            )
          )
          or on (job, service_name)
          service:rollcall_hub_incident:max
          and on (job, service_name) ALERTS{alertname=~"RollcallCheckDown|RollcallWorkloadDegraded|RollcallNodeLost"}

      # The hub's part of service:rollcall_labels:timestamp. It stands while the hub is away, since agents do not
      # know the labels of a Deployment.
      - record: service:rollcall_hub_labels:timestamp
        expr: |
          max by (job, service_name, team, owner, env, environment, tier) (
            label_replace(label_replace(label_replace(label_replace(label_replace(
              topk by (job, service_name) (1,
                timestamp(rollcall_service_labels) and on (job, instance) instance:rollcall_hub_believed:group
              ),
            "team", "$1", "exported_team", "(.+)"), "owner", "$1", "exported_owner", "(.+)"), "env", "$1", "exported_env", "(.+)"),
            "environment", "$1", "exported_environment", "(.+)"), "tier", "$1", "exported_tier", "(.+)")
          )
          or
          service:rollcall_hub_labels:timestamp and on (job) job:rollcall_hub_away:group

      # Frozen counts are left out, or a pod that was starting would excuse its workload for as long as
      # the API server is away.
      - record: service_state:rollcall_hub_pods:max
        expr: |
          max by (job, service_name, state) (
            rollcall_workload_pods
            unless on (job, instance) rollcall_discovery_up{source=~"kubernetes-.+"} == 0
          )

      # The workloads whose failure a hub sees.
      - record: service:rollcall_hub_failing:group
        expr: |
          group by (job, service_name) (
            service:rollcall_hub_verdict:group{condition=~"degraded|down"} and on (job) job:rollcall_hub_recent:group
            or
            service:rollcall_hub_told:group{condition="down"}
            or
            service_state:rollcall_hub_pods:max{state="failing"} > 0
          )

      # What is left to the hub is so for two more minutes, since agents see a recovery later.
      - record: node:rollcall_left_to_hub:group
        expr: |
          group by (job, node) (
            label_replace(
              max_over_time(service:rollcall_hub_verdict:group{target_node!=""}[2m1s])
              and on (job) job:rollcall_hub_recent:group
              or
              service:rollcall_hub_told:group{target_node!=""},
              "node", "$1", "target_node", "(.+)"
            )
          )

      # A pod that kubelet has only just called unready is starting.
      - record: service:rollcall_tickets_left_to_hub:group
        expr: |
          group by (job, service_name) (
            max_over_time(service:rollcall_hub_failing:group[2m1s])
            or
            max_over_time(service_state:rollcall_hub_pods:max{state="starting"}[2m1s]) > 0
            or
            max_over_time(rollcall_service_left_to_hub[2m1s]) and on (job) rollcall_hub_ready == 1
          )
          and on (job) job:rollcall_hub_recent:group
          or
          group by (job, service_name) (service:rollcall_hub_told:group{condition="down"})

      # The hub's page. Like the direct one, it ends 90 s after the recovery. Its `incident` is the leader's, and
      # stays once it fires.
      - alert: RollcallCheckDown
        expr: |
          label_replace(
            group by (job, target_namespace, service_name) (
              service:rollcall_hub_due:group{condition="down"}
              or
              max_over_time(service:rollcall_hub_verdict:group{condition="down"}[91s])
              and on (job, service_name)
              ALERTS{alertname="RollcallCheckDown", protocol="kubernetes", alertstate="firing"}
            )
            * on (job, service_name) group_left (incident)
            topk by (job, service_name) (1,
              ALERTS{alertname="RollcallCheckDown", protocol="kubernetes", alertstate="firing"}
              or on (job, service_name) rollcall_workload_incident * on (job, instance) group_left () rollcall_hub_leader
              or on (job, service_name) ALERTS{alertname="RollcallCheckDown", protocol="kubernetes"}
              or on (job, service_name) service:rollcall_hub_due:group
            ) ^ 0,
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallCheckDown", protocol="kubernetes"}
            or on (job, service_name) service:rollcall_hub_labels:timestamp
            or on (job, service_name) group by (job, service_name) (service:rollcall_hub_due:group)
          ) ^ 0
        for: 1m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
          check: available
          protocol: kubernetes
        annotations:
          summary: >-
            {{ with printf "service:rollcall_hub_incident:max{job=%q, service_name=%q, title!=''}"
            $labels.job $labels.service_name | query }}{{ first . | label "title" }}{{ else }}{{ $labels.service_name }} is down{{ end }}
          description: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, workload_kind=~%q}"
            $labels.job $labels.service_name "Service|Ingress|HTTPRoute|GRPCRoute|Configured|Network"
            | query }}{{ first . | label "workload_kind" }} {{ $labels.service_name }} fails for the agents that probe
            it.{{ else }}Most pods of workload {{ $labels.service_name }} are failing, or none serves.{{ end }}
            {{- with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='down', cause!=''}"
            $labels.job $labels.service_name | query }} Cause: {{ first . | label "cause" }}{{ end }}
          cause: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='down'}"
            $labels.job $labels.service_name | query }}{{ first . | label "cause" }}{{ end }}
          pods: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='down'}"
            $labels.job $labels.service_name | query }}{{ first . | label "pods" }}{{ end }}
          hint: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='down'}"
            $labels.job $labels.service_name | query }}{{ first . | label "hint" }}{{ end }}
          since: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='down'}"
            $labels.job $labels.service_name | query }}{{ first . | value | humanizeTimestamp
            | reReplaceAll " ([0-9:]+).*" "T${1}Z" }}{{ end }}
          link: >-
            {{ with printf "service:rollcall_hub_incident:max{job=%q, service_name=%q}"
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

      # When the workload goes down, the ticket goes on until the page has lasted a minute. Its last
      # evaluations then give the resolved alert its `closed_by`.
      - alert: RollcallWorkloadDegraded
        expr: |
          label_replace(
            group by (job, target_namespace, service_name) (
              service:rollcall_hub_due:group{condition="degraded"}
              unless on (job, service_name) max_over_time(service:rollcall_hub_verdict:group{condition="down"}[91s])
              or
              service:rollcall_hub_verdict:group{condition=~"degraded|down"}
              and on (job, service_name) ALERTS{alertname="RollcallWorkloadDegraded", alertstate="firing"}
              unless on (job, service_name)
              (
                ALERTS{alertname="RollcallCheckDown", protocol="kubernetes", alertstate="firing"} offset 1m
                or
                rollcall_alert_delivered{alert="RollcallCheckDown", protocol="kubernetes"} offset 1m
              )
            ),
          "namespace", "$1", "target_namespace", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallWorkloadDegraded"}
            or on (job, service_name) service:rollcall_hub_labels:timestamp
            or on (job, service_name) group by (job, service_name) (service:rollcall_hub_due:group)
          ) ^ 0
        for: 1m
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.service_name }}'
        annotations:
          summary: '{{ $labels.service_name }} is degraded'
          description: >-
            Pods of workload {{ $labels.service_name }} are failing or cannot start, or its rollout or
            job has failed.
            {{- with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='degraded', cause!=''}"
            $labels.job $labels.service_name | query }} Cause: {{ first . | label "cause" }}{{ end }}
          closed_by: >-
            {{ if printf "job=%q, service_name=%q, protocol='kubernetes'" $labels.job $labels.service_name
            | printf "ALERTS{%[1]s, alertstate='firing'} or rollcall_alert_delivered{%[1]s, alert='RollcallCheckDown'}"
            | query }}page{{ end }}
          cause: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='degraded'}"
            $labels.job $labels.service_name | query }}{{ first . | label "cause" }}{{ end }}
          pods: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='degraded'}"
            $labels.job $labels.service_name | query }}{{ first . | label "pods" }}{{ end }}
          hint: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='degraded'}"
            $labels.job $labels.service_name | query }}{{ first . | label "hint" }}{{ end }}
          since: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='degraded'}"
            $labels.job $labels.service_name | query }}{{ first . | value | humanizeTimestamp
            | reReplaceAll " ([0-9:]+).*" "T${1}Z" }}{{ end }}
          link: >-
            {{ with printf "service:rollcall_hub_incident:max{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "link" }}{{ end }}
          service_description: >-
            {{ with printf "service:rollcall_info:timestamp{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "description" }}{{ end }}
          service_runbook_url: >-
            {{ with printf "service:rollcall_info:timestamp{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "runbook_url" }}{{ end }}
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallWorkloadDegraded.md'

      # It ends 90 s after the node has returned or was deleted, since the alerts that it mutes end later. It gets its
      # `incident` as the page of a workload does.
      - alert: RollcallNodeLost
        expr: |
          group by (job, service_name, node, incident) (
            label_replace(
              service:rollcall_hub_due:group{condition="lost"}
              or
              max_over_time(service:rollcall_hub_verdict:group{condition="lost"}[91s])
              and on (job, service_name) ALERTS{alertname="RollcallNodeLost", severity="critical", alertstate="firing"},
            "node", "$1", "target_node", "(.+)")
            * on (job, service_name) group_left (incident)
            topk by (job, service_name) (1,
              ALERTS{alertname="RollcallNodeLost", severity="critical", alertstate="firing"}
              or on (job, service_name) rollcall_workload_incident * on (job, instance) group_left () rollcall_hub_leader
              or on (job, service_name) ALERTS{alertname="RollcallNodeLost", severity="critical"}
              or on (job, service_name) service:rollcall_hub_due:group
            )
            or
            max_over_time(ALERTS{alertname="RollcallNodeLost", severity="critical", alertstate="firing"}[125s])
            unless on (job, node) ALERTS{alertname="RollcallNodeLost", severity="critical"}
          )
        for: 1m
        labels:
          severity: critical
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.node }}'
        annotations:
          summary: >-
            {{ with printf "service:rollcall_hub_incident:max{job=%q, service_name=%q, title!=''}"
            $labels.job $labels.service_name | query }}{{ first . | label "title" }}{{ else }}node {{ $labels.node }} is lost{{ end }}
          description: >-
            Node {{ $labels.node }} has stopped being ready, and was not marked for removal.
            {{- with printf "service:rollcall_hub_incident:max{job=%q, service_name=%q, cause!=''}"
            $labels.job $labels.service_name | query }} Cause: {{ first . | label "cause" }}{{ end }}
          cause: >-
            {{ with printf "service:rollcall_hub_incident:max{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "cause" }}{{ end }}
          since: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='lost'}"
            $labels.job $labels.service_name | query }}{{ first . | value | humanizeTimestamp
            | reReplaceAll " ([0-9:]+).*" "T${1}Z" }}{{ end }}
          link: >-
            {{ with printf "service:rollcall_hub_incident:max{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "link" }}{{ end }}
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallNodeLost.md'

      - alert: RollcallNodeLost
        expr: |
          group by (job, service_name, node) (
            label_replace(
              service:rollcall_hub_due:group{condition="long_lost"}
              or
              max_over_time(service:rollcall_hub_verdict:group{condition="long_lost"}[91s])
              and on (job, service_name) ALERTS{alertname="RollcallNodeLost", severity="warning", alertstate="firing"},
            "node", "$1", "target_node", "(.+)")
            or
            max_over_time(ALERTS{alertname="RollcallNodeLost", severity="warning", alertstate="firing"}[125s])
            unless on (job, node) ALERTS{alertname="RollcallNodeLost", severity="warning"}
          )
        for: 1m
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.node }}'
        annotations:
          summary: 'node {{ $labels.node }} is lost'
          description: Node {{ $labels.node }} stopped being ready over an hour before the hub was installed.
          cause: >-
            {{ with printf "service:rollcall_hub_incident:max{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "cause" }}{{ end }}
          since: >-
            {{ with printf "service:rollcall_hub_since:min{job=%q, service_name=%q, condition='long_lost'}"
            $labels.job $labels.service_name | query }}{{ first . | value | humanizeTimestamp
            | reReplaceAll " ([0-9:]+).*" "T${1}Z" }}{{ end }}
          link: >-
            {{ with printf "service:rollcall_hub_incident:max{job=%q, service_name=%q}"
            $labels.job $labels.service_name | query }}{{ first . | label "link" }}{{ end }}
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallNodeLost.md'

      # Each agent is the target NODE.peer of a few others; `source_node` is who probes. A node is
      # named if all of them fail. An agent that is cut off sees all its peers down, so one of the
      # witnesses must not be unreachable itself, unless no path at all works.
      #
      # An agent that is probed only at its old address is its own witness. Its node is named if it
      # reaches no peer, although others reach one of them.
      #
      # It does not begin for a node that is lost or leaving, or whose network a hub calls down.
      # Kubernetes needs up to a minute to notice a dead node, so where a hub is ready, it waits that
      # much longer.
      #
      # keep_firing_for: the node's pods, whose alerts this one inhibits, are seen to recover later.
      - alert: RollcallNodeUnreachable
        expr: |
          max by (job, node) (
            label_replace(
              max by (job, target) (path:rollcall_peer_healthy:max) == 0
              and on (job, target)
              (
                path:rollcall_peer_healthy:max
                unless on (job, source_node)
                label_replace(
                  max by (job, target) (path:rollcall_peer_healthy:max) == 0,
                  "source_node", "$1", "target", "(.+)\\.peer"
                )
                or
                path:rollcall_peer_healthy:max
                and on (job)
                max by (job) (path:rollcall_peer_healthy:max) == 0
              )
              or
              label_replace(
                max by (job, source_node) (path:rollcall_peer_healthy:max) == 0
                and on (job, source_node)
                (path:rollcall_peer_healthy:max and on (job, target) path:rollcall_peer_healthy:max == 1),
                "target", "$1.peer", "source_node", "(.+)"
              )
              and on (job, target) instance_target:rollcall_hub_peer_outdated:group
              unless on (job, target) path:rollcall_peer_healthy:max,
              "node", "$1", "target", "(.+)\\.peer"
            )
          )
          unless on (job, node)
          (
            (
              node:rollcall_left_to_hub:group
              or
              label_replace(
                service:rollcall_hub_verdict:group{service_name=~".+\\.network", target_namespace=""},
                "node", "$1", "service_name", "(.+)\\.network"
              )
              or
              label_replace(
                max by (job, target) (max_over_time(rollcall_target_healthy{service_name="rollcall-peers"}[1m1s])) == 1,
                "node", "$1", "target", "(.+)\\.peer"
              )
              and on (job) rollcall_hub_ready == 1
            )
            unless on (job, node) ALERTS{alertname="RollcallNodeUnreachable", alertstate="firing"}
          )
          or
          group by (job, node) (max_over_time(ALERTS{alertname="RollcallNodeUnreachable", alertstate="firing"}[125s]))
          unless on (job, node) ALERTS{alertname="RollcallNodeUnreachable"}
        for: 1m
        keep_firing_for: 90s
        labels:
          severity: critical
          #common_labels instance: '{{ $labels.node }}'
        annotations:
          summary: 'no other node reaches {{ $labels.node }} over the pod network'
          description: >-
            None of the agents that probe the agent on node {{ $labels.node }} reach it. The node is
            down or cut off from the pod network, or its agent is not running.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallNodeUnreachable.md'

  # Nothing here is harmed by being an evaluation behind the hub's verdicts.
  - name: rollcall-agents.alerts
    rules:
      # 1 for a service whose outages the hub makes tickets. 0 for one that it knows and would page for: it is unwell, or
      # has pods about which only agents say so. It stands in the same way. The hub's own page needs no such condition,
      # since a hub calls none of the former down.
      - record: service:rollcall_hub_never_pages:bool
        expr: |
          max by (job, service_name) (
            (rollcall_service_never_pages or 0 * rollcall_workload_pods)
            and on (job, instance) instance:rollcall_hub_believed:group
            or
            0 * rollcall_service_never_pages
            and on (job, service_name) rollcall_targets{target_node!=""}
            and on (job) instance:rollcall_hub_believed:group
          )
          or
          service:rollcall_hub_never_pages:bool and on (job) job:rollcall_hub_away:group

      # RollcallRulesOutdated says what this is for.
      - record: file:rollcall_rules_version:info
        expr: vector(1)
        labels:
          file: rollcall-kubernetes.alerts.yml

      - alert: RollcallHubAbsent
        expr: group by (job) (rollcall_hub_expected == 1) unless on (job) rollcall_hub_ready == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: No hub is ready.
          description: >-
            The rollcall agents expect a hub, but Prometheus has seen none ready for 2 minutes. Missing
            images, failing exec probes and other failures that only the hub sees may go unnoticed.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallHubAbsent.md'

      # Such a check stays unknown and counts in no ratio. RollcallCheckUnknown leaves it out.
      #
      # Its labels are open for the first minute: those of a new workload are recorded in another group, and may come later.
      - alert: RollcallPodUnreachable
        expr: |
          label_replace(label_replace(
            max by (job, target_namespace, target_node, check, service_name, protocol, target) (
              rollcall_target_unreachable
            ) == 1,
          "namespace", "$1", "target_namespace", "(.+)"), "node", "$1", "target_node", "(.+)")
          * on (job, service_name) group_left (team, owner, env, environment, tier) topk by (job, service_name) (1,
            ALERTS{alertname="RollcallPodUnreachable"}
            and on (job, service_name) ALERTS{alertname="RollcallPodUnreachable"} offset 1m
            or on (job, service_name) service:rollcall_labels:timestamp
            or on (job, service_name) group by (job, service_name) (rollcall_target_unreachable)
          ) ^ 0
        for: 2m
        labels:
          severity: warning
          #common_labels service: '{{ $labels.service_name }}'
          #common_labels instance: '{{ $labels.target }}'
        annotations:
          summary: 'rollcall has never reached {{ $labels.target }} of {{ $labels.service_name }}'
          description: >-
            Kubelet calls pod {{ $labels.target }} ready, but no probe of its {{ $labels.protocol }}
            check {{ $labels.check }} has ever reached it. This is not an outage: the pod is not
            monitored, probably because of a NetworkPolicy.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallPodUnreachable.md'

      # One alert for all agents and hubs. One whose node is cut off or lost is left to the node's alert.
      #
      # One that is refused is left to RollcallKubernetesForbidden. But the refusal of an optional kind or
      # of Leases can last into an outage, so it counts only while some watch works.
      #
      # The upgrade that brings a hub takes permissions from the old agents before it replaces them. Those
      # report no refusals, so only their watches of pods and agents count.
      - alert: RollcallKubernetesApiUnreachable
        expr: |
          count by (job) (
            min by (job, instance, node) (
              rollcall_discovery_up{source=~"kubernetes-.+"}
              unless
              (
                rollcall_discovery_up{source!~"kubernetes-(pods|agents)"}
                and on (job) (rollcall_hub_expected or rollcall_hub_ready)
                unless on (job, instance) (rollcall_hub_expected or rollcall_hub_ready)
              )
            ) == 0
            unless on (job, instance)
            (
              rollcall_kubernetes_forbidden{resource!~"gateways|httproutes|grpcroutes|endpointslices|leases"}
              or
              rollcall_kubernetes_forbidden and on (job, instance) rollcall_discovery_up{source=~"kubernetes-.+"} == 1
            )
            unless on (job, node) node:rollcall_left_to_hub:group
            unless on (job, node)
            label_replace(
              max by (job, target) (path:rollcall_peer_healthy:max) == 0,
              "node", "$1", "target", "(.+)\\.peer"
            )
          )
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: Agents cannot watch the Kubernetes API.
          description: >-
            {{ $value }} of the rollcall agents{{ if printf "rollcall_hub_ready{job=%q}" $labels.job | query }} and
            hubs{{ end }} cannot watch the Kubernetes API. They keep probing the
            targets they know, but see no new or deleted ones and leave readiness gates as they are.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallKubernetesApiUnreachable.md'

      # One alert for all agents, hubs and resources. keep_firing_for outlasts their restarts.
      - alert: RollcallKubernetesForbidden
        expr: group by (job) (rollcall_kubernetes_forbidden == 1)
        for: 2m
        keep_firing_for: 5m
        labels:
          severity: warning
        annotations:
          summary: A Kubernetes permission is missing.
          description: >-
            The Kubernetes API refuses rollcall agents or hubs access to
            {{ range $i, $refused := printf "group by (resource) (last_over_time(rollcall_kubernetes_forbidden{job=%q}[5m]))"
            $labels.job | query | sortByLabel "resource" }}{{ if $i }}, {{ end }}{{ $refused | label "resource" }}{{ end }}.
            Failures may go unnoticed.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallKubernetesForbidden.md'

      # A pod is reported by the agent of its node, a Service or Ingress by any agent.
      - alert: RollcallInvalidAnnotations
        expr: |
          label_replace(
            max by (job, node, target_namespace, target_kind, target_name) (
              rollcall_kubernetes_invalid_annotations{target_kind="Pod"}
            ) > 0
            or
            max by (job, target_namespace, target_kind, target_name) (
              rollcall_kubernetes_invalid_annotations{target_kind!="Pod"}
            ) > 0,
          "namespace", "$1", "target_namespace", "(.+)")
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: An object has invalid rollcall annotations.
          description: >-
            {{ $value }} of the rollcall.dev annotations of {{ $labels.target_kind }}
            {{ $labels.target_namespace }}/{{ $labels.target_name }} cannot be used, so it is not
            probed as intended. Its Events say why.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallInvalidAnnotations.md'

      # `for` is longer than the range, so that failures which a retry mends raise nothing.
      - alert: RollcallReadinessGateUpdatesFailing
        expr: |
          sum by (job, instance, node) (
            rate(rollcall_readiness_gate_updates_total{result="failure"}[5m])
          ) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: An agent cannot update readiness gates.
          description: >-
            The rollcall agent on node {{ $labels.node }} keeps failing to set the condition
            rollcall.dev/ready. New pods with that gate do not become ready, and failing ones stay
            in their Services.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallReadinessGateUpdatesFailing.md'

      # A warning: RollcallCheckDown pages for the workload itself.
      - alert: RollcallLastReadyPodKept
        expr: |
          sum by (job, instance, node) (rollcall_readiness_gate_pods{state="last_ready"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A failing pod is kept ready because it is its workload's last.
          description: >-
            On node {{ $labels.node }}, the readiness gate keeps {{ $value }} of the failing pods in
            their Services, because their workloads have no other ready pod.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallLastReadyPodKept.md'
