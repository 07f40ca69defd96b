{{/* Names, labels and addresses. Templates that take a dict get the chart's context as "root". */}}

{{- define "kserver.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The name of a StatefulSet. Takes root, and role: broker or controller. */}}
{{- define "kserver.set" -}}
{{ include "kserver.name" .root }}{{ if eq .role "controller" }}-controller{{ end }}
{{- end }}

{{/* The roles that have a StatefulSet, separated by commas. */}}
{{- define "kserver.roles" -}}
broker{{ if .Values.controllers.dedicated }},controller{{ end }}
{{- end }}

{{- define "kserver.voters" -}}
{{- if ne (toString .Values.controllers.replicas) "auto" }}{{ int .Values.controllers.replicas }}
{{- else if or .Values.controllers.dedicated (ge (int .Values.brokers.replicas) 3) }}3
{{- else }}1
{{- end }}
{{- end }}

{{/* The number of pods. Takes root and role. */}}
{{- define "kserver.replicas" -}}
{{ eq .role "broker" | ternary (int .root.Values.brokers.replicas) (include "kserver.voters" .root) }}
{{- end }}

{{/* Takes role, and index: the number in the pod's name. */}}
{{- define "kserver.nodeID" -}}
{{ eq .role "broker" | ternary 0 1000 | add .index }}
{{- end }}

{{/* "true" if each pod has a Service, and nothing otherwise. With TLS, the certificate may lack the names of these Services. */}}
{{- define "kserver.stableAddresses" -}}
{{- $value := dig "stableAddresses" "auto" .Values.AsMap | toString }}
{{- if or (eq $value "true") (and (eq $value "auto") (not .Values.tls.secretName)) }}true{{ end }}
{{- end }}

{{/* The DNS domain of the nodes. Takes root, and optionally headless, which selects the pods' own names. */}}
{{- define "kserver.domain" -}}
{{- if or .headless (not (include "kserver.stableAddresses" .root)) }}{{ include "kserver.name" .root }}-nodes.{{ end }}
{{- .root.Release.Namespace }}.svc.{{ .root.Values.clusterDomain }}
{{- end }}

{{/* The DNS name of a node. Takes root, role and index, and optionally headless. */}}
{{- define "kserver.host" -}}
{{ include "kserver.set" . }}-{{ .index }}.{{ include "kserver.domain" . }}
{{- end }}

{{/* The addresses of the first brokers. Takes root, and optionally headless. */}}
{{- define "kserver.bootstrap" -}}
{{- $servers := list }}
{{- range min 3 .root.Values.brokers.replicas | int | until }}
  {{- $servers = append $servers (print (include "kserver.host" (dict "root" $.root "role" "broker" "index" . "headless" $.headless)) ":9092") }}
{{- end }}
{{- join "," $servers }}
{{- end }}

{{/* The address of a broker outside Kubernetes. Takes root and index. The brackets allow an IPv6 address. */}}
{{- define "kserver.externalAddress" -}}
{{- $external := .root.Values.external }}
{{- $external.host | replace "{id}" (toString .index) | default "[${env:HOST_IP}]" }}:
{{- eq $external.type "NodePort" | ternary (add $external.firstNodePort .index) (int $external.port) }}
{{- end }}

{{- define "kserver.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The labels of the pods of all nodes. The pods of Jobs do not match them. */}}
{{- define "kserver.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes root and role. */}}
{{- define "kserver.roleSelector" -}}
{{ include "kserver.selector" .root }}
app.kubernetes.io/component: {{ .role }}
{{- end }}

{{/* The name, namespace and labels of an object. Takes root, name, and optionally more labels. */}}
{{- define "kserver.metadata" -}}
{{- $labels := include "kserver.selector" .root | fromYaml }}
{{- $_ := set $labels "app.kubernetes.io/version" .root.Chart.AppVersion }}
{{- $_ = set $labels "app.kubernetes.io/managed-by" .root.Release.Service -}}
name: {{ .name | quote }}
namespace: {{ .root.Release.Namespace | quote }}
labels: {{- merge $labels (.labels | default dict) | toYaml | nindent 2 }}
{{- end }}
