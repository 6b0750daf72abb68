{{- $name := include "rollcall.fullname" . -}}
{{- $config := include "rollcall.config" . | fromYaml -}}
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
apiVersion: apps/v1
kind: {{ ternary "StatefulSet" "DaemonSet" .Values.cluster.enabled }}
metadata:
  name: {{ $name }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- include "rollcall.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "rollcall.selectorLabels" . | nindent 6 }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  {{- if .Values.cluster.enabled }}
  replicas: {{ .Values.cluster.replicas }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.cluster.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.cluster.storage }}
  {{- end }}
  updateStrategy:
    {{- if or .Values.cluster.enabled (eq .Values.updateStrategy.type "OnDelete") }}
    type: {{ .Values.updateStrategy.type }}
    {{- else }}
    {{- toYaml .Values.updateStrategy | nindent 4 }}
    {{- end }}
  template:
    metadata:
      labels:
        {{- merge (include "rollcall.selectorLabels" . | fromYaml) $labels (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      {{- with $annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "rollcall.serviceAccountName" . | toYaml }}
      {{- if not (or .Values.cluster.enabled (include "rollcall.creates" .Values.serviceAccount)) }}
      # Agents need the token, also if their account does not mount it by default.
      automountServiceAccountToken: true
      {{- end }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- if .Values.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      {{- range $key := list "priorityClassName" "imagePullSecrets" "nodeSelector" "affinity" "tolerations" }}
      {{- with get $.Values $key }}
      {{- dict $key . | toYaml | nindent 6 }}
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
              {{- include "rollcall.selectorLabels" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      securityContext:
        {{- toYaml $security | nindent 8 }}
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
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: {{ ternary "metadata.name" "spec.nodeName" .Values.cluster.enabled }}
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
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: metrics
              containerPort: {{ .Values.metrics.port }}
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
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          # Without subPath, which would hide changes from the agent.
          volumeMounts:
            - name: config
              mountPath: /etc/rollcall
              readOnly: true
            - name: data
              mountPath: /data
            {{- range $index, $secret := .Values.secrets }}
            - name: secret-{{ $index }}
              mountPath: /secrets/{{ $secret }}
              readOnly: true
            {{- end }}
            {{- range $index, $configMap := .Values.configMaps }}
            - name: configmap-{{ $index }}
              mountPath: /configmaps/{{ $configMap }}
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}
        {{- if not .Values.cluster.enabled }}
        - name: data
          emptyDir: {}
        {{- end }}
        {{- range $index, $secret := .Values.secrets }}
        - name: secret-{{ $index }}
          secret:
            secretName: {{ quote $secret }}
        {{- end }}
        {{- range $index, $configMap := .Values.configMaps }}
        - name: configmap-{{ $index }}
          configMap:
            name: {{ quote $configMap }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
