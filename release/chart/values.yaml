# The values of the kserver chart. docs/kubernetes.md in the manual explains how to use them.

# The name of all objects, and the host name that clients connect to. Defaults to the name of the release.
fullnameOverride: ""
# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
# If true, each pod has a Service, and advertises its name, as in kafka-0.NAMESPACE.svc.cluster.local. If false, it advertises its own
# name, as in kafka-0.kafka-nodes.NAMESPACE.svc.cluster.local, and is unreachable after a restart until DNS caches expire.
# auto means true, except with TLS, where the certificate must have these names first.
stableAddresses: auto

image:
  # Where you have copied the image to.
  repository: kserver
  # Defaults to the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Settings of all nodes, with Kafka's keys, such as "log.retention.hours: 24". Pass secrets through extraEnv or extraVolumes,
# as ${env:NAME} or ${dir:PATH:FILE}.
config: {}

brokers:
  # The number of brokers. The node id of a broker is the number in the name of its pod.
  replicas: 3
  # Settings of these pods only.
  config: {}
  storage:
    size: 100Gi
    # Defaults to the default storage class.
    className: ""
  # A second, small volume for the commit journal (log.journal.dir). Without it, small batches get only a part of the bandwidth
  # of the first volume. It needs as much bandwidth as that volume, and must hold log.journal.max.bytes (256 MiB).
  journal:
    enabled: false
    size: 1Gi
    className: ""
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  # By default, the pods prefer different machines.
  affinity: {}
  # With racks, the default is to spread the pods evenly over the zones.
  topologySpreadConstraints: []

controllers:
  # The number of voters: 1, 3, 5 or 7. It can grow, but not shrink. auto means 3, or 1 if the voters are brokers and there are
  # fewer than three.
  replicas: auto
  # If false, the first brokers are the voters. If true, the voters have their own pods, with node ids from 1000.
  dedicated: false
  # The remaining values are for those pods, and have the same meaning as under brokers.
  config: {}
  storage:
    size: 10Gi
    className: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  topologySpreadConstraints: []

racks:
  # Sets broker.rack to the pod's label topology.kubernetes.io/zone. Kubernetes copies the label from the machine: by default
  # since 1.35, and with the feature gate PodTopologyLabelsAdmission in 1.34. A broker without the label does not start.
  enabled: false

tls:
  # A Secret with tls.crt, tls.key and ca.crt. It enables TLS on all listeners.
  secretName: ""
  # A Secret with tls.crt and tls.key for the external listener. Defaults to secretName.
  externalSecretName: ""

auth:
  # A Secret with the key "password". It enables SCRAM-SHA-512 and ACLs on all listeners. The nodes and the chart's Jobs
  # authenticate with this password, as the super user that username names. The manual says how to change both without an outage.
  secretName: ""
  # Allows a cluster without secretName. Every pod that can reach it may then read, write and delete all topics.
  allowAnonymous: false
  username: admin
  # Users that each install and upgrade adds or updates: {name: alice, secretName: alice, key: password}. The key is optional.
  users: []
  # More super users, such as "User:alice".
  superUsers: []

# Access from outside Kubernetes, through one Service for each broker.
external:
  # None, NodePort or LoadBalancer.
  type: None
  # The host name that a broker advertises. {id} stands for its node id, as in "kafka-{id}.example.com". With NodePort and without
  # TLS, it defaults to the IP address of the pod's machine.
  host: ""
  # For NodePort: the port of broker 0. The other brokers use the following ports.
  firstNodePort: 30092
  # For LoadBalancer: the port of all brokers, the class of the load balancers, and the client networks that they accept.
  port: 9094
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  # Local preserves the IP addresses of clients.
  trafficPolicy: Cluster
  # Annotations of the Services. {id} stands for the node id.
  annotations: {}
  # Allows external access to a cluster with auth.allowAnonymous.
  allowAnonymous: false

podDisruptionBudget:
  # Allows Kubernetes to evict only one broker, and one dedicated controller, at a time.
  enabled: true

monitoring:
  # With auth.secretName, the metrics need a login. This is a Secret with the key "password". Each install and upgrade gives that
  # password to the user prometheus, who may describe the cluster. With TLS, that user scrapes https:// on port 9405.
  secretName: ""
  # The next two need the Prometheus Operator. Set the labels that your Prometheus or Grafana selects.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  # The alerts cover all kserver clusters that a Prometheus scrapes, so one release is enough.
  rules:
    enabled: false
    labels: {}
  # A ConfigMap for Grafana's dashboard sidecar.
  dashboard:
    enabled: false
    labels: {grafana_dashboard: "1"}

# For a cluster that has permanently lost the majority of its voters. Read the manual first.
recovery:
  # A surviving controller. When you delete this pod, its successor runs "kserver cluster recover" before it starts.
  pod: ""
  # If false, the command only prints its plan.
  confirm: false
  # 1 for the first recovery of this cluster, 2 for the second, and so on. Each is made only once, however often the pod restarts.
  number: 1

# Topics, ACLs and quotas. A Job runs "kserver apply" after each install and upgrade.
apply:
  # The text of the file, as in: --set-file apply.file=cluster.yaml
  file: ""
  # The kinds to delete if the file does not list them: topics, settings, acls, quotas.
  prune: []
  # If not empty, the file is a team's: the Job refuses everything outside these prefixes, as in kserver apply --prefix.
  prefixes: []

# The Jobs that drain brokers, add users and apply the file. They use the nodeSelector and tolerations of the brokers.
jobs:
  resources:
    requests: {cpu: 10m, memory: 64Mi}

# For the pods of brokers and controllers.
log:
  level: info
  format: text
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
terminationGracePeriodSeconds: 90

# For all pods. No pod uses the Kubernetes API, so the service account needs no permissions.
serviceAccountName: ""
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
