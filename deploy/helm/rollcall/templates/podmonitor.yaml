{{- if .Values.podMonitor.enabled -}}
{{- range $part := include "rollcall.parts" . | fromYamlArray }}
{{- with $ }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include (print $part ".fullname") . }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- merge (dict) (.Values.podMonitor.labels | default dict) (include (print $part ".labels") . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include (print $part ".selectorLabels") . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      interval: {{ .Values.podMonitor.interval }}
      {{- with include "rollcall.https" (list . "metrics") }}
      scheme: {{ . }}
      {{- end }}
      {{- range $key := list "tlsConfig" "authorization" }}
      {{- with get $.Values.podMonitor $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      # The rules and dashboards rely on these labels.
      relabelings:
        - action: replace
          targetLabel: job
          replacement: rollcall
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_node_name]
          targetLabel: node
        {{- with .Values.podMonitor.relabelings }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podMonitor.metricRelabelings }}
      metricRelabelings:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
