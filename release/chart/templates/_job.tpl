{{/*
A hook that runs kserver commands against the cluster, each in its own container and all at once. Takes root, name, hook, and
commands: a list of dicts with name and args, and optionally users from kserver.users, whose Secrets are mounted in
/run/secrets/kserver/users. If first is set, that command runs before the others. headless is as for kserver.host. A failed Job
is kept for its logs, until the hook runs again.
*/}}
{{- define "kserver.job" -}}
{{- $root := .root }}
{{- $labels := dict "app.kubernetes.io/name" (print $root.Chart.Name "-job") "app.kubernetes.io/instance" $root.Release.Name }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kserver.metadata" (dict "root" $root "name" (print (include "kserver.name" $root) "-" .name)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ .hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: {{ .retries }}
  template:
    metadata:
      labels: {{- merge $labels $root.Values.podLabels | toYaml | nindent 8 }}
      annotations: {{- toYaml $root.Values.podAnnotations | nindent 8 }}
    spec:
      {{- include "kserver.podSpec" (dict "root" $root "role" "broker") | nindent 6 }}
      restartPolicy: Never
      {{- with .first }}
      initContainers: {{- include "kserver.command" (dict "root" $root "command" . "headless" $.headless) | nindent 8 }}
      {{- end }}
      containers:
        {{- range .commands }}{{ include "kserver.command" (dict "root" $root "command" . "headless" $.headless) | nindent 8 }}{{ end }}
      volumes:
        {{- include "kserver.volumes" (dict "root" $root "tlsKeys" (list "ca.crt")) | nindent 8 }}
        {{- range .commands }}
        {{- range .users }}
        {{- include "kserver.secretVolume" (dict "name" .volume "secret" .secretName "keys" (list .key)) | nindent 8 }}
        {{- end }}
        {{- end }}
{{- end }}

{{/* The container of a command. Takes root, command and headless. */}}
{{- define "kserver.command" -}}
{{- $root := .root -}}
- name: {{ .command.name }}
  {{- include "kserver.container" $root | nindent 2 }}
  args: {{ append .command.args "--command-config=/etc/kserver/client.properties" | toJson }}
  env:
    - {name: KSERVER_BOOTSTRAP, value: {{ include "kserver.bootstrap" . | quote }}}
  resources: {{- toYaml $root.Values.jobs.resources | nindent 4 }}
  volumeMounts:
    {{- include "kserver.mounts" $root | nindent 4 }}
    {{- range .command.users }}
    - {name: {{ .volume }}, mountPath: /run/secrets/kserver/users/{{ .volume }}, readOnly: true}
    {{- end }}
{{- end }}

{{/* A hook that runs "kserver cluster decommission" for some brokers. Takes the arguments of kserver.job, and ids and flags. */}}
{{- define "kserver.decommission" -}}
{{- $commands := list }}
{{- range .ids }}
  {{- $args := concat (list "cluster" "decommission" (toString .) "--if-exists") $.flags }}
  {{- $commands = append $commands (dict "name" (print "node-" .) "args" $args) }}
{{- end }}
{{- if $commands }}{{ include "kserver.job" (set . "commands" $commands) }}{{ end }}
{{- end }}
