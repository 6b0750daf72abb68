# Generated from deploy/helm/rollcall by generate.sh.
apiVersion: v1
kind: ConfigMap
metadata:
  name: rollcall-hub
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall-hub
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
data:
  rollcall.yml: |
    kubernetes:
      agent_selector: app.kubernetes.io/name=rollcall,app.kubernetes.io/instance=rollcall
      enabled: true
      hub:
        grace: 5m
        lease_prefix: node-
        name: rollcall-hub
        removal_taints: []
      ingresses: true
      pods: all
      services: true
    listen:
      dns: "off"
      metrics: '[::]:9850'
---
# The hub keeps its open verdicts here. This and the Lease are in the chart so that uninstalling removes them.
apiVersion: v1
kind: ConfigMap
metadata:
  name: rollcall-hub-state
  namespace: "rollcall"
  labels:
    app.kubernetes.io/instance: rollcall
    app.kubernetes.io/name: rollcall-hub
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rollcall-hub
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall-hub
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
  annotations:
    # The hub does not judge itself.
    rollcall.dev/probe: "false"
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: rollcall-hub
      app.kubernetes.io/instance: "rollcall"
  minReadySeconds: 5
  # An old hub goes only once a new one is ready.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: rollcall
        app.kubernetes.io/name: rollcall-hub
        job: rollcall
      annotations:
        checksum/config: 14a5f7ca0b6240fcee399cb1139a65a780ff4b8259e5c9d9db5d420070acc112
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
        prometheus.io/port: "9850"
        prometheus.io/scrape: "true"
        rollcall.dev/probe: "false"
    spec:
      serviceAccountName: rollcall-hub
      enableServiceLinks: false
      terminationGracePeriodSeconds: 20
      nodeSelector:
        kubernetes.io/os: linux
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: rollcall-hub
              app.kubernetes.io/instance: "rollcall"
          # If the pods that a rollout replaces counted, the new ones could end up on one node.
          matchLabelKeys: [pod-template-hash]
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: rollcall
          image: "rollcall:0.5.0"
          imagePullPolicy: IfNotPresent
          command: [/rollcall]
          args:
            - run
            - --config=/etc/rollcall/rollcall.yml
            - --data-dir=/data
            - --node-name=$(NODE_NAME)
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - name: metrics
              containerPort: 9850
          # Neither probe fails while the API server is away, so its outage restarts no hub.
          readinessProbe:
            httpGet:
              path: /-/ready
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet:
              path: /-/healthy
              port: metrics
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 50m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          # Without subPath, which would hide changes from the hub.
          volumeMounts:
            - name: config
              mountPath: /etc/rollcall
              readOnly: true
            - name: data
              mountPath: /data
      volumes:
        - name: config
          configMap:
            name: rollcall-hub
        - name: data
          emptyDir: {}
---
# The hub that holds this sends the notifications.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: rollcall-hub
  namespace: "rollcall"
  labels:
    app.kubernetes.io/instance: rollcall
    app.kubernetes.io/name: rollcall-hub
