apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata: {name: market}
spec:
  kafka:
    jvmOptions: {-Xmx: 1g}
    authorization: {type: simple, superUsers: [CN=auditor]}
    config: {default.replication.factor: 3, min.insync.replicas: 2}
    listeners:
      - {name: tls, port: 9093, type: internal, tls: true, authentication: {type: scram-sha-512}}
      - {name: mutual, port: 9094, type: internal, tls: true, authentication: {type: tls}}
    resources: {requests: {cpu: 100m, memory: 128Mi}}
  entityOperator: {topicOperator: {}, userOperator: {}}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata: {name: stalls, labels: {strimzi.io/cluster: market}}
spec:
  replicas: 3
  roles: [broker]
  storage: {type: jbod, volumes: [{id: 0, type: persistent-claim, size: 1Gi}]}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata: {name: office, labels: {strimzi.io/cluster: market}}
spec:
  replicas: 3
  roles: [controller]
  storage: {type: persistent-claim, size: 1Gi}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata: {name: payments, labels: {strimzi.io/cluster: market}}
spec: {partitions: 6, replicas: 3, config: {min.insync.replicas: 2}}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: till, labels: {strimzi.io/cluster: market}}
spec:
  authentication: {type: scram-sha-512}
  authorization:
    type: simple
    acls: [{resource: {type: topic, name: payments}, operations: [Write]}]
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: auditor, labels: {strimzi.io/cluster: market}}
spec:
  authentication: {type: tls}
