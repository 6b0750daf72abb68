# rollcall with the chart's defaults, for Kubernetes 1.30 or later: kubectl apply -k deploy/kubernetes
#
# There is no published image. Put the name of yours below, or in a kustomization that has this
# directory among its resources. docs/kubernetes.md says how to build one.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: rollcall
resources:
  - namespace.yaml
  - rbac.yaml
  - configmap.yaml
  - daemonset.yaml
  - hub-rbac.yaml
  - hub.yaml
  - local-service.yaml
  - reports-policy.yaml
configurations:
  - namespace-fields.yaml
images:
  - name: rollcall
    newName: rollcall
