{{- if .Values.prometheusRule.enabled -}}
{{- $disabled := .Values.prometheusRule.disabled | default dict -}}
{{- $groups := list -}}
{{- $alerts := list -}}
{{- /* The names that the daemon gives the labels of services, such as part_of for app.kubernetes.io/part-of. */ -}}
{{- $names := list -}}
{{- range ((.Values.config | default dict).alerting | default dict).service_labels -}}
  {{- $name := toString . | splitList "/" | last | replace "-" "_" | replace "." "_" -}}
  {{- if not (regexMatch "^[A-Za-z][A-Za-z0-9_]*$" $name) -}}
    {{- fail (printf "config.alerting.service_labels: %q cannot be a label" (toString .)) -}}
  {{- end -}}
  {{- $names = append $names $name -}}
{{- end -}}
{{- /* As in direct alerts, this is the namespace of each alert that has none of its own. */ -}}
{{- $namespace := (((.Values.config | default dict).alerting | default dict).labels | default dict).namespace -}}
{{- range $path, $_ := .Files.Glob "files/alerts/{rollcall,blackbox}*.yml" -}}
  {{- $text := $.Files.Get $path -}}
  {{- with $.Values.prometheusRule.runbookBase -}}
    {{- $text = replace `{{ or $externalLabels.runbook_base "docs/runbooks" }}` (trimSuffix "/" .) $text -}}
  {{- end -}}
  {{- if (($.Values.config | default dict).alerting | default dict).common_labels -}}
    {{- $text = replace "#common_labels " "" $text -}}
  {{- end -}}
  {{- with $names -}}
    {{- $text = replace "team, owner, env, environment, tier" (uniq . | join ", ") $text -}}
  {{- end -}}
  {{- range $group := required (printf "%s has no groups" $path) ($text | fromYaml).groups -}}
    {{- $rules := list -}}
    {{- range $rule := $group.rules -}}
      {{- $alerts = append $alerts $rule.alert -}}
      {{- if and $rule.alert $namespace (not $rule.labels.namespace) -}}
        {{- $_ := set $rule.labels "namespace" (printf "{{ or $labels.namespace %q }}" (toString $namespace)) -}}
      {{- end -}}
      {{- if not (and $rule.alert (get $disabled (toString $rule.alert))) -}}
        {{- $rules = append $rules $rule -}}
      {{- end -}}
    {{- end -}}
    {{- if and $rules (or $.Values.probe.enabled (hasPrefix "rollcall" (base $path))) -}}
      {{- $groups = append $groups (set $group "rules" $rules) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if not $groups -}}
  {{- fail "files/alerts has no rules; run deploy/kubernetes/generate.sh" -}}
{{- end -}}
{{- range $name, $_ := $disabled -}}
  {{- if not (has $name $alerts) -}}
    {{- fail (printf "prometheusRule.disabled: no alert is named %s; there are %s" $name (compact $alerts | uniq | sortAlpha | join ", ")) -}}
  {{- end -}}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "rollcall.fullname" . }}
  namespace: {{ include "rollcall.namespace" . | quote }}
  labels:
    {{- merge (dict) (.Values.prometheusRule.labels | default dict) (include "rollcall.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
