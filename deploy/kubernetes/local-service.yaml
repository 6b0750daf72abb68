# Generated from deploy/helm/rollcall by generate.sh.
# Each agent connects to itself through this, to check that Services work on its node.
apiVersion: v1
kind: Service
metadata:
  name: rollcall-local
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
spec:
  selector:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
  # The check depends neither on another node nor on the agent's readiness.
  internalTrafficPolicy: Local
  publishNotReadyAddresses: true
  ports:
    - name: tcp
      port: 80
      targetPort: metrics
