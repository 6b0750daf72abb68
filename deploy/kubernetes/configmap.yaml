# Generated from deploy/helm/rollcall by generate.sh.
apiVersion: v1
kind: ConfigMap
metadata:
  name: rollcall
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
data:
  rollcall.yml: |
    kubernetes:
      agent_selector: app.kubernetes.io/name=rollcall,app.kubernetes.io/instance=rollcall
      enabled: true
      ingresses: true
      pods: all
      readiness_gate: false
      services: true
    listen:
      dns: "off"
      metrics: '[::]:9850'
