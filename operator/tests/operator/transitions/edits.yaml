# The clusters that the checker begins with. Edits change the listener `out`, and never `steady`.
bases:
  open:
    replicas: 3
    zones: [a, b, c]
    listeners:
    - {name: out, port: 9094, type: clusterIP, tls: true}
    - &steady {name: steady, port: 9099, tls: true, authentication: tls}
  balanced:
    replicas: 3
    listeners:
    - {name: out, port: 9094, type: loadBalancer}
    - *steady
  routed:
    replicas: 3
    authorization: {enabled: true}
    listeners:
    - name: out
      port: 9094
      type: tlsRoute
      tls: true
      authentication: scram
      bootstrapHost: k.example.com
      advertisedHost: k{broker}.example.com
      gateways: [{name: edge, sectionName: private}]
    - *steady
  single:
    replicas: 1
    listeners:
    - {name: out, port: 9094, type: nodePort, tls: true, authentication: scram}
    - *steady

users:
  alice:
    authentication: scram
    acls: &acls [{resource: topic, name: orders, operations: [Write]}]
  bob: {authentication: tls, acls: *acls}

# `spec`, `out` and `users` are merge patches. `types` limits an edit to these types of `out`.
edits:
- {name: internal, out: {type: internal}}
- {name: clusterIP, out: {type: clusterIP}}
- {name: nodePort, out: {type: nodePort}}
- {name: loadBalancer, out: {type: loadBalancer, sourceRanges: [10.0.0.0/8]}}
- name: ingress
  out:
    type: ingress
    tls: true
    bootstrapHost: k.example.com
    advertisedHost: k{broker}.example.com
    ingressClass: private
- name: tlsRoute
  out:
    type: tlsRoute
    tls: true
    bootstrapHost: k.example.com
    advertisedHost: k{broker}.example.com
    gateways: [{name: edge, sectionName: private}]
- name: route
  out: {type: route, tls: true, bootstrapHost: k.example.com, advertisedHost: 'k{broker}.example.com'}

- {name: port, out: {port: 9095}}
- {name: tls, out: {tls: true}}
- {name: plaintext, out: {tls: false}}
- {name: no-login, out: {authentication: none, oauth: null, clientAuthority: null}}
- {name: scram, out: {authentication: scram, oauth: null, clientAuthority: null}}
- name: oauth
  out:
    authentication: oauth
    clientAuthority: null
    oauth:
      issuer: https://id.example.com
      audiences: [kafka]
      jwksUrl: https://id.example.com/keys
      userNameClaim: client_id
      groupsClaim: groups
      authority: {secret: company, key: ca.crt}
- name: mtls
  out:
    authentication: tls
    tls: true
    oauth: null
    clientAuthority:
      secret: company
      key: ca.crt
      trustClusterAuthority: true
      allowSuperUsers: true
      crl: {secret: company, key: ca.crl}
- {name: acls, spec: {authorization: {enabled: true, superUsers: ['User:admin']}}}
- {name: no-acls, spec: {authorization: {enabled: false}}}

- name: node-ports
  types: [nodePort]
  out:
    nodePort: 30000
    bootstrap: {nodePort: 30050}
    brokers: [{broker: 0, nodePort: 30060, advertisedHost: node.example.net}]
- name: hosts
  types: [ingress, tlsRoute, route]
  out:
    bootstrapHost: other.example.com
    advertisedHost: other{broker}.example.com
    advertisedPort: 8443
    bootstrap: {alternativeNames: [alias.example.com]}
    brokers: [{broker: 1, advertisedPort: 9443}]
- {name: ranges, types: [loadBalancer], out: {sourceRanges: [192.168.0.0/16]}}
- name: public-balancer
  types: [loadBalancer]
  out:
    sourceRanges: null
    serviceAnnotations: {scheme: public}
    externalTrafficPolicy: Local
    allocateLoadBalancerNodePorts: false
    ipFamilies: [IPv4]
    ipFamilyPolicy: SingleStack
    bootstrap: {loadBalancerIP: 192.0.2.200, labels: {a: b}, annotations: {a: b}}
    brokers: [{broker: 0, loadBalancerIP: 192.0.2.201, labels: {a: c}, annotations: {a: c}}]
- {name: public-class, types: [ingress], out: {ingressClass: public, routeAnnotations: {a: b}}}
- name: public-gateway
  types: [tlsRoute]
  out: {gateways: [{name: edge, namespace: net, sectionName: public}]}
- {name: public-router, types: [route], out: {labels: {scheme: public}}}
- name: public-services
  spec:
    services: {annotations: {scheme: public}, labels: {a: b}, ipFamilies: [IPv4], ipFamilyPolicy: SingleStack}
- {name: peers, out: {networkPolicyPeers: [{podSelector: {matchLabels: {app: a}}}]}}
- name: namespaces
  spec:
    allowedNamespaces:
      topics: [shop]
      users: [shop]
      grants:
      - namespace: shop
        userNames: [cashier]
        acls:
        - {resource: topic, name: orders, operations: [Read]}
        - {resource: group, prefix: shop-, operations: [Read]}
      budgets:
      - namespace: default
        topics: 1
        partitions: 1
        storage: 1Gi
        defaultQuotas: &quotas {producerByteRate: 9, consumerByteRate: 9, requestPercentage: 9, controllerMutationRate: 9}
        maxQuotas: *quotas
- {name: no-policy, spec: {networkPolicy: false}}

- {name: own-certificate, out: {tls: true, certificateSecret: mine, certificateIssuer: null}}
- name: issuer
  out:
    tls: true
    certificateSecret: null
    certificateIssuer:
      name: company
      kind: ClusterIssuer
      group: cert-manager.io
      durationHours: 720
      keyAlgorithm: ECDSA-256
      subject: {organizations: [Acme]}
- name: new-ca
  spec:
    certificates: {renewAuthorityAt: '2026-01-01T00:30:00Z', validity: 720h, renewAfter: 360h, revocation: true}
- {name: own-ca, spec: {certificates: {authoritySecret: company, trustPeriod: 0s}}}

- {name: add, add: {name: extra, port: 9096, tls: true, authentication: scram}}
- {name: reverse, list: reverse}
- {name: remove, list: remove}
- {name: rename, out: {name: outer}}
- name: no-inter-broker-tls
  spec: {interBrokerTls: false, listeners: null, authorization: {enabled: false}}

- {name: grow, list: grow}
- name: pool
  spec:
    pools:
    - name: more
      roles: [broker]
      replicas: 1
      volumeClaims: &claims {labels: {a: b}, annotations: {a: b}}
      resources: &resources
        requests: {cpu: 1, memory: 1Gi, ephemeral-storage: 1Gi}
        limits: {cpu: 2, memory: 1Gi, ephemeral-storage: 1Gi}
      pod: &pod
        affinity: {podAntiAffinity: {}}
        annotations: {a: b}
        labels: {a: b}
        containerSecurityContext: {runAsUser: 7}
        securityContext: {fsGroup: 7}
        containers: [{name: agent, image: 'agent:1'}]
        initContainers: [{name: fetch, image: 'fetch:1'}]
        env: [{name: A, value: b}]
        imagePullSecrets: [mine]
        nodeSelector: {}
        omitIds: true
        priorityClassName: high
        serviceAccountName: kafka
        terminationGracePeriodSeconds: 60
        tolerations: [{key: a, operator: Equal, value: b, effect: NoExecute, tolerationSeconds: 5}]
        topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}]
        volumes: [{name: scratch, emptyDir: {}}]
        volumeMounts: [{name: scratch, mountPath: /mnt/scratch}]
- name: restart
  spec:
    image: odradek:2
    pod: *pod
    resources: *resources
    restartAt: '2026-01-01T00:30:00Z'
    config: {num.io.threads: 2}
    rackAwareReads: true
    topicDefaults: {partitions: 2}
    audit: {enabled: true, events: [login], failure: continue}
- name: console
  out: {}
  spec:
    console:
      enabled: true
      listener: out
      readOnly: true
      publicUrl: https://tools.example.com/kafka
      anonymous: true
      schemaRegistry:
        url: https://registry.example.com
        credentialsSecret: company
        certificateSecret: mine
        authority: {secret: company, key: ca.crt}
- name: settings
  spec:
    deletionPolicy: Delete
    durableAcks: true
    maintenanceTimeWindows: ['* * * ? * *']
    metrics: {namespaces: [monitoring], interval: 30s, relabelings: [{action: keep}], metricRelabelings: [{action: keep}]}
    podMonitor: true
    podMonitorLabels: {a: b}
    rebalance: {skewPercent: 20, throttleMiBps: 10}
    repair: {afterSeconds: 600, replaceVolumes: false}
    rollout: {canarySeconds: 0, skipPreflight: true}
    topicDeletion: {confirmAbove: 5, gracePeriodSeconds: 60}
    topicPolicy: {maxPartitions: 9, maxRetentionMs: 900000000, minInSyncReplicas: 1, minReplicationFactor: 1, namePattern: '.*'}
    upgrade: {finalize: false, finalizeAfterSeconds: 60}
    volumeClaims: *claims
- name: users
  users:
    alice:
      acls:
      - {resource: topic, name: payments, operations: [Read]}
      - {resource: topic, prefix: secret-, operations: [All], host: '*', deny: true}
      quotas: {producerByteRate: 1, consumerByteRate: 1, requestPercentage: 1, controllerMutationRate: 1}
    carol:
      authentication: scram
      userName: caroline
      listener: out
      passwordSecret: {name: company, key: password}
      secret: {name: for-carol, labels: {a: b}, annotations: {a: b}}
      acls: *acls
    ops: {authentication: external, group: ops, acls: *acls}

# The fields that no edit sets, by the reason.
untried:
  they never change:
  - restore.checkpoint restore.clusterId restore.force restore.rehearsal restore.time
  - user.cluster user.clusterNamespace listeners.loadBalancerClass
  they stop the operator, so nothing converges:
  - paused rollout.paused
  they need volumes, which replacements.rs, volumes.rs, growth.rs and ephemeral.rs have:
  - zones storage.size storage.class storage.ephemeral storage.retainPersistentVolumes
  - storage.autoGrow.limit storage.autoGrow.stepPercent storage.autoGrow.thresholdPercent
  - pools.zones pools.storage.size pools.storage.class pools.storage.ephemeral
  - pools.storage.retainPersistentVolumes pools.storage.autoGrow.limit
  - pools.storage.autoGrow.stepPercent pools.storage.autoGrow.thresholdPercent
  they need a bucket, which buckets.rs and relay.rs have:
  - bucket.url bucket.endpoint bucket.region bucket.account bucket.authority.secret
  - bucket.authority.key bucket.credentials.secret bucket.credentials.identity
  - relayBucket.url relayBucket.endpoint relayBucket.region relayBucket.account
  - relayBucket.authority.secret relayBucket.authority.key relayBucket.credentials.secret
  - relayBucket.credentials.identity
  they need topics with a load, which rebalancing.rs and topic_defaults.rs have:
  - rebalance.auto.afterSeconds rebalance.auto.cooldownSeconds rebalance.auto.excludeTopics
  - rebalance.auto.minGainPercent rebalance.auto.minTrafficKiBps
  - topicDefaults.replicationFactor topicDefaults.minInSyncReplicas
