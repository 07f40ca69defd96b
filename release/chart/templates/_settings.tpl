{{/* The properties files. Each pod has its own, so nothing has to be computed when it starts. */}}

{{- define "kserver.protocol" -}}
{{ if .Values.auth.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* A value as text. Helm reads numbers as floats, and would print 1000000 as 1e+06. */}}
{{- define "kserver.text" -}}
{{- if and (kindIs "float64" .) (gt (float64 .) 9e15) }}{{ fail (printf "config: Helm has rounded the number %v: put it in quotes" .) }}{{ end }}
{{- kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{/* The default settings and the user's, as a YAML map of texts. Takes root and role. */}}
{{- define "kserver.userSettings" -}}
{{- $values := .root.Values }}
{{- /* A new cluster needs all its voters at once. Nodes that exit while they wait would restart at different times. */}}
{{- $all := dict "initial.broker.registration.timeout.ms" "2147483647" }}
{{- range list $values.config (get $values (print .role "s")).config }}
  {{- range $key, $value := . }}
    {{- if not (kindIs "invalid" $value) }}{{ $_ := set $all $key (include "kserver.text" $value) }}{{ end }}
  {{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{- define "kserver.user" }}{{ .Values.auth.username | default "admin" }}{{ end }}

{{- define "kserver.scraper" }}prometheus{{ end }}

{{/* Not empty if the scraper has a port with TLS for its password. The probes keep theirs, so that an update does not disturb them. */}}
{{- define "kserver.scrapesTLS" }}{{ if and .Values.monitoring.secretName .Values.tls.secretName }}true{{ end }}{{ end }}

{{/* Not empty if a boolean setting is true on all nodes. Takes root and key. */}}
{{- define "kserver.enabledEverywhere" -}}
{{- $enabled := true }}
{{- range $role := include "kserver.roles" .root | splitList "," }}
  {{- $settings := include "kserver.userSettings" (dict "root" $.root "role" $role) | fromYaml }}
  {{- $enabled = and $enabled (get $settings $.key | lower | eq "true") }}
{{- end }}
{{- if $enabled }}true{{ end }}
{{- end }}

{{/* Takes the name of a user. */}}
{{- define "kserver.jaas" -}}
org.apache.kafka.common.security.scram.ScramLoginModule required username="{{ . }}" password="${secret:/run/secrets/kserver/auth:password}";
{{- end }}

{{/* The settings that the nodes and the commands share. The provider "secret" makes any password safe in a JAAS line. */}}
{{- define "kserver.credentials" -}}
{{- if .Values.tls.secretName }}
ssl.truststore.type=PEM
ssl.truststore.location=/run/secrets/kserver/tls/ca.crt
{{- end }}
{{- if .Values.auth.secretName }}
config.providers.secret.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.secret.param.required=true
config.providers.secret.param.escape=true
{{- end }}
{{- end }}

{{- define "kserver.clientProperties" -}}
security.protocol={{ include "kserver.protocol" . }}
{{- if .Values.auth.secretName }}
sasl.mechanism=SCRAM-SHA-512
config.providers=secret
sasl.jaas.config={{ include "kserver.user" . | include "kserver.jaas" }}
{{- end }}
{{- include "kserver.credentials" . }}
{{- end }}

{{/* The settings that follow from the chart's values. Takes root, role and index. */}}
{{- define "kserver.ownSettings" -}}
{{- $root := .root }}
{{- $values := .root.Values }}
{{- $broker := eq .role "broker" }}
{{- $controller := or (not $broker) (not $values.controllers.dedicated) }}
{{- $external := and $broker (ne $values.external.type "None") }}
{{- $racks := and $broker $values.racks.enabled }}
{{- $host := include "kserver.host" . }}
{{- $protocol := include "kserver.protocol" $root }}

{{- $roles := list }}
{{- $listeners := list }}
{{- $advertised := list }}
{{- if $broker }}
  {{- $roles = append $roles "broker" }}
  {{- $listeners = list "CLIENT://:9092" "INTERNAL://:9091" }}
  {{- $advertised = list (printf "CLIENT://%s:9092" $host) (printf "INTERNAL://%s:9091" $host) }}
{{- end }}
{{- if $controller }}
  {{- $roles = append $roles "controller" }}
  {{- $listeners = append $listeners "CONTROLLER://:9093" }}
  {{- $advertised = append $advertised (printf "CONTROLLER://%s:9093" $host) }}
{{- end }}
{{- if $external }}
  {{- $listeners = append $listeners "EXTERNAL://:9094" }}
  {{- $advertised = append $advertised (print "EXTERNAL://" (include "kserver.externalAddress" .)) }}
{{- end }}

{{- $voters := list }}
{{- range include "kserver.voters" $root | atoi | until }}
  {{- $voter := dict "root" $root "role" ($values.controllers.dedicated | ternary "controller" "broker") "index" . }}
  {{- $voters = append $voters (printf "%s@%s:9093" (include "kserver.nodeID" $voter) (include "kserver.host" $voter)) }}
{{- end -}}

node.id={{ include "kserver.nodeID" . }}
process.roles={{ join "," $roles }}
log.dirs=/var/lib/kserver
listeners={{ join "," $listeners }}
advertised.listeners={{ join "," $advertised }}
listener.security.protocol.map=CLIENT:{{ $protocol }},INTERNAL:{{ $protocol }},CONTROLLER:{{ $protocol }},EXTERNAL:{{ $protocol }}
controller.listener.names=CONTROLLER
metrics.listeners=http://:9404{{ if include "kserver.scrapesTLS" $root }},https://:9405{{ end }}
cluster.initial.controllers={{ join "," $voters }}
config.providers=env,file,dir{{ if $values.auth.secretName }},secret{{ end }}{{ if $racks }},label{{ end }}
{{- if $broker }}
inter.broker.listener.name=INTERNAL
{{- end }}
{{- /* This adds voters when their number grows, and after a recovery. */}}
{{- if and $controller (lt .index (len $voters)) }}
controller.quorum.auto.join.enable=true
{{- end }}
{{- if $racks }}
config.providers.label.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.label.param.required=true
broker.rack=${label:TOPOLOGY_KUBERNETES_IO_ZONE}
{{- end }}
{{- include "kserver.credentials" $root }}
{{- if $values.tls.secretName }}
ssl.keystore.type=PEM
ssl.keystore.location=/run/secrets/kserver/tls
{{- end }}
{{- if and $external $values.tls.externalSecretName }}
listener.name.external.ssl.keystore.location=/run/secrets/kserver/external-tls
{{- end }}
{{- if $values.auth.secretName }}
sasl.enabled.mechanisms=SCRAM-SHA-512
{{- /* The pod's environment overrides this for another user. */}}
sasl.jaas.config={{ include "kserver.jaas" "admin" }}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users={{ prepend $values.auth.superUsers (include "kserver.user" $root | print "User:") | join ";" | include "kserver.escape" }}
{{- end }}
{{- end }}

{{/* Escapes a value for a properties file. */}}
{{- define "kserver.escape" -}}
{{ . | replace `\` `\\` | replace "\n" `\n` | replace "\r" `\r` }}
{{- end }}

{{/* The file of a pod. Takes root, role and index, and optionally omit: a key to leave out. */}}
{{- define "kserver.properties" -}}
{{ include "kserver.ownSettings" . }}
{{- range $key, $value := omit (include "kserver.userSettings" . | fromYaml) (.omit | default "") }}
{{ $key }}={{ include "kserver.escape" $value }}
{{- end }}
{{- end }}
