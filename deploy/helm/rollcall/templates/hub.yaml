{{- if include "rollcall.hub.enabled" . -}}
{{- $name := include "rollcall.hub.fullname" . -}}
{{- $namespace := include "rollcall.namespace" . | quote -}}
{{- $labels := include "rollcall.hub.labels" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
data:
  rollcall.yml: |
    {{- include "rollcall.hub.config" . | nindent 4 }}
---
# The hub keeps its open verdicts here. It needs no permission to create this, and uninstalling removes it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-state
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
---
# The hub that holds this sends the notifications.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
  annotations:
    # The hub does not judge itself.
    rollcall.dev/probe: "false"
spec:
  replicas: {{ (include "rollcall.hub.values" . | fromYaml).replicas }}
  selector:
    matchLabels:
      {{- include "rollcall.hub.selectorLabels" . | nindent 6 }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  # An old hub goes only once a new one is ready.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    {{- include "rollcall.pod" (list . "hub") | nindent 4 }}
{{- end }}
