{{- if (.Values.networkPolicy).enabled -}}
{{- $policy := .Values.networkPolicy -}}
{{- $ports := include "rollcall.openPorts" . | fromYaml -}}
{{- range $part := include "rollcall.parts" . | fromYamlArray }}
{{- $ownPods := dict "matchLabels" (include (print $part ".selectorLabels") $ | fromYaml) -}}
{{- $peers := list (dict "podSelector" $ownPods) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include (print $part ".fullname") $ }}
  namespace: {{ include "rollcall.namespace" $ | quote }}
  labels:
    {{- include (print $part ".labels") $ | nindent 4 }}
spec:
  podSelector:
    {{- toYaml $ownPods | nindent 4 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - { port: {{ $ports.metrics }}, protocol: TCP }
      {{- with $policy.metricsFrom }}
      # {{ eq $part "rollcall" | ternary "Agents probe" "Hubs ask" }} each other at this port.
      from:
        {{- concat $peers . | toYaml | nindent 8 }}
      {{- end }}
    {{- with omit $ports "metrics" }}
    - ports:
        {{- range . }}
        - { port: {{ . }}, protocol: TCP }
        {{- end }}
        {{- with .dns }}
        - { port: {{ . }}, protocol: UDP }
        {{- end }}
      {{- with $policy.apiFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with and (eq $part "rollcall.hub") (include "rollcall.hub.webPort" $) }}
    - ports:
        - { port: {{ . }}, protocol: TCP }
      {{- with $policy.webFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
  egress:
    {{- with $policy.egress }}
    - ports:
        - { port: {{ $ports.metrics }}, protocol: TCP }
      to:
        {{- toYaml $peers | nindent 8 }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    - {}
    {{- end }}
{{- end }}
{{- end }}
