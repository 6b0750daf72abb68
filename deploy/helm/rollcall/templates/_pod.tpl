{{/* .Values.affinity, narrowed to the nodes that can run the pod of a DaemonSet. */}}
{{- define "rollcall.agentAffinity" -}}
{{- $notVirtual := list
  (dict "key" "eks.amazonaws.com/compute-type" "operator" "NotIn" "values" (list "fargate"))
  (dict "key" "type" "operator" "NotIn" "values" (list "virtual-kubelet"))
-}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- $nodes := $affinity.nodeAffinity | default dict -}}
{{- $terms := ($nodes.requiredDuringSchedulingIgnoredDuringExecution).nodeSelectorTerms -}}
{{- /* A node needs to match only one term, so each is narrowed. An empty one matches no node. */ -}}
{{- range $term := $terms -}}
  {{- if or $term.matchExpressions $term.matchFields -}}
    {{- $_ := set $term "matchExpressions" (concat ($term.matchExpressions | default list) $notVirtual) -}}
  {{- end -}}
{{- end -}}
{{- $terms = $terms | default (list (dict "matchExpressions" $notVirtual)) -}}
{{- $_ := set $nodes "requiredDuringSchedulingIgnoredDuringExecution" (dict "nodeSelectorTerms" $terms) -}}
{{- toYaml (set $affinity "nodeAffinity" $nodes) -}}
{{- end }}

{{/* The template of the pods. Takes the root context and "agent", as which a cluster's daemons count too, or "hub". */}}
{{- define "rollcall.pod" -}}
{{- $role := last . -}}
{{- $isHub := eq $role "hub" -}}
{{- with first . -}}
{{- $root := . -}}
{{- $part := ternary "rollcall.hub" "rollcall" $isHub -}}
{{- $own := ternary (include "rollcall.hub.values" . | fromYaml) .Values $isHub -}}
{{- $selector := include (print $part ".selectorLabels") . -}}
{{- $config := include (print $part ".config") . | fromYaml -}}
{{- $mounts := include "rollcall.mounts" (list . $isHub) | fromJsonArray -}}
{{- $labels := deepCopy (.Values.podLabels | default dict) -}}
{{- $annotations := deepCopy (.Values.podAnnotations | default dict) -}}
{{- if and .Values.metrics.annotations (not .Values.podMonitor.enabled) -}}
  {{- /* The usual job for annotated pods copies their labels, so this one names the job. */ -}}
  {{- $labels = merge $labels (dict "job" "rollcall") -}}
  {{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString (int .Values.metrics.port))) -}}
  {{- with include "rollcall.https" (list . "metrics") -}}
    {{- $annotations = merge $annotations (dict "prometheus.io/scheme" .) -}}
  {{- end -}}
{{- end -}}
{{- if $isHub -}}
  {{- $_ := set $annotations "rollcall.dev/probe" "false" -}}
  {{- /* A new hub has to start with changed values, so that a mistake fails `helm upgrade --wait` while the old one goes on. */ -}}
  {{- $_ := set $annotations "checksum/config" (toJson $config | sha256sum) -}}
  {{- /* Its emptyDir would keep its node from being removed, although a successor needs nothing of it. */ -}}
  {{- $annotations = merge $annotations (dict "cluster-autoscaler.kubernetes.io/safe-to-evict" "true") -}}
{{- else if not .Values.cluster.enabled -}}
  {{- $own = set (omit $own "affinity") "affinity" (include "rollcall.agentAffinity" . | fromYaml) -}}
{{- end -}}
metadata:
  labels:
    {{- merge (fromYaml $selector) $labels (.Values.commonLabels | default dict) | toYaml | nindent 4 }}
  {{- with $annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  serviceAccountName: {{ include (print $part ".serviceAccountName") . | toYaml }}
  {{- $ownsAccount := ternary (not $own.serviceAccountName) (include "rollcall.creates" .Values.serviceAccount) $isHub }}
  {{- if not (or .Values.cluster.enabled $ownsAccount) }}
  # {{ title $role }}s need the token, also if their account does not mount it by default.
  automountServiceAccountToken: true
  {{- end }}
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
  {{- if and .Values.hostNetwork (not $isHub) }}
  hostNetwork: true
  dnsPolicy: ClusterFirstWithHostNet
  {{- end }}
  {{- range $key := list "priorityClassName" "imagePullSecrets" "nodeSelector" "affinity" "tolerations" }}
  {{- with get (ternary $root.Values $own (eq $key "imagePullSecrets")) $key }}
  {{- dict $key . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- $security := deepCopy (.Values.podSecurityContext | default dict) }}
  {{- if .Values.cluster.enabled }}
  {{- $security = merge $security (dict "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch") }}
  automountServiceAccountToken: false
  topologySpreadConstraints:
    {{- range $key := list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
    - topologyKey: {{ $key }}
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- $selector | nindent 10 }}
    {{- end }}
  {{- end }}
  {{- if $isHub }}
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- $selector | nindent 10 }}
      # If the pods that a rollout replaces counted, the new ones could end up on one node.
      matchLabelKeys: [pod-template-hash]
  {{- end }}
  securityContext:
    {{- toYaml $security | nindent 4 }}
  containers:
    - name: rollcall
      image: {{ include "rollcall.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [/rollcall]
      args:
        - run
        - --config=/etc/rollcall/rollcall.yml
        - --data-dir=/data
        - --node-name=$(NODE_NAME)
        {{- if .Values.cluster.enabled }}
        - --expand-env
        {{- end }}
        {{- with .Values.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      env:
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: {{ ternary "metadata.name" "spec.nodeName" (or $isHub .Values.cluster.enabled) }}
        {{- if and (include "rollcall.hub.enabled" .) (not $isHub) }}
        # Not in the configuration, which agents of an older release load during an upgrade.
        - name: ROLLCALL_HAS_HUB
          value: "true"
        {{- if include "rollcall.hub.reports" . }}
        - name: ROLLCALL_REPORT_LEASE
          value: {{ include "rollcall.hub.leasePrefix" . }}$(NODE_NAME)
        - name: ROLLCALL_HUB_LEASE
          value: {{ include "rollcall.hub.fullname" . }}
        - name: ROLLCALL_LOCAL_SERVICE
          value: {{ include "rollcall.localService" . }}.{{ include "rollcall.namespace" . }}
        {{- if .Values.hostNetwork }}
        - name: ROLLCALL_HOST_NETWORK
          value: "true"
        {{- end }}
        {{- end }}
        {{- end }}
        {{- if .Values.cluster.enabled }}
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        {{- end }}
        {{- $address := $config.listen.http }}
        {{- if include "rollcall.https" (list . "http") }}
        {{- $address = printf "https://%s" ($address | default "127.0.0.1:8500" | replace "0.0.0.0:" "127.0.0.1:" | replace "[::]:" "127.0.0.1:") }}
        {{- end }}
        {{- with $address }}
        # For `kubectl exec … /rollcall ls`.
        - name: ROLLCALL_HTTP_ADDR
          value: {{ quote . }}
        {{- end }}
        {{- $isQuiet := and (eq $role "agent") (not .Values.cluster.enabled) (not .Values.probe.enabled) }}
        {{- if and $isQuiet (not (contains "MIMALLOC_PURGE_DELAY" (toJson .Values.extraEnv))) }}
        # Returns free memory to the system at once. A quiet process would otherwise keep it for long.
        - name: MIMALLOC_PURGE_DELAY
          value: "0"
        {{- end }}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - name: metrics
          containerPort: {{ .Values.metrics.port }}
        {{- with and $isHub (include "rollcall.hub.webPort" .) }}
        - name: web
          containerPort: {{ . }}
        {{- end }}
      # Neither probe fails while the API server is away, so its outage restarts no {{ $role }}.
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
        {{- toYaml $own.resources | nindent 8 }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      terminationMessagePolicy: FallbackToLogsOnError
      # Without subPath, which would hide changes from the {{ $role }}.
      volumeMounts:
        - name: config
          mountPath: /etc/rollcall
          readOnly: true
        - name: data
          mountPath: /data
        {{- range $mounts }}
        - name: {{ .name }}
          mountPath: {{ .path }}
          readOnly: true
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - name: config
      configMap:
        name: {{ include (print $part ".fullname") . }}
    {{- if not .Values.cluster.enabled }}
    - name: data
      emptyDir: {}
    {{- end }}
    {{- range $mounts }}
    - name: {{ .name }}
      {{- toYaml .source | nindent 6 }}
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
