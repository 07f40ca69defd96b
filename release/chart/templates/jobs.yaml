{{- $name := include "kserver.name" . }}
{{- $now := int .Values.brokers.replicas }}
{{- /* The StatefulSet may have been scaled by hand, or deleted to grow its volumes, so the ConfigMap counts too. */}}
{{- $recorded := include "kserver.installedLayout" . | fromJson | dig "brokers" 0 | int }}
{{- $before := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | max $recorded | int }}

{{- if $before }}
{{- /* Brokers that leave are emptied while they still run, and unregistered when they have stopped. */}}
{{- $leaving := untilStep $now $before 1 }}
{{- /* The drain runs before this upgrade has created any Service. */}}
{{- $headless := not (lookup "v1" "Service" .Release.Namespace (print $name "-0")) }}
{{- include "kserver.decommission"
      (dict "root" . "name" "drain" "hook" "pre-upgrade" "retries" 1 "ids" $leaving "flags" list "headless" $headless) }}
{{- include "kserver.decommission"
      (dict "root" . "name" "unregister" "hook" "post-upgrade" "retries" 6 "ids" $leaving "flags" (list "--wait-for-stop")) }}
{{- /* A broker that returns is still draining if it was never unregistered. */}}
{{- include "kserver.decommission"
      (dict "root" . "name" "rejoin" "hook" "post-upgrade" "retries" 6 "ids" (untilStep $before $now 1) "flags" (list "--cancel")) }}
{{- end }}

{{- $wait := dict "name" "wait" "args" (list "cluster" "health" "--wait") }}
{{- $users := include "kserver.users" . | fromJsonArray }}
{{- if and $users (not .Values.recovery.pod) }}
{{- $args := list "apply" "--file=/etc/kserver/users.yaml" "--password-dir=/run/secrets/kserver/users" }}
{{- $commands := list (dict "name" "users" "args" $args "users" $users) }}
{{- include "kserver.job" (dict "root" . "name" "users" "hook" "post-install,post-upgrade" "retries" 6 "first" $wait "commands" $commands) }}
{{- end }}

{{- if and (.Values.apply).file (not .Values.recovery.pod) }}
{{- $args := list "apply" "--file=/etc/kserver/apply.yaml" }}
{{- range .Values.apply.prune }}{{ $args = append $args (print "--prune=" .) }}{{ end }}
{{- range .Values.apply.prefixes }}{{ $args = append $args (print "--prefix=" .) }}{{ end }}
{{- $commands := list (dict "name" "apply" "args" $args) }}
{{- include "kserver.job"
      (dict "root" . "name" "apply" "hook" "post-install,post-upgrade" "retries" 2 "first" $wait "commands" $commands) }}
{{- end }}
