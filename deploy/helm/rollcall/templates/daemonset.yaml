{{- $name := include "rollcall.fullname" . -}}
apiVersion: apps/v1
kind: {{ ternary "StatefulSet" "DaemonSet" .Values.cluster.enabled }}
metadata:
  name: {{ $name }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- include "rollcall.labels" . | nindent 4 }}
  {{- if include "rollcall.hub.enabled" . }}
  annotations:
    # The hub does not judge the agents.
    rollcall.dev/probe: "false"
  {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "rollcall.selectorLabels" . | nindent 6 }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  {{- if .Values.cluster.enabled }}
  replicas: {{ .Values.cluster.replicas }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.cluster.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.cluster.storage }}
  {{- end }}
  updateStrategy:
    {{- if or .Values.cluster.enabled (eq .Values.updateStrategy.type "OnDelete") }}
    type: {{ .Values.updateStrategy.type }}
    {{- else }}
    {{- toYaml .Values.updateStrategy | nindent 4 }}
    {{- end }}
  template:
    {{- include "rollcall.pod" (list . "agent") | nindent 4 }}
