# Generated from deploy/helm/rollcall by generate.sh.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: rollcall-hub
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall-hub
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: rollcall-hub
  labels:
    app.kubernetes.io/name: rollcall-hub
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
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
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways, httproutes, grpcroutes]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: rollcall-hub
  labels:
    app.kubernetes.io/name: rollcall-hub
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: rollcall-hub
subjects:
  - kind: ServiceAccount
    name: rollcall-hub
    namespace: "rollcall"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: rollcall-hub
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall-hub
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [rollcall-hub]
    verbs: [get, update]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [rollcall-hub-state]
    verbs: [get, update]
  # The hub creates these two if they are missing. RBAC cannot limit that to a name.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [list, watch, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: rollcall-hub
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall-hub
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: rollcall-hub
subjects:
  - kind: ServiceAccount
    name: rollcall-hub
    namespace: "rollcall"
