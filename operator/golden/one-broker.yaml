apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
  name: demo-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: demo
    uid: 11111111-2222-3333-4444-555555555555
---
apiVersion: v1
data:
  demo-broker-0.properties: |
    admin.bootstrap=true
    admin.listener=:9644
    admin.ssl.enable=true
    admin.token.file=/etc/odradek-secrets/admin-token
    advertised.listeners=PLAINTEXT://demo-broker-0.demo-brokers.streams.svc:9092,REPLICATION://demo-broker-0.demo-brokers.streams.svc:9091,CONTROLLER://demo-broker-0.demo-brokers.streams.svc:9093
    auto.create.topics.enable=false
    controller.listener.plaintext=refuse
    controller.quorum.bootstrap.servers=demo-brokers.streams.svc:9093
    inter.broker.listener.name=REPLICATION
    listener.name.admin.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.controller.ssl.client.auth=required
    listener.name.controller.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.controller.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.controller.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.name.replication.ssl.client.auth=required
    listener.name.replication.ssl.keystore.location=/etc/odradek-tls/replication
    listener.name.replication.ssl.principal.mapping.rules=RULE:^(CN=broker,O=odradek|CN=operator,O=odradek)$/$1/
    listener.name.replication.ssl.truststore.location=/etc/odradek-tls/replication/ca.crt
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,REPLICATION:SSL,CONTROLLER:SSL
    listeners=PLAINTEXT://:9092,REPLICATION://:9091,CONTROLLER://:9093
    log.dirs=/var/lib/odradek/data
    node.id=0
    num.partitions=1
    offsets.topic.replication.factor=1
    process.roles=broker,controller
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
  name: demo-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: demo
    uid: 11111111-2222-3333-4444-555555555555
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
  name: demo-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: demo
    uid: 11111111-2222-3333-4444-555555555555
spec:
  minAvailable: 0
  selector:
    matchExpressions:
    - key: kafka.odradek.io/set
      operator: Exists
    - key: statefulset.kubernetes.io/pod-name
      operator: Exists
    matchLabels:
      kafka.odradek.io/cluster: demo
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
  name: demo-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: demo
    uid: 11111111-2222-3333-4444-555555555555
spec:
  clusterIP: None
  ports:
  - appProtocol: tcp
    name: plaintext
    port: 9092
    targetPort: 9092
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
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
  name: demo-kafka
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: demo
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ports:
  - appProtocol: tcp
    name: plaintext
    port: 9092
    targetPort: plain-9092
  - appProtocol: tcp
    name: replication
    port: 9091
    targetPort: mtls-9091
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
  type: ClusterIP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
  name: demo-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: demo
    uid: 11111111-2222-3333-4444-555555555555
spec:
  ingress:
  - from:
    - podSelector:
        matchExpressions:
        - key: kafka.odradek.io/set
          operator: Exists
        - key: statefulset.kubernetes.io/pod-name
          operator: Exists
        matchLabels:
          kafka.odradek.io/cluster: demo
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: odradek-system
      podSelector:
        matchLabels:
          app.kubernetes.io/name: odradek-operator
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: streams
    ports:
    - port: 9092
      protocol: TCP
  podSelector:
    matchExpressions:
    - key: kafka.odradek.io/set
      operator: Exists
    - key: statefulset.kubernetes.io/pod-name
      operator: Exists
    matchLabels:
      kafka.odradek.io/cluster: demo
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    kafka.odradek.io/zones: '[]'
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
  name: demo-broker
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: demo
    uid: 11111111-2222-3333-4444-555555555555
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      kafka.odradek.io/cluster: demo
      kafka.odradek.io/set: demo-broker
  serviceName: demo-brokers
  template:
    metadata:
      annotations:
        kafka.odradek.io/namespace: streams
        kafka.odradek.io/startup: '{"chosen":{"image":"registry.example/odradek:0.1.0","replicationFactor":1},"specified":{"config":{},"image":null,"network":{"addresses":{},"authorization":{"enabled":false},"listeners":[{"authentication":"none","name":"plaintext","port":9092,"tls":false,"type":"internal"}],"stage":"Required"},"pod":{},"resources":{},"restartAt":null,"topicDefaults":{"minInSyncReplicas":null,"partitions":1,"replicationFactor":null}}}'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        kafka.odradek.io/cluster: demo
        kafka.odradek.io/set: demo-broker
    spec:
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
        image: registry.example/odradek:0.1.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 10
        name: broker
        ports:
        - containerPort: 9092
          name: plain-9092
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
          requests:
            cpu: 250m
            memory: 256Mi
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
        - mountPath: /etc/odradek-namespace/streams
          name: configuration
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: demo-brokers
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
      - labelSelector:
          matchExpressions:
          - key: kafka.odradek.io/set
            operator: Exists
          - key: statefulset.kubernetes.io/pod-name
            operator: Exists
          matchLabels:
            kafka.odradek.io/cluster: demo
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: demo-brokers
        name: configuration
      - name: secrets
        secret:
          defaultMode: 288
          secretName: demo-brokers
      - name: tls-replication
        secret:
          defaultMode: 288
          secretName: demo-brokers-certificate
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - metadata:
      annotations:
        argocd.argoproj.io/compare-options: IgnoreExtraneous
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        kafka.odradek.io/zones: '[]'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        kafka.odradek.io/cluster: demo
        kafka.odradek.io/set: demo-broker
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
