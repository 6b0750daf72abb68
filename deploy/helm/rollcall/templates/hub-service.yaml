{{- if include "rollcall.hub.webPort" . -}}
{{- $service := include "rollcall.hub.service" . | fromYaml -}}
# The hub's web page, and nothing of its API.
apiVersion: v1
kind: Service
metadata:
  name: {{ $service.name }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- include "rollcall.hub.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  selector:
    {{- include "rollcall.hub.selectorLabels" . | nindent 4 }}
  ports:
    - name: {{ $service.scheme }}
      port: {{ $service.port }}
      targetPort: web
{{- end }}
