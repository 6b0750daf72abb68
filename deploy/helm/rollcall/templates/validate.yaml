{{- /* Renders nothing. Refuses values that values.schema.json allows, but that cannot work together. */ -}}
{{- $config := include "rollcall.config" . | fromYaml -}}

{{- range $key, $_ := include "rollcall.ownLabels" . | fromYaml -}}
  {{- if hasKey ($.Values.commonLabels | default dict) $key -}}
    {{- fail (printf "commonLabels: %s is set by the chart; remove it" $key) -}}
  {{- end -}}
{{- end -}}

{{- /* The daemon refuses a repeated option, and other objects depend on the rest. */ -}}
{{- $reserved := dict
  "-c" "use config"
  "--config" "use config"
  "--data-dir" "remove it"
  "--node-name" "remove it"
  "--http" "use config.listen.http"
  "--grpc" "use config.listen.grpc"
  "--dns" "use config.listen.dns"
  "--insecure" "use config.insecure"
-}}
{{- if .Values.cluster.enabled -}}
  {{- $_ := set $reserved "--expand-env" "remove it" -}}
{{- end -}}
{{- range .Values.extraArgs -}}
  {{- $option := regexFind "^(-c|--[^= ]+)" . -}}
  {{- with get $reserved $option -}}
    {{- fail (printf "extraArgs: %s is set by the chart; %s" $option .) -}}
  {{- end -}}
{{- end -}}

{{- /* With auth, the daemon does not start if other hosts would send it their tokens in clear. */ -}}
{{- if and (kindIs "map" $config.auth) (not $config.insecure) -}}
  {{- range $listener, $_ := omit (include "rollcall.openPorts" . | fromYaml) "dns" -}}
    {{- if not (include "rollcall.https" (list $ $listener)) -}}
      {{- fail (printf "config.auth needs TLS on the listener %s, which other pods reach; set config.tls, with %s in config.tls.listeners if that is given, or config.insecure=true" $listener $listener) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- /* Shortening a name of 63 characters that ends in -hub, and adding -hub, gives the same name. */ -}}
{{- if include "rollcall.hub.enabled" . -}}
  {{- range $name := list "name" "fullname" -}}
    {{- if eq (include (print "rollcall." $name) $) (include (print "rollcall.hub." $name) $) -}}
      {{- fail (printf "the hub would have the agents' name; set a shorter %sOverride" $name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if and (not (include "rollcall.hub.enabled" .)) (or (.Values.hub).secrets ((.Values.hub).service).enabled) -}}
  {{- fail "hub.secrets and hub.service need the hub, which is off; without it, name the Secrets in `secrets`" -}}
{{- end -}}

{{- if eq (include "rollcall.hub.webPort" .) (toString (int .Values.metrics.port)) -}}
  {{- fail "hub.service takes that port of the hub's pods; choose another metrics.port" -}}
{{- end -}}

{{- /* The agents' admission policy would keep the hub from its own Lease, so that none would lead. */ -}}
{{- if and (include "rollcall.hub.reports" .) (eq (include "rollcall.serviceAccountName" .) (include "rollcall.hub.serviceAccountName" .)) -}}
  {{- fail "hub.reports needs the hub and the agents to have different service accounts; change hub.serviceAccountName, or set hub.reports=false" -}}
{{- end -}}

{{- if and (.Values.networkPolicy).enabled .Values.hostNetwork -}}
  {{- fail "networkPolicy.enabled has no effect on pods with hostNetwork; use the nodes' firewall" -}}
{{- end -}}
