{{/* What an upgrade needs to know about the installed cluster, as JSON. The values under "fixed" cannot change. */}}
{{- define "kserver.layout" -}}
{{- $fixed := dict
      "controllers.dedicated" .Values.controllers.dedicated
      "clusterDomain" .Values.clusterDomain
      "the security protocol (tls.secretName, auth.secretName)" (include "kserver.protocol" .) }}
{{- dict "brokers" (int .Values.brokers.replicas) "voters" (include "kserver.voters" . | atoi) "fixed" $fixed | toJson }}
{{- end }}

{{/* The layout of the installed cluster. It is empty if there is none, and under "helm template". */}}
{{- define "kserver.installedLayout" -}}
{{ lookup "v1" "ConfigMap" .Release.Namespace (include "kserver.name" .) | dig "metadata" "annotations" "kserver/layout" "{}" }}
{{- end }}

{{/* The size and class of the journal's volume as JSON, or nothing if there is none. Takes the values of brokers or controllers. */}}
{{- define "kserver.journal" -}}
{{ if dig "journal" "enabled" false . }}{{ omit .journal "enabled" | toJson }}{{ end }}
{{- end }}
