{{- range $role := include "kserver.roles" . | splitList "," }}
{{- $set := dict "root" $ "role" $role }}
{{- $group := get $.Values (print $role "s") }}
{{- $broker := eq $role "broker" }}
{{- $external := and $broker (ne $.Values.external.type "None") }}
{{- $recovering := and $.Values.recovery.pod (or (not $broker) (not $.Values.controllers.dedicated)) }}
{{- $selector := include "kserver.roleSelector" $set | fromYaml }}
{{- /* Changed settings restart the pods. A change of lost.log.dirs must not: its pod is down, and restarts by itself. */}}
{{- $settings := include "kserver.properties" (dict "root" $ "role" $role "index" 0 "omit" "lost.log.dirs") }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "kserver.metadata" (dict "root" $ "name" (include "kserver.set" $set) "labels" $selector) | nindent 2 }}
  annotations:
    kserver/storage: {{ toJson $group.storage | quote }}
    {{- with include "kserver.journal" $group }}
    kserver/journal: {{ quote . }}
    {{- end }}
spec:
  replicas: {{ include "kserver.replicas" $set }}
  serviceName: {{ include "kserver.name" $ }}-nodes
  # No pod becomes ready without a quorum, so all must start at once. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    {{- if $recovering }}
    type: OnDelete
    {{- else }}
    type: RollingUpdate
    # These are the defaults. They are spelled out so that Helm owns them, and removes them for OnDelete.
    rollingUpdate: {partition: 0, maxUnavailable: 1}
    {{- end }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (dict) $selector $.Values.podLabels | toYaml | nindent 8 }}
      annotations: {{- merge (dict "kserver/settings" (sha256sum $settings)) $.Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "kserver.podSpec" $set | nindent 6 }}
      terminationGracePeriodSeconds: {{ int $.Values.terminationGracePeriodSeconds }}
      affinity:
        {{- if $group.affinity }}
        {{- toYaml $group.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- toYaml $selector | nindent 20 }}
        {{- end }}
      {{- if $group.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml $group.topologySpreadConstraints | nindent 8 }}
      {{- else if $.Values.racks.enabled }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- toYaml $selector | nindent 14 }}
      {{- end }}
      {{- if $recovering }}
      # Only the chosen pod has this file, so the others just start.
      initContainers:
        - name: recover
          args: [cluster, recover, "--request-file=/etc/kserver/$(POD_NAME).recovery"{{ if $.Values.recovery.confirm }}, --yes{{ end }}]
          {{- include "kserver.node" $set | nindent 10 }}
      {{- end }}
      containers:
        - name: kserver
          {{- include "kserver.node" $set | nindent 10 }}
          ports:
            - {name: metrics, containerPort: 9404}
            {{- if include "kserver.scrapesTLS" $ }}
            - {name: https-metrics, containerPort: 9405}
            {{- end }}
            {{- if $broker }}
            - {name: client, containerPort: 9092}
            - {name: internal, containerPort: 9091}
            {{- end }}
            {{- if or (not $broker) (not $.Values.controllers.dedicated) }}
            - {name: controller, containerPort: 9093}
            {{- end }}
            {{- if $external }}
            - {name: external, containerPort: 9094}
            {{- end }}
          # /livez also passes while the node waits for its cluster.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 600
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # An update or an eviction takes the next pod only when the replicas of this one are in sync.
          readinessProbe:
            httpGet: {path: /readyz/in-sync, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 7
      volumes:
        {{- include "kserver.volumes" (dict "root" $ "tlsKeys" (list "tls.crt" "tls.key" "ca.crt")) | nindent 8 }}
        {{- if and $external $.Values.tls.externalSecretName }}
        {{- $volume := dict "name" "external-tls" "secret" $.Values.tls.externalSecretName "keys" (list "tls.crt" "tls.key") }}
        {{- include "kserver.secretVolume" $volume | nindent 8 }}
        {{- end }}
        {{- with $.Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    {{- $claims := dict "data" $group.storage }}
    {{- if include "kserver.journal" $group }}{{ $_ := set $claims "journal" $group.journal }}{{ end }}
    {{- range $name, $claim := $claims }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: {{ $name }}}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $claim.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote $claim.size }}}
    {{- end }}
{{- if $.Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "kserver.metadata" (dict "root" $ "name" (include "kserver.set" $set)) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
{{- end }}
{{- end }}
