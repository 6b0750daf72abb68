{{- if .Values.readinessGate.enabled -}}
{{- $name := include "rollcall.fullname" . -}}
# RBAC can only grant the status of all pods, and with it their labels and annotations. This policy
# narrows that to rollcall's conditions on the node that the agent's token is bound to.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "rollcall.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods/status]
  matchConditions:
    - name: agent
      expression: request.userInfo.username == 'system:serviceaccount:{{ include "rollcall.namespace" . }}:{{ include "rollcall.serviceAccountName" . }}'
  variables:
    - name: node
      expression: request.userInfo.?extra[?'authentication.kubernetes.io/node-name'][?0].orValue('')
    - name: others
      expression: object.status.?conditions.orValue([]).filter(c, !c.type.startsWith('rollcall.dev/'))
    - name: oldOthers
      expression: oldObject.status.?conditions.orValue([]).filter(c, !c.type.startsWith('rollcall.dev/'))
  validations:
    - expression: variables.node != '' && oldObject.spec.?nodeName.orValue('') == variables.node
      message: a rollcall agent may change only the pods of its own node
      reason: Forbidden
    # A patch may reorder the list.
    - expression: >-
        variables.others.all(c, c in variables.oldOthers) &&
        variables.oldOthers.all(c, c in variables.others)
      message: a rollcall agent may change only rollcall.dev/ conditions
      reason: Forbidden
    # Every field is compared, so those of later versions of Kubernetes are covered too.
    {{- range $part, $free := dict "status" "['conditions']" "metadata" "['managedFields', 'resourceVersion']" }}
    - expression: >-
        [dyn(object.{{ $part }}), dyn(oldObject.{{ $part }})].all(side, side.all(key,
          key in {{ $free }} ||
          dyn(object.{{ $part }})[?key] == dyn(oldObject.{{ $part }})[?key]))
      message: a rollcall agent may change nothing else in a pod's {{ $part }}
      reason: Forbidden
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "rollcall.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
