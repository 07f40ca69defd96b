apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kserver.metadata" (dict "root" . "name" (include "kserver.name" .)) | nindent 2 }}
  annotations:
    # The next upgrade compares its values with these.
    kserver/layout: {{ include "kserver.layout" . | quote }}
data:
  client.properties: {{ include "kserver.clientProperties" . | toYaml | indent 2 | trim }}
  {{- if include "kserver.users" . | fromJsonArray }}
  users.yaml: {{ include "kserver.usersFile" . | toJson }}
  {{- end }}
  {{- with (.Values.apply).file }}
  apply.yaml: {{ toJson . }}
  {{- end }}
  {{- range $role := include "kserver.roles" . | splitList "," }}
  {{- range include "kserver.replicas" (dict "root" $ "role" $role) | atoi | until }}
  {{- $pod := dict "root" $ "role" $role "index" . }}
  {{- $name := print (include "kserver.set" $pod) "-" . }}
  {{ $name }}.properties: {{ include "kserver.properties" $pod | toYaml | indent 2 | trim }}
  {{- if eq $name $.Values.recovery.pod }}
  {{ $name }}.recovery: {{ int $.Values.recovery.number | quote }}
  {{- end }}
  {{- end }}
  {{- end }}
