# Generated from deploy/helm/rollcall by generate.sh.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: rollcall
  namespace: "rollcall"
  labels:
    app.kubernetes.io/name: rollcall
    app.kubernetes.io/instance: "rollcall"
    app.kubernetes.io/version: "0.5.0"
  annotations:
    # The hub does not judge the agents.
    rollcall.dev/probe: "false"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: rollcall
      app.kubernetes.io/instance: "rollcall"
  minReadySeconds: 5
  updateStrategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 10%
    type: RollingUpdate
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: rollcall
        app.kubernetes.io/name: rollcall
        job: rollcall
      annotations:
        prometheus.io/port: "9850"
        prometheus.io/scrape: "true"
    spec:
      serviceAccountName: rollcall
      enableServiceLinks: false
      terminationGracePeriodSeconds: 20
      nodeSelector:
        kubernetes.io/os: linux
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: eks.amazonaws.com/compute-type
                operator: NotIn
                values:
                - fargate
              - key: type
                operator: NotIn
                values:
                - virtual-kubelet
      tolerations:
      - operator: Exists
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
                  fieldPath: spec.nodeName
            # Not in the configuration, which agents of an older release load during an upgrade.
            - name: ROLLCALL_HAS_HUB
              value: "true"
            - name: ROLLCALL_REPORT_LEASE
              value: node-$(NODE_NAME)
            - name: ROLLCALL_HUB_LEASE
              value: rollcall-hub
            - name: ROLLCALL_LOCAL_SERVICE
              value: rollcall-local.rollcall
            # Returns free memory to the system at once. A quiet process would otherwise keep it for long.
            - name: MIMALLOC_PURGE_DELAY
              value: "0"
          ports:
            - name: metrics
              containerPort: 9850
          # Neither probe fails while the API server is away, so its outage restarts no agent.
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
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          # Without subPath, which would hide changes from the agent.
          volumeMounts:
            - name: config
              mountPath: /etc/rollcall
              readOnly: true
            - name: data
              mountPath: /data
      volumes:
        - name: config
          configMap:
            name: rollcall
        - name: data
          emptyDir: {}
