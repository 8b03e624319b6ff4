# The image of the operator. It also contains the broker and Kafka's tools.
image:
  repository: localhost/odradek
  # If empty, the appVersion of this chart is used.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of the Secrets for pulling the image.
  pullSecrets: []

# One operator pod is active. The others are on standby and take over if it stops.
replicas: 1

# The operator watches all namespaces (Cluster) or only its own (Namespace). Two releases must not
# watch the same namespace.
scope: Cluster

crds:
  # Installs the custom resource definitions. Set this to false if kubectl or a release with another
  # name has installed them: Helm refuses to take them over.
  install: true

nodes:
  # Lets the operator read the zones of the nodes, to spread brokers over them. If false, you can
  # list the zones in each KafkaCluster.
  read: true

volumes:
  # Lets the operator replace a lost volume: it may set PersistentVolumes to Retain, and delete volume
  # claims. Needs nodes.read.
  replace: true

alerts:
  # Creates a PrometheusRule, and a PodMonitor for the operator. Needs the Prometheus operator.
  enabled: false
  # Labels for the PrometheusRule and the PodMonitor, so that your Prometheus selects them.
  labels: {}

resources:
  requests: {cpu: 100m, memory: 32Mi}
  limits: {memory: 128Mi}

nodeSelector: {}
tolerations: []
affinity: {}
