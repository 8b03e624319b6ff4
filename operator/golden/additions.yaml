apiVersion: v1
kind: Service
metadata:
  annotations:
    kafka.odradek.io/specified-keys: '{"annotations":["note"],"labels":["team"]}'
    note: 'a: b'
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
    team: data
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
  annotations:
    kafka.odradek.io/specified-keys: '{"annotations":["note"],"labels":["team"]}'
    note: 'a: b'
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
    team: data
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
        kafka.odradek.io/startup: '{"chosen":{"image":"registry.example/odradek:0.1.0","replicationFactor":1},"specified":{"config":{},"image":null,"network":{"addresses":{},"authorization":{"enabled":false},"listeners":[{"authentication":"none","name":"plaintext","port":9092,"tls":false,"type":"internal"}],"stage":"Required"},"pod":{"annotations":{"prometheus.io/scrape":"true"},"containerSecurityContext":{"capabilities":{"add":["NET_BIND_SERVICE"]}},"containers":[{"image":"agent:1","name":"agent","resources":{"limits":{"cpu":0.1}}}],"env":[{"name":"SSL_CERT_DIR","value":"/mnt/roots"},{"name":"SHARD","value":1}],"initContainers":[{"image":"fetch:1","name":"fetch","securityContext":{"runAsUser":8}}],"labels":{"team":"data"},"omitIds":true,"priorityClassName":"high","securityContext":{"fsGroup":7},"serviceAccountName":"kafka","topologySpreadConstraints":[{"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"DoNotSchedule"}],"volumeMounts":[{"mountPath":"/mnt/roots","name":"roots"}],"volumes":[{"emptyDir":{"sizeLimit":1000000},"name":"roots"}]},"resources":{"requests":{"cpu":"0.5"}},"restartAt":null,"topicDefaults":{"minInSyncReplicas":null,"partitions":1,"replicationFactor":null}}}'
        kubectl.kubernetes.io/default-container: broker
        prometheus.io/scrape: 'true'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        kafka.odradek.io/cluster: demo
        kafka.odradek.io/set: demo-broker
        team: data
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
        - name: SSL_CERT_DIR
          value: /mnt/roots
        - name: SHARD
          value: '1'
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
            cpu: '0.5'
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            add:
            - NET_BIND_SERVICE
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
        - mountPath: /mnt/roots
          name: roots
      - image: agent:1
        name: agent
        resources:
          limits:
            cpu: '0.1'
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
      enableServiceLinks: false
      initContainers:
      - image: fetch:1
        name: fetch
        securityContext:
          runAsUser: 8
      priorityClassName: high
      securityContext:
        fsGroup: 7
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: kafka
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
        whenUnsatisfiable: DoNotSchedule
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
      - emptyDir:
          sizeLimit: '1000000'
        name: roots
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - metadata:
      annotations:
        argocd.argoproj.io/compare-options: IgnoreExtraneous
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        kafka.odradek.io/specified-keys: '{"annotations":[],"labels":["backup"]}'
        kafka.odradek.io/zones: '[]'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: odradek-operator
        app.kubernetes.io/name: odradek
        backup: daily
        kafka.odradek.io/cluster: demo
        kafka.odradek.io/set: demo-broker
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 0.5Ti
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  annotations:
    kafka.odradek.io/specified: '{"port":"metrics"}'
    kafka.odradek.io/specified-keys: '{"annotations":[],"labels":["release"]}'
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: odradek-operator
    app.kubernetes.io/name: odradek
    kafka.odradek.io/cluster: demo
    release: prometheus
  name: demo-brokers
  namespace: streams
  ownerReferences:
  - apiVersion: kafka.odradek.io/v1alpha1
    controller: true
    kind: KafkaCluster
    name: demo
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
      kafka.odradek.io/cluster: demo
