# The image of the operator, which has the brokers and Kafka's tools in it too.
image:
  repository: localhost/odradek
  # Empty: the appVersion of this chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of the Secrets with which the image is pulled.
  pullSecrets: []

# One operator works. The others are on standby and take over if it stops.
replicas: 1

# Where the operator looks for resources: in all namespaces (Cluster) or in its own (Namespace). Two
# releases must not look in the same namespace.
scope: Cluster

crds:
  # Installs the custom resources with the chart. Helm refuses those that kubectl or a release of another
  # name has installed: switch this off then.
  install: true

nodes:
  # Lets the operator read the zones of the nodes, to spread brokers over them. Without it, zones can be
  # listed in each KafkaCluster.
  read: true

volumes:
  # Lets the operator replace a lost volume: it may set PersistentVolumes to Retain, and delete volume
  # claims. Needs nodes.read.
  replace: true

alerts:
  # Creates a PrometheusRule, and a PodMonitor for the operator. Needs the Prometheus operator.
  enabled: false
  # The labels by which your Prometheus selects both.
  labels: {}

resources:
  requests: {cpu: 100m, memory: 32Mi}
  limits: {memory: 128Mi}

nodeSelector: {}
tolerations: []
affinity: {}
