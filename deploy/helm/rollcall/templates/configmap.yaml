apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rollcall.fullname" . }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- include "rollcall.labels" . | nindent 4 }}
data:
  rollcall.yml: |
    {{- include "rollcall.config" . | nindent 4 }}
  {{- if .Values.probe.enabled }}
  blackbox.yml: |
    {{- dict "modules" .Values.probe.modules | toYaml | nindent 4 }}
  {{- end }}
