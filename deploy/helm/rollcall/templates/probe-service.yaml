{{- if .Values.probe.enabled -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rollcall.probeService" . }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- include "rollcall.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "rollcall.selectorLabels" . | nindent 4 }}
  ports:
    - name: probe
      port: 9115
      targetPort: metrics
{{- end }}
