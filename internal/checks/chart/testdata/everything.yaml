# Sets every value, with text that needs quoting.
fullnameOverride: "true"
clusterDomain: k8s.example
image: {repository: "registry.example:5000/kserver", tag: "1.2", pullPolicy: Always}
imagePullSecrets: [{name: "123"}]
config:
  log.retention.bytes: 10000000000
  log.retention.ms: "9223372036854775807"
  log.cleaner.min.cleanable.ratio: 0.25
  auto.create.topics.enable: false
  ssl.principal.mapping.rules: "RULE:^CN=(\\w+) #: {{ \"é\" }}.*$/$1/L,\nDEFAULT"
  ssl.key.password: ${env:KEY_PASSWORD}
brokers:
  replicas: 4
  config: {log.retention.bytes: 0}
  storage: {size: 1.5Ti, className: "no"}
  journal: {enabled: true, size: 2Gi, className: "on"}
  resources: {limits: {memory: 4Gi}}
  nodeSelector: {disk: "yes"}
  tolerations: [{key: kafka, operator: Exists}]
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {team: "007"}}}]
  topologySpreadConstraints: [{topologyKey: rack, maxSkew: 2, whenUnsatisfiable: ScheduleAnyway}]
controllers:
  replicas: 5
  dedicated: true
  config: {num.partitions: 12}
  storage: {size: 1Gi}
racks: {enabled: true}
tls: {secretName: "1", externalSecretName: "2"}
auth:
  secretName: "3"
  users: [{name: "007", secretName: "4", key: "5"}, {name: bob@example.com, secretName: bob}]
  superUsers: ['User:CN=a\, b']
external:
  type: LoadBalancer
  host: kafka-{id}.example.com
  port: 443
  loadBalancerClass: example.com/balancer
  loadBalancerSourceRanges: [192.0.2.0/24]
  trafficPolicy: Local
  annotations: {example.com/hostname: "kafka-{id}.example.com", example.com/note: "a: \"b\"\n# {{ c }}"}
monitoring:
  secretName: "6"
  serviceMonitor: {enabled: true, interval: 15s, labels: {release: "1"}}
  rules: {enabled: true, labels: {release: "1"}}
  dashboard: {enabled: true}
log: {level: debug, format: json}
extraEnv: [{name: KEY_PASSWORD, valueFrom: {secretKeyRef: {name: key, key: password}}}]
extraVolumes: [{name: more, emptyDir: {}}]
extraVolumeMounts: [{name: more, mountPath: /more}]
terminationGracePeriodSeconds: 120
serviceAccountName: default
priorityClassName: system-cluster-critical
podLabels: {team: "007", app.kubernetes.io/component: other}
podAnnotations: {note: "a: b\n---\nc"}
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
