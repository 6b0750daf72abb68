{{- if include "rollcall.hub.enabled" . -}}
{{- $name := include "rollcall.hub.fullname" . -}}
{{- $namespace := include "rollcall.namespace" . | quote -}}
{{- $labels := include "rollcall.hub.labels" . -}}
{{- /* The hub owns the labels of what it has created again, and a server-side upgrade may not change those. */ -}}
{{- $lastingLabels := omit (fromYaml $labels) "app.kubernetes.io/version" "helm.sh/chart" | toYaml -}}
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
# The hub keeps its open verdicts here. This and the Lease are in the chart so that uninstalling removes them.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-state
  namespace: {{ $namespace }}
  labels:
    {{- $lastingLabels | nindent 4 }}
---
# The hub that holds this sends the notifications.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- $lastingLabels | nindent 4 }}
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
