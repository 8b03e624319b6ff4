# A cluster with an audit log, a topic policy, and ACLs for a group of your directory.
# docs/kubernetes/security.md explains each part.
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaCluster
metadata: {name: ledger}
spec:
  replicas: 3
  storage: {size: 10Gi}
  authorization: {enabled: true}
  # The events are deleted with their pod, unless a log collector runs.
  audit: {enabled: true}
  topicPolicy: {namePattern: '[a-z]+\..+', minReplicationFactor: 3, minInSyncReplicas: 2, maxPartitions: 100}
  listeners:
    - {name: apps, port: 9092, tls: true, authentication: tls}
    - name: people
      port: 9094
      tls: true
      authentication: oauth
      oauth:
        issuer: https://login.example.com
        jwksUrl: https://login.example.com/keys
        audiences: [kafka]
        groupsClaim: groups
---
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaUser
metadata: {name: analysts}
spec:
  cluster: ledger
  authentication: external
  group: analysts
  acls:
    - {resource: topic, prefix: sales., operations: [Read]}
    - {resource: group, prefix: analysts-, operations: [Read]}
