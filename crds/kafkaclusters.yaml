apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kafkaclusters.kafka.odradek.io
spec:
  group: kafka.odradek.io
  names:
    categories:
    - kafka
    kind: KafkaCluster
    plural: kafkaclusters
    shortNames:
    - kfc
    singular: kafkacluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.replicas
      name: Brokers
      type: integer
    - jsonPath: .status.readyReplicas
      name: Ready
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.bootstrapServers
      name: Bootstrap
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A Kafka-compatible cluster of Odradek brokers.
        properties:
          spec:
            description: |-
              What a cluster is to be. Brokers take up `image`, `resources`, `pod`, `config` and
              `topicDefaults` when they start: after a change the operator restarts them, one at a time, while
              clients go on.
            properties:
              config:
                additionalProperties:
                  maxLength: 1024
                  x-kubernetes-int-or-string: true
                description: |-
                  Settings of the brokers, by Kafka's names. Values need quotes unless they are whole numbers:
                  `'true'`, `'0.5'`. A new value of a dynamic key, such as `log.retention.ms`, needs no
                  restart.
                maxProperties: 128
                type: object
                x-kubernetes-validations:
                - message: 'config must not set who a broker is, where it listens or where its data lies (node.id, process.roles, broker.rack, listeners, controller.quorum.*, admin.*, log.dirs and their relatives): the operator does'
                  rule: '![''node.id'', ''broker.id'', ''process.roles'', ''broker.rack'', ''listeners'', ''advertised.listeners'', ''listener.security.protocol.map'', ''inter.broker.listener.name'', ''security.inter.broker.protocol'', ''controller.listener.names'', ''controller.quorum.voters'', ''controller.quorum.bootstrap.servers'', ''admin.listener'', ''admin.token.file'', ''admin.bootstrap'', ''log.dirs'', ''log.dir''].exists(key, key in self)'
                - message: 'config must not set num.partitions, default.replication.factor or min.insync.replicas: use topicDefaults'
                  rule: '![''num.partitions'', ''default.replication.factor'', ''min.insync.replicas''].exists(key, key in self)'
              deletionPolicy:
                default: Retain
                description: |-
                  What becomes of the volumes when the cluster is deleted. A cluster of the same name that is
                  created later takes over retained volumes with every record in them. A change holds at once,
                  also while the cluster is paused.
                enum:
                - Retain
                - Delete
                type: string
              image:
                description: |-
                  The image of the brokers. Set it to upgrade them. Without it, a new cluster gets the image
                  of the operator, and an existing cluster keeps the image that it runs.
                maxLength: 512
                minLength: 1
                type: string
              networkPolicy:
                default: false
                description: |-
                  Lets only the brokers and the operator reach the ports that clients do not need. Other
                  sources, such as Prometheus in another namespace, then need a NetworkPolicy of their own.
                type: boolean
              paused:
                default: false
                description: |-
                  Makes the operator leave this cluster and its topics alone, but for `deletionPolicy`.
                  Brokers go on running.
                type: boolean
              pod:
                description: Where the brokers' pods may run.
                properties:
                  affinity:
                    description: Rules about nodes and other pods, as in the specification of a pod.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  imagePullSecrets:
                    description: Names of the Secrets with which the image is pulled.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                  nodeSelector:
                    additionalProperties:
                      description: The value of a label.
                      maxLength: 63
                      type: string
                    description: Labels that a node must have.
                    maxProperties: 32
                    type: object
                  tolerations:
                    description: Taints of nodes that do not keep the brokers away.
                    items:
                      description: A taint that does not keep a pod away, as in the specification of a pod.
                      properties:
                        effect:
                          description: Effect of the taint; without it every effect is meant.
                          maxLength: 32
                          pattern: ^(NoSchedule|PreferNoSchedule|NoExecute)$
                          type: string
                        key:
                          description: Key of the taint; without it every taint is meant.
                          maxLength: 316
                          type: string
                        operator:
                          description: How the value is compared; `Equal` where it is left out.
                          maxLength: 16
                          pattern: ^(Exists|Equal)$
                          type: string
                        tolerationSeconds:
                          description: How long a pod stays on a node that gets a `NoExecute` taint; without it for ever.
                          format: int64
                          type: integer
                        value:
                          description: Value of the taint.
                          maxLength: 63
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                type: object
              podMonitor:
                default: false
                description: Creates a PodMonitor for the Prometheus operator, which must be installed.
                type: boolean
              rebalance:
                default:
                  skewPercent: 10
                  throttleMiBps: 100
                description: How replicas and leaders move between brokers.
                properties:
                  skewPercent:
                    default: 10
                    description: |-
                      A roll goes on when other brokers lead at most this percentage of the partitions whose
                      preferred leader is the restarted broker.
                    format: int32
                    maximum: 100.0
                    minimum: 0.0
                    type: integer
                  throttleMiBps:
                    default: 100
                    description: |-
                      While brokers are added or removed: the MiB per second that each broker sends to, and
                      receives for, replicas that are not in sync. It must be above the rate of the producers.
                    format: int32
                    minimum: 1.0
                    type: integer
                type: object
              repair:
                default:
                  afterSeconds: 300
                  replaceVolumes: true
                description: What happens when the volume of a broker is lost.
                properties:
                  afterSeconds:
                    default: 300
                    description: For how many seconds a volume, or its Node, must be missing before the volume is replaced.
                    format: int32
                    minimum: 0.0
                    type: integer
                  replaceVolumes:
                    default: true
                    description: |-
                      Whether the operator gives the broker a new volume, if other brokers have all its records.
                      The old PersistentVolume is retained.
                    type: boolean
                type: object
              replicas:
                default: 3
                description: Number of brokers.
                format: int32
                maximum: 99.0
                minimum: 1.0
                type: integer
              resources:
                description: |-
                  CPU and memory of each broker. Without it a broker asks for 250m and 256Mi, and may use
                  more.
                properties:
                  limits:
                    additionalProperties:
                      maxLength: 1024
                      x-kubernetes-int-or-string: true
                    description: 'What a broker may use. Fractions need quotes: `''0.5''`.'
                    maxProperties: 16
                    type: object
                  requests:
                    additionalProperties:
                      maxLength: 1024
                      x-kubernetes-int-or-string: true
                    description: 'What a node must have free. Fractions need quotes: `''0.5''`.'
                    maxProperties: 16
                    type: object
                type: object
              restartAt:
                description: |-
                  A time that you choose, such as the present one. Whenever it changes, the operator restarts
                  all brokers, one at a time.
                format: date-time
                maxLength: 40
                type: string
              rollout:
                default:
                  paused: false
                description: How brokers are restarted after a change.
                properties:
                  paused:
                    default: false
                    description: |-
                      Stops the operator before the next broker, until you set it to `false`. A broker that
                      restarts already comes back.
                    type: boolean
                type: object
              storage:
                description: The volume of each broker.
                properties:
                  class:
                    description: The StorageClass; without it the default one of Kubernetes.
                    maxLength: 253
                    minLength: 1
                    type: string
                  size:
                    description: |-
                      Size of each broker's volume, such as `10Gi`. Volumes grow to a larger size if their
                      StorageClass has `allowVolumeExpansion`. They never shrink.
                    maxLength: 32
                    pattern: ^[0-9]*[1-9][0-9]*(\.[0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$
                    type: string
                required:
                - size
                type: object
                x-kubernetes-validations:
                - message: 'storage.class cannot be changed: a volume keeps its class. If there are no records yet, delete the KafkaCluster and apply it again'
                  rule: has(self.class) == has(oldSelf.class) && (!has(self.class) || self.class == oldSelf.class)
              topicDefaults:
                description: What topics get that do not say otherwise.
                properties:
                  minInSyncReplicas:
                    description: |-
                      Replicas that must have a record before it is acknowledged with `acks=all`. Without it one
                      less than the replicas, but at least 1.
                    format: int32
                    maximum: 9.0
                    minimum: 1.0
                    type: integer
                  partitions:
                    default: 1
                    description: Number of partitions.
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    type: integer
                  replicationFactor:
                    description: Replicas of each partition. Without it 3, or `replicas` where there are fewer brokers.
                    format: int32
                    maximum: 9.0
                    minimum: 1.0
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: 'topicDefaults.minInSyncReplicas must be below topicDefaults.replicationFactor, or 1: otherwise one missing broker stops all producers'
                  rule: '!has(self.minInSyncReplicas) || !has(self.replicationFactor) || self.minInSyncReplicas == 1 || self.minInSyncReplicas < self.replicationFactor'
              upgrade:
                default:
                  finalize: true
                  finalizeAfterSeconds: 86400
                description: What happens after all brokers run a newer version.
                properties:
                  finalize:
                    default: true
                    description: |-
                      Whether the operator raises `metadata.version` and the other features to the highest levels
                      that the brokers support. After that, the older version cannot start in this cluster.
                    type: boolean
                  finalizeAfterSeconds:
                    default: 86400
                    description: For how many seconds every broker must have run before the features are raised.
                    format: int32
                    minimum: 0.0
                    type: integer
                type: object
              zones:
                description: |-
                  Zones over which the brokers are spread in turn, as nodes name them in their label
                  `topology.kubernetes.io/zone`. Without this list the operator reads the zones of the nodes
                  that the pods may run on, if it may, when it creates the cluster. The result is in
                  `status.zones`.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                maxItems: 9
                minItems: 1
                type: array
                x-kubernetes-list-type: set
            required:
            - storage
            type: object
            x-kubernetes-validations:
            - message: 'topicDefaults.replicationFactor must not be above replicas: each replica needs a broker'
              rule: '!has(self.topicDefaults) || !has(self.topicDefaults.replicationFactor) || self.topicDefaults.replicationFactor <= self.replicas'
            - message: 'zones cannot be changed: the brokers'' volumes are where they are. Make a new cluster'
              rule: has(self.zones) == has(oldSelf.zones) && (!has(self.zones) || self.zones == oldSelf.zones)
          status:
            description: What a cluster is.
            properties:
              bootstrapServers:
                description: What clients inside Kubernetes set as `bootstrap.servers`.
                maxLength: 512
                type: string
              clusterId:
                description: The cluster's id, as clients see it.
                maxLength: 64
                type: string
              conditions:
                default: []
                description: '`Ready`, `Reconciling`, `Stalled` and others.'
                items:
                  description: One aspect of a resource.
                  properties:
                    lastTransitionTime:
                      description: When the status last became another one, in RFC 3339.
                      format: date-time
                      maxLength: 40
                      type: string
                    message:
                      description: A sentence for people.
                      maxLength: 4096
                      type: string
                    observedGeneration:
                      description: The generation of the resource that this was said about.
                      format: int64
                      type: integer
                    reason:
                      description: One word for programs.
                      maxLength: 128
                      type: string
                    status:
                      description: Whether it is so.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      description: Which aspect.
                      maxLength: 63
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              lastFailover:
                description: The last time that a broker stopped without handing over its partitions.
                properties:
                  pod:
                    description: The pod of the broker.
                    maxLength: 253
                    type: string
                  reason:
                    description: '`NodeNotReady`, or why the container ended, such as `OOMKilled` or `Error`.'
                    maxLength: 128
                    type: string
                  time:
                    description: When Kubernetes noticed it.
                    format: date-time
                    maxLength: 40
                    type: string
                required:
                - pod
                - reason
                - time
                type: object
              moves:
                description: The progress of the partitions that move, while brokers are added or removed.
                properties:
                  bytesLeft:
                    description: The size of the partitions that are not done.
                    format: int64
                    type: integer
                  done:
                    description: Partitions that have moved.
                    format: int64
                    type: integer
                  secondsLeft:
                    description: An estimate, from the pace so far. Missing until the first partition is done.
                    format: int64
                    type: integer
                  since:
                    description: When the moves began.
                    format: date-time
                    maxLength: 40
                    type: string
                  total:
                    description: Partitions that have moved, are moving, or wait for their turn.
                    format: int64
                    type: integer
                required:
                - bytesLeft
                - done
                - since
                - total
                type: object
              observedGeneration:
                description: The generation of the specification that this status speaks of.
                format: int64
                type: integer
              readyReplicas:
                default: 0
                description: Brokers that serve clients.
                format: int32
                type: integer
              replicas:
                default: 0
                description: Pods of brokers that exist.
                format: int32
                type: integer
              selector:
                description: Selects the pods of the brokers.
                maxLength: 256
                type: string
              zones:
                description: Zones over which the brokers are spread in turn; empty where zones do not matter.
                items:
                  maxLength: 63
                  type: string
                maxItems: 9
                type: array
            type: object
        required:
        - spec
        title: KafkaCluster
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must be at most 40 lower case letters, digits and hyphens, begin with a letter and not end with a hyphen: the names of Services are made of it'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
