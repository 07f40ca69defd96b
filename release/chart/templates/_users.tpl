{{/* The users that the chart manages, as a JSON list. Each has name, secretName, key, and the name of the volume with that Secret. */}}
{{- define "kserver.users" -}}
{{- $listed := .Values.auth.users }}
{{- with .Values.monitoring.secretName }}
  {{- $listed = append $listed (dict "name" (include "kserver.scraper" $) "secretName" .) }}
{{- end }}
{{- $users := list }}
{{- range $i, $user := $listed }}
  {{- $users = append $users (dict "name" .name "secretName" .secretName "key" (.key | default "password") "volume" (print "user-" $i)) }}
{{- end }}
{{- toJson $users }}
{{- end }}

{{/* The file for kserver apply with these users, and with the ACL of the scraper. */}}
{{- define "kserver.usersFile" -}}
users:
{{- range include "kserver.users" . | fromJsonArray }}
  - {name: {{ quote .name }}, password_file: {{ print .volume "/" .key | quote }}, mechanisms: [scram-sha-256, scram-sha-512]}
{{- end }}
{{- /* Where all is open without an ACL, the first one would lock the other users out. */}}
{{- $open := include "kserver.enabledEverywhere" (dict "root" . "key" "allow.everyone.if.no.acl.found") }}
{{- if and .Values.monitoring.secretName (not $open) }}
acls:
  - {principal: {{ print "User:" (include "kserver.scraper" .) | quote }}, resource: cluster, operations: [describe]}
{{- end }}
{{- end }}
