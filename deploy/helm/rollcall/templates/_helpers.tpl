{{/*
`helm upgrade --reuse-values` keeps the defaults of the installed chart and ignores values.yaml. So a
template must work without any value that an earlier release lacked.
*/}}

{{- define "rollcall.name" -}}
{{- .Values.nameOverride | default "rollcall" -}}
{{- end }}

{{- define "rollcall.fullname" -}}
{{- $name := include "rollcall.name" . -}}
{{- $name = ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 63 | trimSuffix "-" -}}
{{- end }}

{{- define "rollcall.probeService" -}}
{{- include "rollcall.fullname" . | trunc 57 | trimSuffix "-" -}}-probe
{{- end }}

{{- define "rollcall.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace -}}
{{- end }}

{{/*
The parts that have pods. Each is the prefix of its templates `fullname`, `labels`, `selectorLabels`,
`serviceAccountName` and `config`.
*/}}
{{- define "rollcall.parts" -}}
[rollcall{{ if include "rollcall.hub.enabled" . }}, rollcall.hub{{ end }}]
{{- end }}

{{/* "true" unless `create` is false in the given section of the values. */}}
{{- define "rollcall.creates" -}}
{{- if dig "create" true (. | default dict) -}}true{{- end -}}
{{- end }}

{{- define "rollcall.serviceAccountName" -}}
{{- $name := (.Values.serviceAccount).name -}}
{{- if include "rollcall.creates" .Values.serviceAccount -}}
  {{- $name | default (include "rollcall.fullname" .) -}}
{{- else -}}
  {{- /* Not `default`, which would give the agents' permissions to other pods of the namespace. */ -}}
  {{- required "serviceAccount.create=false needs serviceAccount.name, the account to use" $name -}}
{{- end -}}
{{- end }}

{{- define "rollcall.image" -}}
{{- $image := .Values.image -}}
{{- $image.repository -}}
{{- with $image.tag | default (empty $image.digest | ternary .Chart.AppVersion "") -}}
  :{{ kindIs "string" . | ternary . (int64 .) }}
{{- end -}}
{{- with $image.digest -}}
  @{{ . }}
{{- end -}}
{{- end }}

{{- define "rollcall.selectorLabels" -}}
app.kubernetes.io/name: {{ include "rollcall.name" . | toYaml }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The same labels, in kubectl's syntax. */}}
{{- define "rollcall.selector" -}}
app.kubernetes.io/name={{ include "rollcall.name" . }},app.kubernetes.io/instance={{ .Release.Name }}
{{- end }}

{{- define "rollcall.ownLabels" -}}
{{ include "rollcall.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "rollcall.labels" -}}
{{ include "rollcall.ownLabels" . }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The configuration file: .Values.config, and the settings that other objects depend on. */}}
{{- define "rollcall.config" -}}
{{- $config := deepCopy (.Values.config | default dict) -}}
{{- $listen := $config.listen | default dict -}}
{{- $kubernetes := $config.kubernetes | default dict -}}
{{- if hasKey $listen "metrics" -}}
  {{- fail "config.listen.metrics is set by the chart; use metrics.port" -}}
{{- end -}}
{{- if hasKey $kubernetes "readiness_gate" -}}
  {{- fail "config.kubernetes.readiness_gate is set by the chart; use readinessGate.enabled, which also grants the permission" -}}
{{- end -}}
{{- if hasKey $kubernetes "hub" -}}
  {{- fail "config.kubernetes.hub is set by the chart, and only for the hub; use hub.enabled, hub.grace and hub.removal_taints" -}}
{{- end -}}
{{- range $key := list "enabled" "agent_selector" -}}
  {{- if hasKey $kubernetes $key -}}
    {{- fail (printf "config.kubernetes.%s is set by the chart; remove it" $key) -}}
  {{- end -}}
{{- end -}}
{{- $_ := set $listen "metrics" (printf "[::]:%d" (int .Values.metrics.port)) -}}
{{- if and .Values.hostNetwork (not $listen.grpc) -}}
  {{- /* Any free port, so as not to take one that a program on the node needs. */ -}}
  {{- $_ := set $listen "grpc" "127.0.0.1:0" -}}
{{- end -}}
{{- if .Values.probe.enabled -}}
  {{- if not (or $config.auth $config.insecure) -}}
    {{- fail "probe.enabled lets every pod have the agents probe for it; set config.auth, or config.insecure=true" -}}
  {{- end -}}
  {{- $_ := set $config "blackbox" (merge ($config.blackbox | default dict) (dict "modules_file" "/etc/rollcall/blackbox.yml" "listeners" (list "metrics"))) -}}
{{- end -}}
{{- $_ := set $config "listen" $listen -}}
{{- if and (include "rollcall.hub.enabled" .) (kindIs "map" $config.alerting) -}}
  {{- /* Only the hub uses it, and agents of an older release would refuse the file during an upgrade. */ -}}
  {{- if not (unset $config.alerting "dead_mans_switch") -}}
    {{- $_ := unset $config "alerting" -}}
  {{- end -}}
{{- end -}}
{{- if include "rollcall.hub.enabled" . -}}
  {{- include "rollcall.dropHubsReceivers" (list . $config) -}}
{{- end -}}
{{- if .Values.cluster.enabled -}}
  {{- if not (dig "cluster" "etcd" "endpoints" list $config) -}}
    {{- fail "cluster.enabled needs config.cluster.etcd.endpoints" -}}
  {{- end -}}
  {{- if not (or $config.insecure (and $config.tls $config.auth)) -}}
    {{- fail "cluster.enabled opens the API to other pods; set config.tls and config.auth, or config.insecure" -}}
  {{- end -}}
  {{- if or .Values.readinessGate.enabled .Values.hostNetwork -}}
    {{- fail "readinessGate and hostNetwork are for agents; install them as another release, without cluster.enabled" -}}
  {{- end -}}
  {{- $_ := merge $listen (dict "http" "0.0.0.0:8500" "grpc" "0.0.0.0:8502") -}}
  {{- $_ := merge $config.cluster (dict "advertise" "${POD_IP}" "zone" "${ZONE:-default}") -}}
  {{- $_ := set $config "watch_files" (dig "watch_files" true $config) -}}
  {{- $_ := unset $config "kubernetes" -}}
{{- else -}}
  {{- $_ := set $kubernetes "enabled" true -}}
  {{- $_ := set $kubernetes "agent_selector" (include "rollcall.selector" .) -}}
  {{- $_ := set $kubernetes "readiness_gate" .Values.readinessGate.enabled -}}
  {{- $_ := set $config "kubernetes" $kubernetes -}}
{{- end -}}
{{- toYaml $config -}}
{{- end }}

{{/* A ClusterRole's rules for finding the Services, Ingresses and routes to probe. */}}
{{- define "rollcall.sharedTargetRules" -}}
{{- $config := include "rollcall.config" . | fromYaml -}}
{{- if dig "kubernetes" "services" true $config }}
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
{{- end }}
{{- if dig "kubernetes" "ingresses" true $config }}
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [list, watch]
{{- end }}
{{- if dig "kubernetes" "routes" (dig "kubernetes" "ingresses" true $config) $config }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, httproutes, grpcroutes]
  verbs: [list, watch]
{{- end }}
{{- end }}

{{/* A ClusterRole's rules with which an agent asks, while no hub runs, whether a failing peer or target still exists. */}}
{{- define "rollcall.existenceRules" -}}
- apiGroups: [""]
  resources: [nodes]
  verbs: [get]
{{- range $rule := include "rollcall.sharedTargetRules" . | fromYamlArray }}
{{- with without $rule.resources "endpointslices" "gateways" }}
- apiGroups: {{ toJson $rule.apiGroups }}
  resources: [{{ join ", " . }}]
  verbs: [get]
{{- end }}
{{- end }}
{{- end }}

{{/* "https" if a listener uses TLS, otherwise nothing. Takes the root context and the listener's name. */}}
{{- define "rollcall.https" -}}
{{- $tls := ((first .).Values.config | default dict).tls -}}
{{- if and $tls (or (not (kindIs "slice" $tls.listeners)) (has (last .) $tls.listeners)) -}}https{{- end -}}
{{- end }}

{{/* The ports that other pods can reach, by the name of their listener. */}}
{{- define "rollcall.openPorts" -}}
{{- $ports := dict -}}
{{- range $listener, $address := pick (include "rollcall.config" . | fromYaml).listen "metrics" "http" "grpc" "dns" -}}
  {{- $port := regexFind ":[0-9]+$" (toString $address) | trimPrefix ":" | atoi -}}
  {{- if and $port (not (regexMatch `^(127\.|\[::1\]|localhost:)` $address)) -}}
    {{- $_ := set $ports $listener $port -}}
  {{- end -}}
{{- end -}}
{{- toYaml $ports -}}
{{- end }}

{{/* What the names of Services begin with. Unlike a DaemonSet's, such a name has no dot and begins with a letter. */}}
{{- define "rollcall.servicePrefix" -}}
{{- $name := include "rollcall.fullname" . | replace "." "-" -}}
{{- regexReplaceAll "^[0-9]" $name "x${0}" | trunc 57 | trimAll "-" -}}
{{- end }}

{{/* The Service that leads to the agent of the caller's node. */}}
{{- define "rollcall.localService" -}}
{{- include "rollcall.servicePrefix" . -}}-local
{{- end }}
