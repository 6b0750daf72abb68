# docs/reference/kubernetes.md explains these values; values.schema.json checks them.

image:
  # There is no published image. Build the Dockerfile and push it to a registry of yours.
  repository: rollcall
  # Empty: the chart's appVersion.
  tag: ""
  # sha256:…, which pins the image whatever the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The agents' configuration file; docs/reference/configuration.md has every key. Agents load a change by
# themselves. Write "off" in quotes, because Helm reads it as false otherwise.
# The chart sets listen.metrics and kubernetes.{enabled,agent_selector,readiness_gate,hub}.
# The hub gets the keys about listeners, access, alerts and what to watch, but no checks.
config:
  listen:
    dns: "off"
  kubernetes:
    # all, annotated (only pods with rollcall.dev/probe: "true") or "off".
    pods: all
    # Whether to probe annotated Services and Ingresses. False also drops the permissions to read them.
    services: true
    ingresses: true
    # `routes` does the same for HTTPRoutes and GRPCRoutes. It is as `ingresses` unless you set it.
  # A third of the series, which is enough for the alerts and the first screen of each dashboard.
  # metrics: { compact: true }

  # Who is told of outages. A chat:
  # webhooks: [{ format: slack, url: "https://hooks.slack.com/services/T000/B000/XXXX" }]
  # The same from the key `url` of the Secret `chat`, with `secrets: [chat]` under `hub`:
  # webhooks: [{ format: slack, url_file: /secrets/chat/url }]
  # values-teams.yaml has a chat and a pager for each team.
  # Or an Alertmanager:
  # alertmanagers: ["http://alertmanager.monitoring:9093"]
  # A URL that the leading hub requests every minute, so that another service notices when it stops:
  # alerting: { dead_mans_switch: { url_file: /secrets/switch/url } }

# A Deployment that gives every workload and node a status and a cause, and pages for them. It shares
# the other values with the agents, except hostNetwork, serviceAccount, updateStrategy and those it has here.
hub:
  # Unless you set this, the hub is on if rbac.create is. With cluster.enabled it is always off.
  # enabled: true
  # Through one Lease for each node, agents report failing checks to the hub, and get their peers and their
  # share of the Services, Ingresses and routes from it. They then watch only that Lease and their node's pods,
  # and an admission policy lets each change only its own report.
  # Unless you set this, it is on if rbac.create is and Kubernetes is 1.30 or later.
  # reports: true
  # All of them judge, and one sends.
  replicas: 2
  # How long a workload may wait for its pods to start.
  grace: 5m
  # Taints and conditions that mark a node as about to be removed, besides those of the usual autoscalers.
  removal_taints: []
  # Whether causes quote termination messages, Events and the like. These may hold lines of a log.
  quotes: true
  # Like `secrets`, but only the hub mounts them. The agents do without the chats, pagers and Alertmanagers
  # that need one; docs/reference/hub.md says what those then do not hear.
  secrets: []
  # A Service for the web page, without the API. It is read-only, unless the roles of config.auth allow more.
  # It speaks HTTPS if config.tls covers `http` or `metrics`.
  service:
    enabled: false
    type: ClusterIP
    port: 80
    annotations: {}
  # An existing account. Empty: the chart creates one.
  serviceAccountName: ""
  resources:
    requests:
      cpu: 50m
      memory: 128Mi
    limits:
      memory: 1Gi
  # Unlike an agent, a hub should leave a node that has failed.
  tolerations: []
  nodeSelector:
    kubernetes.io/os: linux
  # Also without this, the replicas prefer different nodes.
  affinity: {}
  priorityClassName: ""

# Names of Secrets and ConfigMaps in the release's namespace, for `bearer_file`, `ca_file`,
# `service_files` and the like. Each key appears as /secrets/NAME/KEY or /configmaps/NAME/KEY.
# The hub mounts them too, except those that only the agents' settings name, such as a check's token.
secrets: []
configMaps: []

# Instead of an agent on each node: a StatefulSet of daemons that form one registry in an existing
# etcd, behind a Service. Start from values-cluster.yaml; docs/cluster.md explains it.
cluster:
  enabled: false
  replicas: 3
  # Each daemon's volume, for what is registered with it.
  storage: 1Gi
  # Empty: the default class.
  storageClassName: ""

readinessGate:
  # Lets agents set the condition rollcall.dev/ready of pods that declare it as a readiness gate.
  # An admission policy limits each agent to that condition on its own node. Needs Kubernetes 1.30.
  enabled: false

serviceAccount:
  # False: use the existing account `name`.
  create: true
  # Empty: the name of the other objects.
  name: ""
  annotations: {}
rbac:
  # False: no roles and no bindings. docs/reference/permissions.md lists the permissions to grant.
  create: true

# A NetworkPolicy for rollcall's own pods. An empty list allows everybody; the agents can always
# reach each other, and so can the hubs.
networkPolicy:
  enabled: false
  # Who may reach metrics.port, as in a NetworkPolicy's `from`.
  metricsFrom: []
  # Who may reach the HTTP, gRPC and DNS listeners that are not on loopback, as with cluster.enabled.
  apiFrom: []
  # Who may reach the web page of hub.service, such as an Ingress controller.
  webFrom: []
  # Egress rules. They must allow the API server or etcd, DNS, the receivers of alerts, and every target.
  egress: []

# Probe from the node's network, as kubelet does, where NetworkPolicies keep other pods out. The
# namespace must allow `privileged` pods, and the agent's API is then on the node's loopback.
hostNetwork: false

metrics:
  # Serves only /metrics, /-/healthy, /-/ready and, if enabled, /probe. Agents probe each other here.
  port: 9850
  # Adds prometheus.io/* annotations and the label `job: rollcall` to the pods, for a Prometheus
  # without the operator. Ignored with podMonitor.enabled, so that nothing is scraped twice.
  annotations: true

# blackbox_exporter's /probe on the metrics port, behind the Service NAME-probe:9115, with its rules and
# dashboard. Needs config.auth or `config.insecure: true`; see docs/blackbox.md.
probe:
  enabled: false
  # The `modules` of blackbox.yml.
  modules:
    http_2xx:
      prober: http
      http:
        preferred_ip_protocol: ip4
    tcp_connect:
      prober: tcp

# For the Prometheus Operator. kube-prometheus-stack needs `labels: {release: ITS-RELEASE}` on both.
podMonitor:
  enabled: false
  labels: {}
  interval: 15s
  # As in the operator's PodMetricsEndpoint, for config.tls and config.auth; see values-secure.yaml.
  tlsConfig: {}
  authorization: {}
  # Appended to the chart's own, which set `job` and `node`.
  relabelings: []
  metricRelabelings: []
prometheusRule:
  enabled: false
  labels: {}
  # The URL at which you publish docs/runbooks; the alerts link there.
  runbookBase: ""
  # Alerts to leave out, such as `RollcallWatchdog: true`.
  disabled: {}

# One ConfigMap for each dashboard, for the sidecar of Grafana's chart.
dashboards:
  enabled: false
  # Empty: the release's namespace.
  namespace: ""
  labels:
    grafana_dashboard: "1"
  annotations: {}

# No CPU limit: a throttled agent would measure its own delays.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 256Mi

# A node without an agent has no pod probed, so every taint is tolerated.
tolerations:
  - operator: Exists
nodeSelector:
  kubernetes.io/os: linux
# The chart adds to this that agents stay off Fargate and virtual-kubelet nodes, which run no DaemonSet.
affinity: {}
# system-node-critical gets an agent onto a full node. Some clusters reserve it for kube-system.
priorityClassName: ""

# No surge: two agents on one node would report its pods twice.
updateStrategy:
  type: RollingUpdate
  rollingUpdate:
    maxUnavailable: 10%
    maxSurge: 0
# A version that crashes soon after its start stops the rollout.
minReadySeconds: 5
# Must exceed config.grace_period, 10s by default.
terminationGracePeriodSeconds: 20

# Pod Security `restricted`. The user is the image's, 65532.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# On every object and pod, but in no selector.
commonLabels: {}
podLabels: {}
podAnnotations: {}
# Further options of `rollcall run`, such as --log-filter=debug.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Replaces `rollcall` in names and in the label app.kubernetes.io/name. That label is in the selector,
# which Kubernetes does not let an upgrade change.
nameOverride: ""
# The name of all objects; the hub's add -hub. Empty: the release's name, with -rollcall unless it contains that.
fullnameOverride: ""
# The namespace of all objects, and of `secrets` and `configMaps`. It must exist. Empty: the release's.
namespaceOverride: ""
