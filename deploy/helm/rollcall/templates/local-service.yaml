{{- if include "rollcall.hub.reports" . -}}
# Each agent connects to itself through this, to check that Services work on its node.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rollcall.localService" . }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- include "rollcall.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "rollcall.selectorLabels" . | nindent 4 }}
  # The check depends neither on another node nor on the agent's readiness.
  internalTrafficPolicy: Local
  publishNotReadyAddresses: true
  ports:
    - name: tcp
      port: 80
      targetPort: metrics
{{- end }}
