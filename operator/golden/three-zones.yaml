apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
---
apiVersion: v1
data:
  orders-broker-a-0.properties: |
    admin.bootstrap=true
    admin.listener=:9644
    admin.ssl.enable=true
    admin.token.file=/etc/odradek-secrets/admin-token
    advertised.listeners=APPS://orders-broker-a-0.orders-brokers.streams.svc:9094,OUTSIDE://kafka-0.example.com:30101,REPLICATION://orders-broker-a-0.orders-brokers.streams.svc:9091,CONTROLLER://orders-broker-a-0.orders-brokers.streams.svc:9093
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    auto.create.topics.enable=false
    broker.rack=north
    controller.listener.plaintext=refuse
    controller.quorum.bootstrap.servers=orders-brokers.streams.svc:9093
    default.replication.factor=3
    inter.broker.listener.name=REPLICATION
    listener.name.admin.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.apps.ssl.client.auth=required
    listener.name.apps.ssl.crl.location=/etc/odradek-tls/replication/ca.crl
    listener.name.apps.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.apps.ssl.principal.mapping.rules=DEFAULT
    listener.name.apps.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.name.controller.ssl.client.auth=required
    listener.name.controller.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.controller.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.controller.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.name.outside.sasl.enabled.mechanisms=SCRAM-SHA-512
    listener.name.outside.ssl.keystore.location=/etc/odradek-tls/outside
    listener.name.replication.ssl.client.auth=required
    listener.name.replication.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.replication.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.replication.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.security.protocol.map=APPS:SSL,OUTSIDE:SASL_SSL,REPLICATION:SSL,CONTROLLER:SSL
    listeners=APPS://:9094,OUTSIDE://:9095,REPLICATION://:9091,CONTROLLER://:9093
    log.dirs=/var/lib/odradek/data
    log.retention.hours=72
    min.insync.replicas=2
    node.id=0
    num.io.threads=8
    num.partitions=6
    offsets.topic.replication.factor=3
    process.roles=broker,controller
    super.users=User:CN=broker,O=odradek;User:CN=operator,O=odradek;User:admin
  orders-broker-a-1.properties: |
    admin.bootstrap=true
    admin.listener=:9644
    admin.ssl.enable=true
    admin.token.file=/etc/odradek-secrets/admin-token
    advertised.listeners=APPS://orders-broker-a-1.orders-brokers.streams.svc:9094,OUTSIDE://kafka-3.example.com:30104,REPLICATION://orders-broker-a-1.orders-brokers.streams.svc:9091
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    auto.create.topics.enable=false
    broker.rack=north
    controller.listener.plaintext=refuse
    controller.quorum.bootstrap.servers=orders-broker-a-0.orders-brokers.streams.svc:9093,orders-broker-b-0.orders-brokers.streams.svc:9093,orders-broker-c-0.orders-brokers.streams.svc:9093
    default.replication.factor=3
    inter.broker.listener.name=REPLICATION
    listener.name.admin.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.apps.ssl.client.auth=required
    listener.name.apps.ssl.crl.location=/etc/odradek-tls/replication/ca.crl
    listener.name.apps.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.apps.ssl.principal.mapping.rules=DEFAULT
    listener.name.apps.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.name.controller.ssl.client.auth=required
    listener.name.controller.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.controller.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.controller.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.name.outside.sasl.enabled.mechanisms=SCRAM-SHA-512
    listener.name.outside.ssl.keystore.location=/etc/odradek-tls/outside
    listener.name.replication.ssl.client.auth=required
    listener.name.replication.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.replication.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.replication.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.security.protocol.map=APPS:SSL,OUTSIDE:SASL_SSL,REPLICATION:SSL,CONTROLLER:SSL
    listeners=APPS://:9094,OUTSIDE://:9095,REPLICATION://:9091
    log.dirs=/var/lib/odradek/data
    log.retention.hours=72
    min.insync.replicas=2
    node.id=3
    num.io.threads=8
    num.partitions=6
    offsets.topic.replication.factor=3
    process.roles=broker
    super.users=User:CN=broker,O=odradek;User:CN=operator,O=odradek;User:admin
  orders-broker-b-0.properties: |
    admin.bootstrap=true
    admin.listener=:9644
    admin.ssl.enable=true
    admin.token.file=/etc/odradek-secrets/admin-token
    advertised.listeners=APPS://orders-broker-b-0.orders-brokers.streams.svc:9094,OUTSIDE://kafka-1.example.com:30102,REPLICATION://orders-broker-b-0.orders-brokers.streams.svc:9091,CONTROLLER://orders-broker-b-0.orders-brokers.streams.svc:9093
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    auto.create.topics.enable=false
    broker.rack=south
    controller.listener.plaintext=refuse
    controller.quorum.bootstrap.servers=orders-brokers.streams.svc:9093
    default.replication.factor=3
    inter.broker.listener.name=REPLICATION
    listener.name.admin.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.apps.ssl.client.auth=required
    listener.name.apps.ssl.crl.location=/etc/odradek-tls/replication/ca.crl
    listener.name.apps.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.apps.ssl.principal.mapping.rules=DEFAULT
    listener.name.apps.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.name.controller.ssl.client.auth=required
    listener.name.controller.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.controller.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.controller.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.name.outside.sasl.enabled.mechanisms=SCRAM-SHA-512
    listener.name.outside.ssl.keystore.location=/etc/odradek-tls/outside
    listener.name.replication.ssl.client.auth=required
    listener.name.replication.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.replication.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.replication.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.security.protocol.map=APPS:SSL,OUTSIDE:SASL_SSL,REPLICATION:SSL,CONTROLLER:SSL
    listeners=APPS://:9094,OUTSIDE://:9095,REPLICATION://:9091,CONTROLLER://:9093
    log.dirs=/var/lib/odradek/data
    log.retention.hours=72
    min.insync.replicas=2
    node.id=1
    num.io.threads=8
    num.partitions=6
    offsets.topic.replication.factor=3
    process.roles=broker,controller
    super.users=User:CN=broker,O=odradek;User:CN=operator,O=odradek;User:admin
  orders-broker-c-0.properties: |
    admin.bootstrap=true
    admin.listener=:9644
    admin.ssl.enable=true
    admin.token.file=/etc/odradek-secrets/admin-token
    advertised.listeners=APPS://orders-broker-c-0.orders-brokers.streams.svc:9094,OUTSIDE://kafka-2.example.com:30103,REPLICATION://orders-broker-c-0.orders-brokers.streams.svc:9091,CONTROLLER://orders-broker-c-0.orders-brokers.streams.svc:9093
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    auto.create.topics.enable=false
    broker.rack=west
    controller.listener.plaintext=refuse
    controller.quorum.bootstrap.servers=orders-brokers.streams.svc:9093
    default.replication.factor=3
    inter.broker.listener.name=REPLICATION
    listener.name.admin.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.apps.ssl.client.auth=required
    listener.name.apps.ssl.crl.location=/etc/odradek-tls/replication/ca.crl
    listener.name.apps.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.apps.ssl.principal.mapping.rules=DEFAULT
    listener.name.apps.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.name.controller.ssl.client.auth=required
    listener.name.controller.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.controller.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.controller.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.name.outside.sasl.enabled.mechanisms=SCRAM-SHA-512
    listener.name.outside.ssl.keystore.location=/etc/odradek-tls/outside
    listener.name.replication.ssl.client.auth=required
    listener.name.replication.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.replication.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.replication.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.security.protocol.map=APPS:SSL,OUTSIDE:SASL_SSL,REPLICATION:SSL,CONTROLLER:SSL
    listeners=APPS://:9094,OUTSIDE://:9095,REPLICATION://:9091,CONTROLLER://:9093
    log.dirs=/var/lib/odradek/data
    log.retention.hours=72
    min.insync.replicas=2
    node.id=2
    num.io.threads=8
    num.partitions=6
    offsets.topic.replication.factor=3
    process.roles=broker,controller
    super.users=User:CN=broker,O=odradek;User:CN=operator,O=odradek;User:admin
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  minAvailable: 3
  selector:
    matchExpressions:
    - key: kafka.odradek.io/set
      operator: Exists
    - key: statefulset.kubernetes.io/pod-name
      operator: Exists
    matchLabels:
      kafka.odradek.io/cluster: orders
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  clusterIP: None
  ports:
  - appProtocol: tcp
    name: apps
    port: 9094
    targetPort: 9094
  - appProtocol: tcp
    name: outside
    port: 9095
    targetPort: 9095
  - appProtocol: tcp
    name: replication
    port: 9091
    targetPort: 9091
  - appProtocol: tcp
    name: metrics
    port: 9644
    targetPort: 9644
  - appProtocol: tcp
    name: controller
    port: 9093
    targetPort: 9093
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-kafka
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ports:
  - appProtocol: tcp
    name: apps
    port: 9094
    targetPort: mtls-9094
  - appProtocol: tcp
    name: outside
    port: 9095
    targetPort: scram-tls-9095
  - appProtocol: tcp
    name: replication
    port: 9091
    targetPort: mtls-9091
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    kafka.odradek.io/annotations: ''
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-kafka-outside
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ports:
  - appProtocol: tcp
    nodePort: 30100
    port: 9095
    targetPort: scram-tls-9095
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    kafka.odradek.io/annotations: ''
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-kafka-outside-0
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ports:
  - appProtocol: tcp
    nodePort: 30101
    port: 9095
    targetPort: scram-tls-9095
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
    statefulset.kubernetes.io/pod-name: orders-broker-a-0
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    kafka.odradek.io/annotations: ''
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-kafka-outside-1
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ports:
  - appProtocol: tcp
    nodePort: 30102
    port: 9095
    targetPort: scram-tls-9095
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
    statefulset.kubernetes.io/pod-name: orders-broker-b-0
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    kafka.odradek.io/annotations: ''
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-kafka-outside-2
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ports:
  - appProtocol: tcp
    nodePort: 30103
    port: 9095
    targetPort: scram-tls-9095
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
    statefulset.kubernetes.io/pod-name: orders-broker-c-0
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    kafka.odradek.io/annotations: ''
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-kafka-outside-3
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ports:
  - appProtocol: tcp
    nodePort: 30104
    port: 9095
    targetPort: scram-tls-9095
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
    statefulset.kubernetes.io/pod-name: orders-broker-a-1
  type: NodePort
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ingress:
  - ports:
    - port: 9094
      protocol: TCP
    - port: 9095
      protocol: TCP
  - from:
    - podSelector:
        matchExpressions:
        - key: kafka.odradek.io/set
          operator: Exists
        - key: statefulset.kubernetes.io/pod-name
          operator: Exists
        matchLabels:
          kafka.odradek.io/cluster: orders
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: odradek-system
      podSelector:
        matchLabels:
          app.kubernetes.io/name: odradek-operator
  podSelector:
    matchExpressions:
    - key: kafka.odradek.io/set
      operator: Exists
    - key: statefulset.kubernetes.io/pod-name
      operator: Exists
    matchLabels:
      kafka.odradek.io/cluster: orders
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    kafka.odradek.io/zones: '["north","south","west"]'
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-broker-a
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 2
  selector:
    matchLabels:
      kafka.odradek.io/cluster: orders
      kafka.odradek.io/set: orders-broker-a
  serviceName: orders-brokers
  template:
    metadata:
      annotations:
        kafka.odradek.io/namespace: streams
        kafka.odradek.io/startup: '{"chosen":{"image":"registry.example/odradek:0.1.0","replicationFactor":3},"specified":{"config":{"log.retention.hours":"72","num.io.threads":8},"image":"registry.example/odradek:0.2.0","network":{"addresses":{},"authorization":{"enabled":true,"superUsers":["User:admin"]},"listeners":[{"authentication":"tls","name":"apps","port":9094,"tls":true,"type":"internal"},{"advertisedHost":"kafka-{broker}.example.com","authentication":"scram","certificateSecret":"public","name":"outside","nodePort":30100,"port":9095,"tls":true,"type":"nodePort"}],"revocation":true,"stage":"Required"},"pod":{"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[{"matchExpressions":[{"key":"disk","operator":"In","values":["nvme"]}]}]}}},"imagePullSecrets":["registry"],"nodeSelector":{"pool":"kafka"},"tolerations":[{"effect":"NoSchedule","key":"kafka","operator":"Exists"}]},"resources":{"limits":{"memory":"4Gi"},"requests":{"cpu":2,"memory":"4Gi"}},"restartAt":null,"topicDefaults":{"minInSyncReplicas":2,"partitions":6,"replicationFactor":3}}}'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        kafka.odradek.io/cluster: orders
        kafka.odradek.io/set: orders-broker-a
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: disk
                operator: In
                values:
                - nvme
      automountServiceAccountToken: false
      containers:
      - args:
        - /etc/odradek-namespace/$(ODRADEK_NAMESPACE)/$(POD_NAME).properties
        - --override=admin.listener=:9644
        - --log-format
        - json
        command:
        - /bin/odradek-broker
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: ODRADEK_MEMORY_REQUEST
          valueFrom:
            resourceFieldRef:
              divisor: '1'
              resource: requests.memory
        - name: ODRADEK_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        image: registry.example/odradek:0.2.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 10
        name: broker
        ports:
        - containerPort: 9094
          name: mtls-9094
        - containerPort: 9095
          name: scram-tls-9095
        - containerPort: 9091
          name: mtls-9091
        - containerPort: 9093
          name: mtls-9093
        - containerPort: 9644
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 4Gi
          requests:
            cpu: 2
            memory: 4Gi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 1
          timeoutSeconds: 3
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/odradek
          name: data
        - mountPath: /etc/odradek
          name: configuration
          readOnly: true
        - mountPath: /etc/odradek-secrets
          name: secrets
          readOnly: true
        - mountPath: /etc/odradek-tls/replication
          name: tls-replication
          readOnly: true
        - mountPath: /etc/odradek-tls/outside
          name: tls-outside
          readOnly: true
        - mountPath: /etc/odradek-namespace/streams
          name: configuration
          readOnly: true
      enableServiceLinks: false
      imagePullSecrets:
      - name: registry
      nodeSelector:
        pool: kafka
        topology.kubernetes.io/zone: north
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-brokers
      terminationGracePeriodSeconds: 120
      tolerations:
      - effect: NoSchedule
        key: kafka
        operator: Exists
      topologySpreadConstraints:
      - labelSelector:
          matchExpressions:
          - key: kafka.odradek.io/set
            operator: Exists
          - key: statefulset.kubernetes.io/pod-name
            operator: Exists
          matchLabels:
            kafka.odradek.io/cluster: orders
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: orders-brokers
        name: configuration
      - name: secrets
        secret:
          defaultMode: 288
          secretName: orders-brokers
      - name: tls-replication
        secret:
          defaultMode: 288
          secretName: orders-brokers-certificate
      - name: tls-outside
        secret:
          defaultMode: 288
          secretName: public
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - metadata:
      annotations:
        argocd.argoproj.io/compare-options: IgnoreExtraneous
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        kafka.odradek.io/zones: '["north","south","west"]'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        kafka.odradek.io/cluster: orders
        kafka.odradek.io/set: orders-broker-a
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 100Gi
      storageClassName: fast
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    kafka.odradek.io/zones: '["north","south","west"]'
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-broker-b
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      kafka.odradek.io/cluster: orders
      kafka.odradek.io/set: orders-broker-b
  serviceName: orders-brokers
  template:
    metadata:
      annotations:
        kafka.odradek.io/namespace: streams
        kafka.odradek.io/startup: '{"chosen":{"image":"registry.example/odradek:0.1.0","replicationFactor":3},"specified":{"config":{"log.retention.hours":"72","num.io.threads":8},"image":"registry.example/odradek:0.2.0","network":{"addresses":{},"authorization":{"enabled":true,"superUsers":["User:admin"]},"listeners":[{"authentication":"tls","name":"apps","port":9094,"tls":true,"type":"internal"},{"advertisedHost":"kafka-{broker}.example.com","authentication":"scram","certificateSecret":"public","name":"outside","nodePort":30100,"port":9095,"tls":true,"type":"nodePort"}],"revocation":true,"stage":"Required"},"pod":{"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[{"matchExpressions":[{"key":"disk","operator":"In","values":["nvme"]}]}]}}},"imagePullSecrets":["registry"],"nodeSelector":{"pool":"kafka"},"tolerations":[{"effect":"NoSchedule","key":"kafka","operator":"Exists"}]},"resources":{"limits":{"memory":"4Gi"},"requests":{"cpu":2,"memory":"4Gi"}},"restartAt":null,"topicDefaults":{"minInSyncReplicas":2,"partitions":6,"replicationFactor":3}}}'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        kafka.odradek.io/cluster: orders
        kafka.odradek.io/set: orders-broker-b
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: disk
                operator: In
                values:
                - nvme
      automountServiceAccountToken: false
      containers:
      - args:
        - /etc/odradek-namespace/$(ODRADEK_NAMESPACE)/$(POD_NAME).properties
        - --override=admin.listener=:9644
        - --log-format
        - json
        command:
        - /bin/odradek-broker
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: ODRADEK_MEMORY_REQUEST
          valueFrom:
            resourceFieldRef:
              divisor: '1'
              resource: requests.memory
        - name: ODRADEK_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        image: registry.example/odradek:0.2.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 10
        name: broker
        ports:
        - containerPort: 9094
          name: mtls-9094
        - containerPort: 9095
          name: scram-tls-9095
        - containerPort: 9091
          name: mtls-9091
        - containerPort: 9093
          name: mtls-9093
        - containerPort: 9644
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 4Gi
          requests:
            cpu: 2
            memory: 4Gi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 1
          timeoutSeconds: 3
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/odradek
          name: data
        - mountPath: /etc/odradek
          name: configuration
          readOnly: true
        - mountPath: /etc/odradek-secrets
          name: secrets
          readOnly: true
        - mountPath: /etc/odradek-tls/replication
          name: tls-replication
          readOnly: true
        - mountPath: /etc/odradek-tls/outside
          name: tls-outside
          readOnly: true
        - mountPath: /etc/odradek-namespace/streams
          name: configuration
          readOnly: true
      enableServiceLinks: false
      imagePullSecrets:
      - name: registry
      nodeSelector:
        pool: kafka
        topology.kubernetes.io/zone: south
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-brokers
      terminationGracePeriodSeconds: 120
      tolerations:
      - effect: NoSchedule
        key: kafka
        operator: Exists
      topologySpreadConstraints:
      - labelSelector:
          matchExpressions:
          - key: kafka.odradek.io/set
            operator: Exists
          - key: statefulset.kubernetes.io/pod-name
            operator: Exists
          matchLabels:
            kafka.odradek.io/cluster: orders
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: orders-brokers
        name: configuration
      - name: secrets
        secret:
          defaultMode: 288
          secretName: orders-brokers
      - name: tls-replication
        secret:
          defaultMode: 288
          secretName: orders-brokers-certificate
      - name: tls-outside
        secret:
          defaultMode: 288
          secretName: public
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - metadata:
      annotations:
        argocd.argoproj.io/compare-options: IgnoreExtraneous
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        kafka.odradek.io/zones: '["north","south","west"]'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        kafka.odradek.io/cluster: orders
        kafka.odradek.io/set: orders-broker-b
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 100Gi
      storageClassName: fast
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    kafka.odradek.io/zones: '["north","south","west"]'
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-broker-c
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      kafka.odradek.io/cluster: orders
      kafka.odradek.io/set: orders-broker-c
  serviceName: orders-brokers
  template:
    metadata:
      annotations:
        kafka.odradek.io/namespace: streams
        kafka.odradek.io/startup: '{"chosen":{"image":"registry.example/odradek:0.1.0","replicationFactor":3},"specified":{"config":{"log.retention.hours":"72","num.io.threads":8},"image":"registry.example/odradek:0.2.0","network":{"addresses":{},"authorization":{"enabled":true,"superUsers":["User:admin"]},"listeners":[{"authentication":"tls","name":"apps","port":9094,"tls":true,"type":"internal"},{"advertisedHost":"kafka-{broker}.example.com","authentication":"scram","certificateSecret":"public","name":"outside","nodePort":30100,"port":9095,"tls":true,"type":"nodePort"}],"revocation":true,"stage":"Required"},"pod":{"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[{"matchExpressions":[{"key":"disk","operator":"In","values":["nvme"]}]}]}}},"imagePullSecrets":["registry"],"nodeSelector":{"pool":"kafka"},"tolerations":[{"effect":"NoSchedule","key":"kafka","operator":"Exists"}]},"resources":{"limits":{"memory":"4Gi"},"requests":{"cpu":2,"memory":"4Gi"}},"restartAt":null,"topicDefaults":{"minInSyncReplicas":2,"partitions":6,"replicationFactor":3}}}'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        kafka.odradek.io/cluster: orders
        kafka.odradek.io/set: orders-broker-c
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: disk
                operator: In
                values:
                - nvme
      automountServiceAccountToken: false
      containers:
      - args:
        - /etc/odradek-namespace/$(ODRADEK_NAMESPACE)/$(POD_NAME).properties
        - --override=admin.listener=:9644
        - --log-format
        - json
        command:
        - /bin/odradek-broker
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: ODRADEK_MEMORY_REQUEST
          valueFrom:
            resourceFieldRef:
              divisor: '1'
              resource: requests.memory
        - name: ODRADEK_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        image: registry.example/odradek:0.2.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 10
        name: broker
        ports:
        - containerPort: 9094
          name: mtls-9094
        - containerPort: 9095
          name: scram-tls-9095
        - containerPort: 9091
          name: mtls-9091
        - containerPort: 9093
          name: mtls-9093
        - containerPort: 9644
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 4Gi
          requests:
            cpu: 2
            memory: 4Gi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 1
          timeoutSeconds: 3
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/odradek
          name: data
        - mountPath: /etc/odradek
          name: configuration
          readOnly: true
        - mountPath: /etc/odradek-secrets
          name: secrets
          readOnly: true
        - mountPath: /etc/odradek-tls/replication
          name: tls-replication
          readOnly: true
        - mountPath: /etc/odradek-tls/outside
          name: tls-outside
          readOnly: true
        - mountPath: /etc/odradek-namespace/streams
          name: configuration
          readOnly: true
      enableServiceLinks: false
      imagePullSecrets:
      - name: registry
      nodeSelector:
        pool: kafka
        topology.kubernetes.io/zone: west
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-brokers
      terminationGracePeriodSeconds: 120
      tolerations:
      - effect: NoSchedule
        key: kafka
        operator: Exists
      topologySpreadConstraints:
      - labelSelector:
          matchExpressions:
          - key: kafka.odradek.io/set
            operator: Exists
          - key: statefulset.kubernetes.io/pod-name
            operator: Exists
          matchLabels:
            kafka.odradek.io/cluster: orders
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: orders-brokers
        name: configuration
      - name: secrets
        secret:
          defaultMode: 288
          secretName: orders-brokers
      - name: tls-replication
        secret:
          defaultMode: 288
          secretName: orders-brokers-certificate
      - name: tls-outside
        secret:
          defaultMode: 288
          secretName: public
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - metadata:
      annotations:
        argocd.argoproj.io/compare-options: IgnoreExtraneous
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        kafka.odradek.io/zones: '["north","south","west"]'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        kafka.odradek.io/cluster: orders
        kafka.odradek.io/set: orders-broker-c
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 100Gi
      storageClassName: fast
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  annotations:
    kafka.odradek.io/specified: '{"port":"metrics"}'
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
spec:
  podMetricsEndpoints:
  - port: metrics
  podTargetLabels:
  - kafka.odradek.io/cluster
  selector:
    matchExpressions:
    - key: kafka.odradek.io/set
      operator: Exists
    - key: statefulset.kubernetes.io/pod-name
      operator: Exists
    matchLabels:
      kafka.odradek.io/cluster: orders
---
apiVersion: v1
data:
  admin-token: YSB0b2tlbg==
kind: Secret
metadata:
  annotations:
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kafka.odradek.io/generated-for: orders
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: orders
  name: orders-brokers
  namespace: streams
type: Opaque
