{{- /* Refuses values that contradict each other. values.schema.json checks each value alone. This file renders nothing. */}}
{{- $name := include "kserver.name" . }}
{{- $brokers := int .Values.brokers.replicas }}
{{- $voters := include "kserver.voters" . | atoi }}
{{- $external := .Values.external }}

{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$" $name) }}
  {{- fail (printf "the name %q must start with a letter, and have at most 40 letters, digits and hyphens: set fullnameOverride" $name) }}
{{- end }}

{{- if not .Values.controllers.dedicated }}
  {{- if gt $voters $brokers }}
    {{- fail (printf "controllers.replicas=%d needs as many brokers, or controllers.dedicated=true" $voters) }}
  {{- end }}
  {{- range $key, $value := pick .Values.controllers "config" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" }}
    {{- if $value }}{{ fail (printf "controllers.%s needs controllers.dedicated=true" $key) }}{{ end }}
  {{- end }}
{{- end }}

{{- if and .Values.racks.enabled (semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version) }}
  {{- fail (printf "racks.enabled needs Kubernetes 1.34 or later, but this is %s" .Capabilities.KubeVersion.Version) }}
{{- end }}

{{- if not (or .Values.auth.secretName .Values.auth.allowAnonymous) }}
  {{- fail (print "without logins, every pod may read and delete all topics: set auth.secretName, or auth.allowAnonymous=true. "
        "To upgrade a release that has no logins, set the latter: an upgrade cannot add them") }}
{{- end }}
{{- if and (or .Values.auth.users .Values.auth.superUsers) (not .Values.auth.secretName) }}
  {{- fail "auth.users and auth.superUsers need auth.secretName" }}
{{- end }}
{{- $users := list (include "kserver.user" .) }}
{{- range .Values.auth.users }}
  {{- if has .name $users }}{{ fail (printf "auth.users: the user %s is listed twice, or is the user of the nodes" .name) }}{{ end }}
  {{- $users = append $users .name }}
{{- end }}
{{- $openMetrics := include "kserver.enabledEverywhere" (dict "root" . "key" "metrics.allow.anonymous") }}
{{- if .Values.monitoring.secretName }}
  {{- if not .Values.auth.secretName }}{{ fail "monitoring.secretName needs auth.secretName" }}{{ end }}
  {{- $scraper := include "kserver.scraper" . }}
  {{- if has $scraper $users }}{{ fail (printf "auth: %s is the user of the scraper, whom monitoring.secretName adds" $scraper) }}{{ end }}
{{- else if and .Values.auth.secretName .Values.monitoring.serviceMonitor.enabled (not $openMetrics) }}
  {{- fail "the metrics need a login: set monitoring.secretName, or open them to everyone with config: {metrics.allow.anonymous: true}" }}
{{- end }}
{{- if and .Values.tls.externalSecretName (or (not .Values.tls.secretName) (eq $external.type "None")) }}
  {{- fail "tls.externalSecretName needs tls.secretName and external.type" }}
{{- end }}

{{- if and (ne $external.type "LoadBalancer") (or $external.loadBalancerClass $external.loadBalancerSourceRanges) }}
  {{- fail "external.loadBalancerClass and external.loadBalancerSourceRanges need external.type=LoadBalancer" }}
{{- else if eq $external.type "None" }}
  {{- if or $external.host $external.annotations }}{{ fail "external.host and external.annotations need external.type" }}{{ end }}
{{- else if not (or .Values.auth.secretName $external.allowAnonymous) }}
  {{- fail "external.type would open the cluster to anyone who can reach it: set auth.secretName, or external.allowAnonymous=true" }}
{{- else if and (eq $external.type "LoadBalancer") (not (contains "{id}" $external.host)) }}
  {{- fail "external.type=LoadBalancer needs a host name for each broker: set external.host, as in kafka-{id}.example.com" }}
{{- else if and .Values.tls.secretName (not $external.host) }}
  {{- fail "with TLS, brokers must advertise a name that is in their certificate: set external.host" }}
{{- else if and (eq $external.type "NodePort") (eq $external.trafficPolicy "Local") $external.host (not (contains "{id}" $external.host)) }}
  {{- fail "external.trafficPolicy=Local reaches a broker only through its own machine: put {id} in external.host" }}
{{- end }}

{{- $controllers := dict "root" . "role" (.Values.controllers.dedicated | ternary "controller" "broker") }}
{{- $survivors := list }}
{{- range include "kserver.replicas" $controllers | atoi | until }}
  {{- $survivors = append $survivors (print (include "kserver.set" $controllers) "-" .) }}
{{- end }}
{{- if and (or .Values.recovery.pod .Values.recovery.confirm) (not (has .Values.recovery.pod $survivors)) }}
  {{- fail (printf "recovery.pod must name a surviving controller, one of %s" (join ", " $survivors)) }}
{{- end }}

{{- range .Values.extraEnv }}
  {{- if regexMatch "^(KSERVER_|KAFKA_|POD_NAME$)" .name }}
    {{- fail (printf "extraEnv: %s could override the chart's settings: use another name, and refer to it in config as ${env:NAME}" .name) }}
  {{- end }}
{{- end }}

{{- /* Keys that are the chart's even if it does not write them. */}}
{{- $reserved := list "broker.id" "log.dir" "metadata.log.dir" "security.inter.broker.protocol" "controller.quorum.voters"
      "controller.quorum.bootstrap.servers" "controller.quorum.auto.join.enable" "log.journal.dir" }}
{{- $secret := `(password|passphrase|\.secret|secret\.(access\.)?key|jaas\.config|keystore\.key|scram\.users)$` }}
{{- range $role := include "kserver.roles" . | splitList "," }}
  {{- $pod := dict "root" $ "role" $role "index" 0 }}
  {{- $own := print "\n" (include "kserver.ownSettings" $pod) }}
  {{- $settings := include "kserver.userSettings" $pod | fromYaml }}
  {{- range $key, $value := $settings }}
    {{- if or (has $key $reserved) (contains (print "\n" $key "=") $own) }}
      {{- fail (printf "config: the chart sets %s from its other values" $key) }}
    {{- else if and $value (regexMatch $secret $key) (not (regexMatch `\$\{[^}:]+:` $value)) }}
      {{- fail (printf "config: %s would put a secret into a ConfigMap: pass it through extraEnv, and write ${env:NAME}" $key) }}
    {{- else if and (hasSuffix "replication.factor" $key) (gt (atoi $value) $brokers) }}
      {{- fail (printf "config: %s=%s needs more brokers than brokers.replicas=%d" $key $value $brokers) }}
    {{- end }}
  {{- end }}
  {{- if gt (get $settings "min.insync.replicas" | atoi) $brokers }}
    {{- fail (printf "config: min.insync.replicas needs more brokers than brokers.replicas=%d" $brokers) }}
  {{- end }}
{{- end }}
