{{- $name := include "kserver.name" . }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
{{- if $.Values.monitoring.secretName }}
---
# The Prometheus Operator reads even the name of a user only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  {{- include "kserver.metadata" (dict "root" $ "name" (print $name "-scraper-name")) | nindent 2 }}
data:
  username: {{ include "kserver.scraper" $ | b64enc }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "kserver.metadata" (dict "root" $ "name" $name "labels" .labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "kserver.selector" $ | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - interval: {{ quote .interval }}
      {{- if include "kserver.scrapesTLS" $ }}
      port: https-metrics
      scheme: https
      tlsConfig:
        ca: {secret: {name: {{ quote $.Values.tls.secretName }}, key: ca.crt}}
        # Prometheus connects to IP addresses. All pods have the same certificate.
        serverName: {{ include "kserver.host" (dict "root" $ "role" "broker" "index" 0) }}
      {{- else }}
      port: http-metrics
      {{- end }}
      {{- with $.Values.monitoring.secretName }}
      basicAuth:
        username: {name: {{ $name }}-scraper-name, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
      relabelings:
        # The alerts and the dashboard tell clusters apart by a job name that starts with "kserver".
        - {action: replace, targetLabel: job, replacement: "kserver/{{ $.Release.Namespace }}/{{ $name }}"}
        # A pod keeps its name when it restarts, but not its IP address.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
{{- with .Values.monitoring.rules }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "kserver.metadata" (dict "root" $ "name" $name "labels" .labels) | nindent 2 }}
spec: {{- $.Files.Get "files/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kserver.metadata" (dict "root" $ "name" (print $name "-dashboard") "labels" .labels) | nindent 2 }}
data:
  kserver.json: {{ $.Files.Get "files/grafana.json" | toJson }}
{{- end }}
{{- end }}
