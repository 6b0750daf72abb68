# Makes Kustomize's `namespace` reach the admission policy, which would not apply in another otherwise.
namespace:
  - kind: ValidatingAdmissionPolicy
    path: spec/matchConstraints/namespaceSelector/matchLabels/kubernetes.io\/metadata.name
