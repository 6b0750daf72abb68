# Generated from deploy/helm/rollcall by generate.sh.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: rollcall
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: rollcall
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
rules:
  - apiGroups: [""]
    resources: [pods, namespaces]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
  - apiGroups: [""]
    resources: [services]
    verbs: [get]
  - apiGroups: ["networking.k8s.io"]
    resources: [ingresses]
    verbs: [get]
  - apiGroups: ["gateway.networking.k8s.io"]
    resources: [httproutes, grpcroutes]
    verbs: [get]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: rollcall
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: rollcall
subjects:
  - kind: ServiceAccount
    name: rollcall
    namespace: "rollcall"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: rollcall
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: rollcall
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: rollcall
subjects:
  - kind: ServiceAccount
    name: rollcall
    namespace: "rollcall"
