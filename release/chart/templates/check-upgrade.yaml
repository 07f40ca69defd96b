{{- /* Refuses what the objects in Kubernetes show to be wrong, such as changes that the cluster would not survive. Renders nothing. */}}
{{- $name := include "kserver.name" . }}
{{- $before := include "kserver.installedLayout" . | fromJson }}
{{- $now := include "kserver.layout" . | fromJson }}

{{- range $what, $was := $before.fixed }}
  {{- if ne $was (get $now.fixed $what) }}
    {{- fail (printf "%s cannot change from %v to %v: updated pods could not reach the others" $what $was (get $now.fixed $what)) }}
  {{- end }}
{{- end }}
{{- /* The nodes of an installed cluster keep such a password: with another one, updated pods could not log in to the others. */}}
{{- if and .Values.auth.secretName (not $before) }}
  {{- if lookup "v1" "Secret" .Release.Namespace .Values.auth.secretName | dig "data" "password" "" | b64dec | regexMatch `[\r\n]` }}
    {{- fail (printf "auth.secretName: the password in the Secret %s has a line break: create it with --from-literal" .Values.auth.secretName) }}
  {{- end }}
{{- end }}
{{- if lt (int $now.voters) (int $before.voters) }}
  {{- fail (printf "the number of voters cannot shrink from %v to %v: keep controllers.replicas, and enough brokers for them"
        $before.voters $now.voters) }}
{{- end }}

{{- range $set := (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
  {{- $label := $set.metadata.labels | default dict }}
  {{- $storage := dig "metadata" "annotations" "kserver/storage" "" $set }}
  {{- if and $storage (eq (get $label "app.kubernetes.io/instance") $.Release.Name) (eq (get $label "app.kubernetes.io/name") $.Chart.Name) }}
    {{- $role := get $label "app.kubernetes.io/component" }}
    {{- if ne $set.metadata.name (include "kserver.set" (dict "root" $ "role" $role)) }}
      {{- fail (printf "fullnameOverride cannot change to %s: the pods would start with empty volumes" $name) }}
    {{- else if ne $storage (get $.Values (print $role "s") | dig "storage" dict | toJson) }}
      {{- fail (printf "%ss.storage cannot change from %s, because Kubernetes does not update the volumes of a StatefulSet. %s%s" $role $storage
            "To grow them, resize each PersistentVolumeClaim, and repeat this upgrade after: kubectl delete statefulset --cascade=orphan "
            $set.metadata.name) }}
    {{- else if ne (dig "metadata" "annotations" "kserver/journal" "" $set) (get $.Values (print $role "s") | include "kserver.journal") }}
      {{- fail (printf "%ss.journal cannot change, because Kubernetes does not update the volumes of a StatefulSet. %s%s" $role
            "Read about the journal's volume in the manual, and repeat this upgrade after: kubectl delete statefulset --cascade=orphan "
            $set.metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}
