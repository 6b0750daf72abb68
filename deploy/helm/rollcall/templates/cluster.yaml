{{- if .Values.cluster.enabled -}}
{{- $name := include "rollcall.fullname" . -}}
{{- $listen := (include "rollcall.config" . | fromYaml).listen -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- include "rollcall.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "rollcall.selectorLabels" . | nindent 4 }}
  ports:
    {{- range $key := list "http" "grpc" }}
    - name: {{ $key }}
      port: {{ get $listen $key | splitList ":" | last }}
    {{- end }}
    {{- if contains ":" ($listen.dns | default "off") }}
    {{- range $protocol := list "UDP" "TCP" }}
    - name: dns-{{ lower $protocol }}
      port: {{ splitList ":" $listen.dns | last }}
      protocol: {{ $protocol }}
    {{- end }}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- include "rollcall.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "rollcall.selectorLabels" . | nindent 6 }}
{{- end }}
