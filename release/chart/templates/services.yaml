{{- $name := include "kserver.name" . }}
{{- $brokers := include "kserver.roleSelector" (dict "root" . "role" "broker") -}}
# Clients bootstrap here, and then connect to the brokers by their own names.
apiVersion: v1
kind: Service
metadata:
  {{- include "kserver.metadata" (dict "root" . "name" $name) | nindent 2 }}
spec:
  selector: {{- $brokers | nindent 4 }}
  ports:
    - {name: tcp-client, port: 9092, targetPort: client}
    {{- $settings := include "kserver.userSettings" (dict "root" . "role" "broker") | fromYaml }}
    {{- range get $settings "schema.registry.listeners" | nospace | lower | splitList "," }}
    {{- /* A listener on one address, such as 127.0.0.1, is not meant for the Service. */}}
    {{- if regexMatch `^https?://(0\.0\.0\.0|\[::\])?:[0-9]+$` . }}
    {{- $port := splitList ":" . | last }}
    - {name: {{ splitList ":" . | first }}-registry-{{ $port }}, port: {{ $port }}}
    {{- end }}
    {{- end }}
---
# Gives each pod its DNS name. A pod needs the name before it is ready: to form the quorum, and to serve the partitions that it
# leads while others still catch up.
apiVersion: v1
kind: Service
metadata:
  {{- $labels := dict "app.kubernetes.io/component" "nodes" }}
  {{- include "kserver.metadata" (dict "root" . "name" (print $name "-nodes") "labels" $labels) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kserver.selector" . | nindent 4 }}
  ports:
    - {name: tcp-client, port: 9092}
    - {name: tcp-internal, port: 9091}
    - {name: tcp-controller, port: 9093}
    - {name: http-metrics, port: 9404}
    {{- if include "kserver.scrapesTLS" . }}
    - {name: https-metrics, port: 9405}
    {{- end }}
{{- if include "kserver.stableAddresses" . }}
{{- range $role := include "kserver.roles" . | splitList "," }}
{{- $set := dict "root" $ "role" $role }}
{{- range include "kserver.replicas" $set | atoi | until }}
{{- $pod := print (include "kserver.set" $set) "-" . }}
---
# The address that this node advertises. It outlives the pod, so neither nodes nor clients wait for a DNS cache to expire.
apiVersion: v1
kind: Service
metadata:
  {{- include "kserver.metadata" (dict "root" $ "name" $pod) | nindent 2 }}
  # The metadata has this name until the pod has restarted with another. Without it, a rollback would cut the voters off.
  annotations: {helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: Prune=false}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "kserver.roleSelector" $set | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    {{- if eq $role "broker" }}
    - {name: tcp-client, port: 9092}
    - {name: tcp-internal, port: 9091}
    {{- end }}
    {{- if or (ne $role "broker") (not $.Values.controllers.dedicated) }}
    - {name: tcp-controller, port: 9093}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- $external := .Values.external }}
{{- if ne $external.type "None" }}
{{- range $id := int .Values.brokers.replicas | until }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "kserver.metadata" (dict "root" $ "name" (printf "%s-%d-external" $name $id)) | nindent 2 }}
  {{- with $external.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ replace "{id}" (toString $id) $value | toJson }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $external.type }}
  externalTrafficPolicy: {{ $external.trafficPolicy }}
  publishNotReadyAddresses: true
  {{- with $external.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- $brokers | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - name: tcp-external
      port: {{ int $external.port }}
      targetPort: external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $id }}
      {{- end }}
{{- end }}
{{- end }}
