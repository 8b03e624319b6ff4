image:
  # The image of the operator. It also contains the broker and Kafka's tools. New clusters use it
  # too, unless their KafkaCluster names another image.
  repository: localhost/odradek
  # The tag of the image. If empty, the appVersion of this chart is used.
  tag: ""
  # When Kubernetes pulls the image of the operator.
  pullPolicy: IfNotPresent
  # Names of the Secrets for pulling the image.
  pullSecrets: []

# The number of operator pods. One is active. The others are on standby and take over if it stops.
replicas: 1

# The operator watches all namespaces (Cluster) or only its own (Namespace). Two releases must not
# watch the same namespace. Namespace uses a Role instead of a ClusterRole; to avoid every
# ClusterRole, also set nodes.read to false.
scope: Cluster

namespaces:
  # Confines an operator of the scope Cluster to these namespaces, which must exist. It gets a Role in
  # each, and no access to the Secrets and pods of others. If empty, it manages all namespaces.
  managed: []
  # More namespaces, in which it serves only KafkaTopics and KafkaUsers. It may read and write Secrets
  # there, but not list them or create pods. Needs namespaces.managed.
  applications: []

secretBackup:
  # Keeps a copy of each cluster's CA key and passwords in the operator's namespace, so that they
  # survive a deleted namespace. If false, copies that exist are neither used nor deleted.
  enabled: true

crds:
  # Installs the custom resource definitions. Set this to false if kubectl or a release with another
  # name has installed them: Helm refuses to take them over.
  install: true

nodes:
  # Lets the operator read nodes, StorageClasses and PersistentVolumes, to find zones, dead nodes and
  # lost volumes. If false, you can list the zones in each KafkaCluster. An operator that is limited
  # to some namespaces also needs it to read Namespaces and the policies of network plugins.
  read: true

volumes:
  # Lets the operator replace a lost volume, and save the PVs of deleted PVCs: it may list and patch
  # PersistentVolumes, and delete PVCs. Needs nodes.read.
  replace: true

listeners:
  # Lets the operator write Ingresses, for listeners of the type ingress. Whoever may write a
  # KafkaCluster can then claim any host at the ingress controller, with any annotations.
  ingress: false
  # Lets the operator write TLSRoutes, for listeners of the type tlsRoute.
  tlsRoute: false
  # Lets the operator write OpenShift Routes and set their hosts, for listeners of the type route.
  route: false
  # Lets the operator write Certificates of cert-manager, for listeners with certificateIssuer.
  # Whoever may write a KafkaCluster can then ask every ClusterIssuer for any host.
  certManager: false

userRoles:
  # Creates ClusterRoles that aggregate to view, edit and admin. Whoever may edit a namespace can then
  # write its KafkaClusters and the other resources of the operator.
  enabled: false

alerts:
  # Creates a PrometheusRule, and a PodMonitor for the operator. Needs the Prometheus operator.
  enabled: false
  # Labels for the PrometheusRule and the PodMonitor, so that your Prometheus selects them.
  labels: {}

dashboard:
  # Creates a ConfigMap with a dashboard, which the sidecar of Grafana's chart loads.
  enabled: false
  # The namespace of the ConfigMap, if the sidecar watches only its own. If empty, the release's.
  namespace: ""
  # The labels by which the sidecar finds the ConfigMap.
  labels: {grafana_dashboard: "1"}
  # Annotations of the ConfigMap, such as the one that names a folder of Grafana.
  annotations: {}

resources:
  # The resources that the operator requests.
  requests: {cpu: 100m, memory: 32Mi}
  # The limits of the operator.
  limits: {memory: 128Mi}

# The node selector of the operator's pods.
nodeSelector: {}
# The tolerations of the operator's pods.
tolerations: []
# The affinity of the operator's pods.
affinity: {}
# How the operator's pods are spread. A constraint without a labelSelector selects these pods.
topologySpreadConstraints: []
# The priority class of the operator's pods.
priorityClassName: ""

# Labels for the objects of this chart and for the operator's pods, but not for the custom resource
# definitions. The chart's own labels win.
labels: {}
# Annotations of the operator's Deployment.
annotations: {}
# More labels for the operator's pods.
podLabels: {}
# Annotations of the operator's pods.
podAnnotations: {}

# The security context of the operator's pods. Your fields are merged into it, and null removes one.
# It names no user, so the pods run as the one that the platform assigns, or as 10001 of the image.
podSecurityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
# The security context of the operator's container. Your fields are merged into it.
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}

# More environment variables for the operator's container, as in a pod.
env: []
# More volumes for the operator's pods.
extraVolumes: []
# Where the operator's container mounts them.
extraVolumeMounts: []
# More containers for the operator's pods.
extraContainers: []

serviceAccount:
  # Creates the operator's service account. If false, serviceAccount.name names one that exists. The
  # chart gives it the operator's permissions in both cases.
  create: true
  # The name of the service account. If empty, it has the name of the Deployment.
  name: ""
  # Annotations of the service account, if the chart creates it.
  annotations: {}

service:
  # Creates a Service for the operator's metrics, for scrapers that find their targets by Services.
  enabled: false
  # More labels for the Service.
  labels: {}
  # Annotations of the Service.
  annotations: {}
