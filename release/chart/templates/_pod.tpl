{{/* Parts of pods. */}}

{{/* Takes root and role. */}}
{{- define "kserver.podSpec" -}}
{{- $values := .root.Values }}
{{- $group := get $values (print .role "s") }}
{{- $context := dict }}
{{- range $key, $value := $values.podSecurityContext }}
  {{- if not (kindIs "invalid" $value) }}{{ $_ := set $context $key $value }}{{ end }}
{{- end -}}
automountServiceAccountToken: false
enableServiceLinks: false
# With the default of 5, the name of a Service would first be tried with every search domain, also at the machine's DNS servers.
dnsConfig: {options: [{name: ndots, value: "4"}]}
securityContext: {{- toYaml $context | nindent 2 }}
{{- range $key, $value := merge (pick $values "serviceAccountName" "priorityClassName" "imagePullSecrets") (pick $group "nodeSelector" "tolerations") }}
{{- if $value }}
{{ $key }}: {{- toYaml $value | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kserver.container" -}}
image: {{ include "kserver.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* A volume with some keys of a Secret. Takes name, secret and keys. Kubernetes reports a missing key in the pod's events. */}}
{{- define "kserver.secretVolume" -}}
- name: {{ .name }}
  secret:
    secretName: {{ .secret | quote }}
    defaultMode: 288 # 0440
    items:
      {{- range .keys }}
      - {key: {{ quote . }}, path: {{ quote . }}}
      {{- end }}
{{- end }}

{{/* The volumes with settings and credentials. Takes root, and tlsKeys: the keys to mount from the TLS Secret. */}}
{{- define "kserver.volumes" -}}
- name: config
  configMap: {name: {{ include "kserver.name" .root | quote }}}
{{- if .root.Values.tls.secretName }}
{{ include "kserver.secretVolume" (dict "name" "tls" "secret" .root.Values.tls.secretName "keys" .tlsKeys) }}
{{- end }}
{{- if .root.Values.auth.secretName }}
{{ include "kserver.secretVolume" (dict "name" "auth" "secret" .root.Values.auth.secretName "keys" (list "password")) }}
{{- end }}
{{- end }}

{{- define "kserver.mounts" -}}
- {name: config, mountPath: /etc/kserver, readOnly: true}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /run/secrets/kserver/tls, readOnly: true}
{{- end }}
{{- if .Values.auth.secretName }}
- {name: auth, mountPath: /run/secrets/kserver/auth, readOnly: true}
{{- end }}
{{- end }}

{{/* A container with the settings and the volumes of a node. Takes root and role. */}}
{{- define "kserver.node" -}}
{{- $root := .root }}
{{- $values := .root.Values }}
{{- $group := get $values (print .role "s") }}
{{- $broker := eq .role "broker" }}
{{- $external := and $broker (ne $values.external.type "None") }}
{{- include "kserver.container" $root }}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - {name: KSERVER_CONFIG, value: "/etc/kserver/$(POD_NAME).properties"}
  - {name: KSERVER_LOG_LEVEL, value: {{ $values.log.level }}}
  - {name: KSERVER_LOG_FORMAT, value: {{ $values.log.format }}}
  # For commands that are run with kubectl exec.
  - {name: KSERVER_COMMAND_CONFIG, value: /etc/kserver/client.properties}
  {{- if $broker }}
  - {name: KSERVER_BOOTSTRAP, value: "$(POD_NAME).{{ include "kserver.domain" . }}:9092"}
  {{- else }}
  - {name: KSERVER_BOOTSTRAP, value: {{ include "kserver.bootstrap" . | quote }}}
  {{- end }}
  {{- if include "kserver.journal" $group }}
  # Not in the ConfigMap, which a pod that does not have this volume yet would read too.
  - {name: KSERVER_LOG_JOURNAL_DIR, value: /var/lib/kserver-journal}
  {{- end }}
  {{- if and $values.auth.secretName (ne (include "kserver.user" $root) "admin") }}
  # Not in the ConfigMap, which a pod that still has the previous user's Secret would read too.
  - {name: KSERVER_SASL_JAAS_CONFIG, value: {{ include "kserver.user" $root | include "kserver.jaas" | quote }}}
  {{- end }}
  {{- if and $broker $values.racks.enabled }}
  - name: TOPOLOGY_KUBERNETES_IO_ZONE
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
  {{- end }}
  {{- if and $external (not $values.external.host) }}
  - name: HOST_IP
    valueFrom: {fieldRef: {fieldPath: status.hostIP}}
  {{- end }}
  {{- with $values.extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
resources: {{- toYaml $group.resources | nindent 2 }}
volumeMounts:
  - {name: data, mountPath: /var/lib/kserver}
  {{- if include "kserver.journal" $group }}
  - {name: journal, mountPath: /var/lib/kserver-journal}
  {{- end }}
  {{- include "kserver.mounts" $root | nindent 2 }}
  {{- if and $external $values.tls.externalSecretName }}
  - {name: external-tls, mountPath: /run/secrets/kserver/external-tls, readOnly: true}
  {{- end }}
  {{- with $values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}
