{{- if .Values.dashboards.enabled }}
{{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
{{- if or $.Values.probe.enabled (ne (base $path) "rollcall-blackbox.json") }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rollcall.fullname" $ }}-dashboard-{{ base $path | trimPrefix "rollcall-" | trimSuffix ".json" }}
  namespace: {{ $.Values.dashboards.namespace | default (include "rollcall.namespace" $) | quote }}
  labels:
    {{- merge (dict) ($.Values.dashboards.labels | default dict) (include "rollcall.labels" $ | fromYaml) | toYaml | nindent 4 }}
  {{- with $.Values.dashboards.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  {{ base $path }}: {{ $.Files.Get $path | mustFromJson | toRawJson | quote }}
{{- end }}
{{- else }}
{{- fail "files/dashboards has no dashboards; run deploy/kubernetes/generate.sh" }}
{{- end }}
{{- end }}
