{{/* "true" if the release has a hub. */}}
{{- define "rollcall.hub.enabled" -}}
{{- $enabled := (.Values.hub).enabled -}}
{{- if not (kindIs "bool" $enabled) -}}
  {{- $enabled = include "rollcall.creates" .Values.rbac -}}
{{- end -}}
{{- if and $enabled (not .Values.cluster.enabled) -}}true{{- end -}}
{{- end }}

{{/* "true" if the agents report to the hub, and get their work from it. */}}
{{- define "rollcall.hub.reports" -}}
{{- if include "rollcall.hub.enabled" . -}}
  {{- $version := .Capabilities.KubeVersion.Version -}}
  {{- /* Without the rest, since v1.31.2-eks-abc would count as a prerelease. */ -}}
  {{- $isPossible := regexFind `[0-9]+\.[0-9]+` $version | semverCompare ">=1.30" -}}
  {{- $reports := (.Values.hub).reports -}}
  {{- if not (kindIs "bool" $reports) -}}
    {{- $reports = and $isPossible (include "rollcall.creates" .Values.rbac) -}}
  {{- else if and $reports (not $isPossible) -}}
    {{- fail (printf "hub.reports needs Kubernetes 1.30 or later to limit each agent to its own Lease, but this is %s; remove it, or give helm template the cluster's --kube-version" $version) -}}
  {{- end -}}
  {{- if $reports -}}true{{- end -}}
{{- end -}}
{{- end }}

{{/* What precedes a node's name in that of its Lease. It differs between the releases of a namespace. */}}
{{- define "rollcall.hub.leasePrefix" -}}
{{- $name := include "rollcall.fullname" . -}}
{{- if ne $name "rollcall" -}}{{ $name }}-{{- end -}}node-
{{- end }}

{{/* .Values.hub, with the defaults of values.yaml for the keys that `--reuse-values` leaves out. */}}
{{- define "rollcall.hub.values" -}}
{{- $hub := dict
  "replicas" 2
  "grace" "5m"
  "removal_taints" list
  "quotes" true
  "resources" (dict "requests" (dict "cpu" "50m" "memory" "128Mi") "limits" (dict "memory" "1Gi"))
  "nodeSelector" (dict "kubernetes.io/os" "linux")
-}}
{{- range $key, $value := .Values.hub -}}
  {{- $_ := set $hub $key $value -}}
{{- end -}}
{{- toYaml $hub -}}
{{- end }}

{{- define "rollcall.hub.name" -}}
{{- include "rollcall.name" . | trunc 59 | trimAll "-" -}}-hub
{{- end }}

{{- define "rollcall.hub.fullname" -}}
{{- include "rollcall.fullname" . | trunc 59 | trimAll "-." -}}-hub
{{- end }}

{{- define "rollcall.hub.serviceAccountName" -}}
{{- (.Values.hub).serviceAccountName | default (include "rollcall.hub.fullname" .) -}}
{{- end }}

{{/* Another name than the agents', so that none of their selectors matches a hub. */}}
{{- define "rollcall.hub.selectorLabels" -}}
app.kubernetes.io/name: {{ include "rollcall.hub.name" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "rollcall.hub.labels" -}}
{{- include "rollcall.labels" . | replace (include "rollcall.selectorLabels" .) (include "rollcall.hub.selectorLabels" .) -}}
{{- end }}

{{/* The port of the hub's pods for the web page, if that is behind a Service. */}}
{{- define "rollcall.hub.webPort" -}}
{{- if and (include "rollcall.hub.enabled" .) ((.Values.hub).service).enabled -}}8580{{- end -}}
{{- end }}

{{/* That Service: its name, type, port, annotations and scheme, with the defaults that `--reuse-values` leaves out. */}}
{{- define "rollcall.hub.service" -}}
{{- $scheme := include "rollcall.https" (list . "http") | default (include "rollcall.https" (list . "metrics")) | default "http" -}}
{{- $own := dict "name" (print (include "rollcall.servicePrefix" .) "-hub") "scheme" $scheme -}}
{{- merge $own .Values.hub.service (dict "type" "ClusterIP" "port" 80) | toYaml -}}
{{- end }}

{{/* The names by which browsers reach that Service. */}}
{{- define "rollcall.hub.hosts" -}}
{{- $name := (include "rollcall.hub.service" . | fromYaml).name -}}
{{- $inNamespace := printf "%s.%s" $name (include "rollcall.namespace" .) -}}
{{- $hosts := list $name $inNamespace (print $inNamespace ".svc") (print $inNamespace ".svc.cluster.local") -}}
{{- $external := (((.Values.config).alerting).external_url | default "" | urlParse).hostname -}}
{{- /* An IPv6 address needs no entry, and would be refused as one. */ -}}
{{- if regexMatch `^[\w-]+(\.[\w-]+)*\.?$` $external -}}
  {{- $hosts = append $hosts $external -}}
{{- end -}}
{{- toJson $hosts -}}
{{- end }}

{{/* The hub's configuration file: the keys of .Values.config that are not about how to probe. */}}
{{- define "rollcall.hub.config" -}}
{{- $given := deepCopy (.Values.config | default dict) -}}
{{- $hub := include "rollcall.hub.values" . | fromYaml -}}
{{- $config := pick $given
  "tls" "auth" "insecure" "allowed_hosts" "limits" "log" "datacenter" "status_page" "grace_period"
  "event_history" "maintenance_windows" "watch_files" "alertmanagers" "outbound" "traces"
-}}
{{- $metrics := pick (include "rollcall.config" . | fromYaml).listen "metrics" -}}
{{- $_ := set $config "listen" (merge $metrics ($given.listen | default dict)) -}}
{{- with include "rollcall.hub.webPort" . -}}
  {{- $_ := set $config "web_listen" (print "[::]:" .) -}}
  {{- $hosts := include "rollcall.hub.hosts" $ | fromJsonArray -}}
  {{- $_ := set $config "allowed_hosts" (concat ($given.allowed_hosts | default list) $hosts | uniq) -}}
{{- end -}}
{{- if kindIs "map" $given.alerting -}}
  {{- $_ := set $config "alerting" (omit $given.alerting "check_down") -}}
{{- end -}}
{{- /* Transitions are those of probes, so their webhooks stay with the agents. */ -}}
{{- range $given.webhooks -}}
  {{- if and (kindIs "map" .) (ne (.format | default "transitions" | toString) "transitions") -}}
    {{- $_ := set $config "webhooks" (append ($config.webhooks | default list) .) -}}
  {{- end -}}
{{- end -}}
{{- $kubernetes := pick ($given.kubernetes | default dict)
  "namespaces" "exclude_namespaces" "namespace_selector" "label_selector"
  "pods" "services" "ingresses" "routes" "agents_per_target" "peers"
-}}
{{- $_ := set $kubernetes "enabled" true -}}
{{- $_ := set $kubernetes "agent_selector" (include "rollcall.selector" .) -}}
{{- $_ := set $kubernetes "hub" (set (pick $hub "grace" "removal_taints") "name" (include "rollcall.hub.fullname" .)) -}}
{{- /* Only if it is off, since a hub of an older release refuses the key while an upgrade replaces it. */ -}}
{{- if not $hub.quotes -}}
  {{- $_ := set $kubernetes.hub "quotes" false -}}
{{- end -}}
{{- if include "rollcall.hub.reports" . -}}
  {{- $_ := set $kubernetes.hub "lease_prefix" (include "rollcall.hub.leasePrefix" .) -}}
{{- end -}}
{{- toYaml (set $config "kubernetes" $kubernetes) -}}
{{- end }}
