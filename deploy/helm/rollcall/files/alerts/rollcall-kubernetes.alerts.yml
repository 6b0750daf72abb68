# Alerts for rollcall as a Kubernetes DaemonSet. They go with rollcall.rules.yml and
# rollcall.alerts.yml, whose conventions they follow, and are silent outside Kubernetes.
#
# The scrape must give every agent and hub the label `node`, the name of its node.
#
# Prometheus repeats the end of an alert for 15 minutes, unless the alert becomes pending again. All nodes
# share a group in Alertmanager, where such a repeat would delay the page for the next node, or send it twice.
# So the last term of RollcallNodeLost and RollcallNodeUnreachable makes an alert that has just ended pending.
# That term is never true in two evaluations in a row, and thus cannot fire as long as the rule has a `for`.

groups:
  - name: rollcall-kubernetes.alerts
    rules:
      # It ends 90 s after the node has returned or was deleted, since the alerts that it mutes end later.
      - alert: RollcallNodeLost
        expr: |
          group by (job, service_name, node) (
            label_replace(
              service:rollcall_hub_due:group{condition="lost"}
              or
              max_over_time(service:rollcall_hub_verdict:group{condition="lost"}[90s])
              and on (job, service_name) ALERTS{alertname="RollcallNodeLost", severity="critical", alertstate="firing"},
            "node", "$1", "target_node", "(.+)")
            or
            max_over_time(ALERTS{alertname="RollcallNodeLost", severity="critical", alertstate="firing"}[125s])
            unless on (job, node) ALERTS{alertname="RollcallNodeLost", severity="critical"}
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A node is lost.
          description: Node {{ $labels.node }} has stopped being ready, and was not marked for removal.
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
              max_over_time(service:rollcall_hub_verdict:group{condition="long_lost"}[90s])
              and on (job, service_name) ALERTS{alertname="RollcallNodeLost", severity="warning", alertstate="firing"},
            "node", "$1", "target_node", "(.+)")
            or
            max_over_time(ALERTS{alertname="RollcallNodeLost", severity="warning", alertstate="firing"}[125s])
            unless on (job, node) ALERTS{alertname="RollcallNodeLost", severity="warning"}
          )
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A node is lost.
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

      # Each agent is the target NODE.peer of a few others; `source_node` is who probes. A node is
      # named if all of them fail. An agent that is cut off sees all its peers down, so one of the
      # witnesses must not be unreachable itself, unless no path at all works.
      #
      # An agent that is probed only at its old address is its own witness. Its node is named if it
      # reaches no peer, although others reach one of them.
      #
      # It does not begin for a node that is lost or leaving. Kubernetes needs up to a minute to notice
      # a dead node, so where a hub is ready, it waits that much longer.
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
                max by (job, target) (max_over_time(rollcall_target_healthy{service_name="rollcall-peers"}[1m])) == 1,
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
        annotations:
          summary: No other node reaches a node over the pod network.
          description: >-
            None of the agents that probe the agent on node {{ $labels.node }} reach it. The node is
            down or cut off from the pod network, or its agent is not running.
          runbook_url: '{{ or $externalLabels.runbook_base "docs/runbooks" }}/RollcallNodeUnreachable.md'

      # Such a check stays unknown and counts in no ratio. RollcallCheckUnknown leaves it out.
      - alert: RollcallPodUnreachable
        expr: |
          label_replace(label_replace(
            max by (job, target_namespace, target_node, check, service_name, protocol, target) (
              rollcall_target_unreachable
            ) == 1,
          "namespace", "$1", "target_namespace", "(.+)"), "node", "$1", "target_node", "(.+)")
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A pod is ready, but rollcall has never reached it.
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
