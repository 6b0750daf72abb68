{{/* Which pods get which Secrets and ConfigMaps, and which receivers the agents therefore lack. */}}

{{/* Those of hub.secrets that the agents do not mount. */}}
{{- define "rollcall.hub.onlySecrets" -}}
{{- $names := (.Values.hub).secrets | default list -}}
{{- range .Values.secrets -}}
  {{- $names = without $names . -}}
{{- end -}}
{{- toJson $names -}}
{{- end }}

{{/* The first of these Secrets whose files a setting names, if any. Takes the list of names and the setting. */}}
{{- define "rollcall.neededSecret" -}}
{{- $text := toJson (last .) -}}
{{- $needed := list -}}
{{- range first . -}}
  {{- if regexMatch (printf `"[./]*/secrets/%s[/"]` (regexQuoteMeta .)) $text -}}
    {{- $needed = append $needed . -}}
  {{- end -}}
{{- end -}}
{{- first $needed | default "" -}}
{{- end }}

{{/*
Removes from the agents' configuration the receivers that need a Secret of the hub alone, and refuses any other
setting that does. Takes the root context and the configuration, and renders nothing.
*/}}
{{- define "rollcall.dropHubsReceivers" -}}
{{- $config := last . -}}
{{- with $secrets := include "rollcall.hub.onlySecrets" (first .) | fromJsonArray -}}
  {{- $kept := list -}}
  {{- $losesSelection := false -}}
  {{- range $index, $webhook := $config.webhooks -}}
    {{- $secret := include "rollcall.neededSecret" (list $secrets $webhook) -}}
    {{- if not $secret -}}
      {{- $kept = append $kept $webhook -}}
    {{- else if eq ($webhook.format | default "transitions" | toString) "transitions" -}}
      {{- fail (printf "config.webhooks[%d] is a webhook of transitions, which the agents send; move the Secret %s from hub.secrets to secrets" $index $secret) -}}
    {{- else if or $webhook.services $webhook.labels -}}
      {{- $losesSelection = true -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := unset $config "webhooks" -}}
  {{- range $kept -}}
    {{- /* A fallback would take the services of the webhooks that are gone for nobody's. */ -}}
    {{- if not (and $losesSelection (kindIs "map" .) .fallback) -}}
      {{- $_ := set $config "webhooks" (append ($config.webhooks | default list) .) -}}
    {{- end -}}
  {{- end -}}
  {{- $alerting := $config.alerting | default dict -}}
  {{- if include "rollcall.neededSecret" (list $secrets (list $config.alertmanagers (pick $alerting "auth" "tls"))) -}}
    {{- $_ := unset $config "alertmanagers" -}}
    {{- $_ := set $config "alerting" (omit $alerting "auth" "tls") -}}
  {{- end -}}
  {{- range $key, $setting := $config -}}
    {{- with include "rollcall.neededSecret" (list $secrets $setting) -}}
      {{- fail (printf "config.%s is for the agents too; move the Secret %s from hub.secrets to secrets" $key .) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/*
The Secrets and ConfigMaps of a pod, each with its `name`, `path` and `source`. Takes the root context and whether it is the hub's.

The hub leaves out what only the agents' settings name. What no setting names may be for a command or for another file, and stays.
*/}}
{{- define "rollcall.mounts" -}}
{{- $root := first . -}}
{{- $values := $root.Values -}}
{{- $secrets := $values.secrets | default list -}}
{{- $ofAgents := "" -}}
{{- $ofHub := "" -}}
{{- if last . -}}
  {{- $own := ($values.hub).secrets | default list -}}
  {{- $secrets = concat $secrets $own | uniq -}}
  {{- $ofAgents = toJson (list $values.config $values.probe) -}}
  {{- $ofHub = toJson (list (include "rollcall.hub.config" $root | fromYaml) $values.extraEnv $values.extraArgs) -}}
  {{- range $own -}}
    {{- $ofHub = printf "%s /secrets/%s/" $ofHub . -}}
  {{- end -}}
{{- end -}}
{{- $all := list -}}
{{- range $index, $name := $secrets -}}
  {{- $source := dict "secret" (dict "secretName" $name) -}}
  {{- $all = append $all (dict "name" (printf "secret-%d" $index) "path" (print "/secrets/" $name) "source" $source) -}}
{{- end -}}
{{- range $index, $name := $values.configMaps -}}
  {{- $source := dict "configMap" (dict "name" $name) -}}
  {{- $all = append $all (dict "name" (printf "configmap-%d" $index) "path" (print "/configmaps/" $name) "source" $source) -}}
{{- end -}}
{{- $mounts := list -}}
{{- range $all -}}
  {{- $named := printf "%s[^-.a-z0-9]" (regexQuoteMeta .path) -}}
  {{- if or (regexMatch $named $ofHub) (not (regexMatch $named $ofAgents)) -}}
    {{- $mounts = append $mounts . -}}
  {{- end -}}
{{- end -}}
{{- toJson $mounts -}}
{{- end }}
