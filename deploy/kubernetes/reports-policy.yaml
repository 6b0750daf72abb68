# Generated from deploy/helm/rollcall by generate.sh.
# RBAC can only grant all Leases of the namespace, the hub's among them. This policy narrows that to
# one annotation, on the Lease of the node that the agent's token is bound to.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: rollcall-reports.rollcall
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
spec:
  failurePolicy: Fail
  matchConstraints:
    # The namespace is named here and in no expression, so that Kustomize can change it.
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: "rollcall"
    resourceRules:
      - apiGroups: [coordination.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [leases]
  matchConditions:
    - name: agent
      expression: request.userInfo.username == 'system:serviceaccount:' + request.namespace + ':rollcall'
  variables:
    - name: node
      expression: request.userInfo.?extra[?'authentication.kubernetes.io/node-name'][?0].orValue('')
    - name: annotations
      expression: dyn(dyn(object.metadata)[?'annotations'].orValue({}))
    - name: oldAnnotations
      expression: dyn(dyn(oldObject.metadata)[?'annotations'].orValue({}))
  validations:
    - expression: variables.node != '' && request.?name.orValue('') == 'node-' + variables.node
      message: a rollcall agent may change only the Lease of its own node
      reason: Forbidden
    # Every field is compared, so those of later versions of Kubernetes are covered too.
    - expression: >-
        request.operation == 'UPDATE' &&
        dyn(object)[?'spec'].orValue({}) == dyn(oldObject)[?'spec'].orValue({}) &&
        [dyn(object.metadata), dyn(oldObject.metadata)].all(side, side.all(key,
          key in ['annotations', 'managedFields', 'resourceVersion'] ||
          dyn(object.metadata)[?key] == dyn(oldObject.metadata)[?key])) &&
        [variables.annotations, variables.oldAnnotations].all(side, side.all(key,
          key in ['rollcall.dev/report', 'rollcall.dev/notices'] ||
          variables.annotations[?key] == variables.oldAnnotations[?key]))
      message: a rollcall agent may change only the annotations rollcall.dev/report and rollcall.dev/notices
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: rollcall-reports.rollcall
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
spec:
  policyName: rollcall-reports.rollcall
  validationActions: [Deny]
