{{- if include "rollcall.hub.enabled" . -}}
{{- $name := include "rollcall.hub.fullname" . -}}
{{- $namespace := include "rollcall.namespace" . | quote -}}
{{- $labels := include "rollcall.hub.labels" . -}}
{{- $account := include "rollcall.hub.serviceAccountName" . | toYaml -}}
{{- if not (.Values.hub).serviceAccountName -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account }}
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
{{- end }}
{{- if include "rollcall.creates" .Values.rbac }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [pods, nodes, namespaces]
    verbs: [list, watch]
  # Only those of a pod or controller that fails.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  - apiGroups: [apps]
    resources: [deployments, statefulsets, daemonsets]
    verbs: [list, watch]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list, watch]
  {{- if include "rollcall.hub.reports" . }}
  {{- with include "rollcall.sharedTargetRules" . | trim }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- else if dig "kubernetes" "services" true (include "rollcall.hub.config" . | fromYaml) }}
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ $name }}]
    verbs: [get, update]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}-state]
    verbs: [get, update]
  # The hub creates these two if they are missing. RBAC cannot limit that to a name.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
  {{- if include "rollcall.hub.reports" . }}
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [list, watch, patch]
  {{- end }}
{{- range $kind := list "ClusterRole" "Role" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name }}
  {{- if eq $kind "Role" }}
  namespace: {{ $namespace }}
  {{- end }}
  labels:
    {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ $namespace }}
{{- end }}
{{- end }}
{{- end }}
