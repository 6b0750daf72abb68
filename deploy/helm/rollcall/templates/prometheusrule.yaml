{{- if .Values.prometheusRule.enabled -}}
{{- $groups := list -}}
{{- range $path, $_ := .Files.Glob (ternary "files/alerts/{rollcall,blackbox}*.yml" "files/alerts/rollcall*.yml" .Values.probe.enabled) -}}
  {{- $text := $.Files.Get $path -}}
  {{- with $.Values.prometheusRule.runbookBase -}}
    {{- $text = replace `{{ or $externalLabels.runbook_base "docs/runbooks" }}` (trimSuffix "/" .) $text -}}
  {{- end -}}
  {{- $groups = concat $groups (required (printf "%s has no groups" $path) ($text | fromYaml).groups) -}}
{{- end -}}
{{- if not $groups -}}
  {{- fail "files/alerts has no rules; it must be a symbolic link to the project's alerts/" -}}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "rollcall.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (dict) (.Values.prometheusRule.labels | default dict) (include "rollcall.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
