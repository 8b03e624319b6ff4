# A cluster as one would run it for others: TLS, logins and ACLs, resources, a class of disks, and nodes of its own.
# `kubectl explain kafkacluster.spec` tells more about each field. Add your users as in secure.yaml, a bucket for the
# backup (docs/operations/backups.md), and `podMonitor: true` if you run the Prometheus Operator.
#
# chart/production.yaml confines the operator to this cluster's namespace, and to that of an application:
#
#   kubectl create namespace kafka
#   kubectl create namespace shop
#   helm install odradek charts/odradek-operator --namespace odradek --create-namespace \
#     --values examples/chart/production.yaml
#   kubectl apply --namespace kafka --filename examples/production.yaml
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaCluster
metadata: {name: events}
spec:
  replicas: 5
  storage: {size: 500Gi, class: fast}
  authorization: {enabled: true}
  listeners:
    - {name: apps, port: 9092, tls: true, authentication: scram}
  resources:
    requests: {cpu: 2, memory: 8Gi}
    limits: {memory: 8Gi}
  pod:
    nodeSelector: {pool: kafka}
    tolerations: [{key: kafka, operator: Exists}]
  config:
    log.retention.hours: 72
  topicDefaults: {partitions: 12, replicationFactor: 3, minInSyncReplicas: 2}
  topicDeletion: {confirmAbove: 10}
  allowedNamespaces: {topics: [shop], users: [shop]}
  metrics: {namespaces: [monitoring]}
---
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaTopic
metadata: {name: clicks}
spec:
  cluster: events
  partitions: 48
  config: {cleanup.policy: delete, retention.ms: 86400000}
---
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaTopic
metadata: {name: customers}
spec:
  cluster: events
  config: {cleanup.policy: compact}
