{{- define "rollcall.fullname" -}}
{{- $name := ternary .Release.Name (printf "%s-rollcall" .Release.Name) (contains "rollcall" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 63 | trimSuffix "-" -}}
{{- end }}

{{- define "rollcall.selectorLabels" -}}
app.kubernetes.io/name: rollcall
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The same labels, in kubectl's syntax. */}}
{{- define "rollcall.selector" -}}
app.kubernetes.io/name=rollcall,app.kubernetes.io/instance={{ .Release.Name }}
{{- end }}

{{- define "rollcall.labels" -}}
{{ include "rollcall.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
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

{{/* "https" if a listener uses TLS, otherwise nothing. Takes the root context and the listener's name. */}}
{{- define "rollcall.https" -}}
{{- $tls := ((first .).Values.config | default dict).tls -}}
{{- if and $tls (or (not $tls.listeners) (has (last .) $tls.listeners)) -}}https{{- end -}}
{{- end }}
