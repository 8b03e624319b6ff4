apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kafkatopics.kafka.odradek.io
spec:
  group: kafka.odradek.io
  names:
    categories:
    - kafka
    kind: KafkaTopic
    plural: kafkatopics
    shortNames:
    - kft
    singular: kafkatopic
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.partitions
      name: Partitions
      type: integer
    - jsonPath: .status.replicationFactor
      name: Replicas
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.underReplicated
      name: Under-replicated
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.topicId
      name: Topic-Id
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A topic of a KafkaCluster.
        properties:
          spec:
            description: The desired state of a topic.
            properties:
              cluster:
                description: Name of the KafkaCluster.
                maxLength: 40
                minLength: 1
                type: string
              clusterNamespace:
                description: |-
                  Namespace of the KafkaCluster. The default is the namespace of this resource. A cluster of
                  another namespace must list this one in `allowedNamespaces.topics`.
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              config:
                additionalProperties:
                  maxItems: 0
                  maxLength: 1024
                  maxProperties: 0
                  x-kubernetes-preserve-unknown-fields: true
                description: |-
                  Topic configs, with Kafka's names. A config that is not set here has the brokers' default.
                  A value is a text, a number or a boolean. It must not contradict `minInSyncReplicas`,
                  `replicationPath` or `leaderRacks`.
                maxProperties: 64
                type: object
              deletionPolicy:
                default: Delete
                description: |-
                  Whether the topic is retained or deleted when this resource is deleted. If the KafkaCluster
                  is deleted first or at the same time, the topic stays on the cluster's volumes.
                enum:
                - Retain
                - Delete
                type: string
              leaderRacks:
                description: |-
                  The zones for the leaders, in order of preference: the topic config `leader.racks`. If none
                  of them has an in-sync replica, a broker in another zone leads.
                items:
                  maxLength: 63
                  minLength: 1
                  pattern: ^[a-zA-Z0-9._-]+$
                  type: string
                maxItems: 9
                type: array
              minInSyncReplicas:
                description: |-
                  Replicas that must have a record before it is acknowledged with `acks=all`, or with `acks=1`
                  unless the topic has write caching. The default comes from the cluster's `topicDefaults`.
                format: int32
                maximum: 9.0
                minimum: 1.0
                type: integer
              partitions:
                description: |-
                  Number of partitions. If unset, a new topic uses the cluster's `topicDefaults`, and an
                  existing topic keeps its partitions. The number cannot go below `status.partitions`.
                format: int32
                maximum: 10000.0
                minimum: 1.0
                type: integer
              replicationFactor:
                description: |-
                  Replicas of each partition. If unset, a new topic uses the cluster's `topicDefaults`, and an
                  existing topic keeps its replicas.
                format: int32
                maximum: 9.0
                minimum: 1.0
                type: integer
              replicationPath:
                description: How records reach followers in other zones.
                enum:
                - direct
                - bucket
                type: string
              restore:
                description: |-
                  Creates the topic from the cluster's backup, once. This namespace must have owned the topic
                  in the backup. A restore never overwrites a topic.
                properties:
                  groupOffsets:
                    default: false
                    description: |-
                      Whether consumer groups get their offsets back. Their consumers must be stopped. A group
                      keeps the offsets that it has committed in the restored topic.
                    type: boolean
                  time:
                    description: |-
                      Selects the newest restore point up to this time, such as `2026-03-01T14:30:00Z`. The
                      default is the last restore point that has the topic.
                    format: date-time
                    maxLength: 40
                    type: string
                  topicId:
                    description: The topic's id in the backup, if several deleted topics had that name.
                    maxLength: 22
                    pattern: ^[-_a-zA-Z0-9]{22}$
                    type: string
                  topicName:
                    description: The topic's name in the backup. The default is the name of this topic.
                    maxLength: 249
                    minLength: 1
                    pattern: ^[a-zA-Z0-9._-]+$
                    type: string
                type: object
              topicName:
                description: Name of the topic. The default is the name of the resource.
                maxLength: 249
                minLength: 1
                pattern: ^[a-zA-Z0-9._-]+$
                type: string
                x-kubernetes-validations:
                - message: topicName must not be '.' or '..', and names that begin with '__' belong to the brokers
                  rule: self != '.' && self != '..' && !self.startsWith('__')
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - message: 'cluster cannot be changed: records do not move between clusters. Create a new KafkaTopic'
              rule: self.cluster == oldSelf.cluster
            - message: 'clusterNamespace cannot be changed: records do not move between clusters. Create a new KafkaTopic'
              rule: has(self.clusterNamespace) == has(oldSelf.clusterNamespace) && (!has(self.clusterNamespace) || self.clusterNamespace == oldSelf.clusterNamespace)
            - message: 'topicName cannot be changed: Kafka cannot rename a topic. Create a new KafkaTopic'
              rule: has(self.topicName) == has(oldSelf.topicName) && (!has(self.topicName) || self.topicName == oldSelf.topicName)
            - message: 'minInSyncReplicas must not be above replicationFactor: nobody could produce with acks=all'
              rule: '!has(self.minInSyncReplicas) || !has(self.replicationFactor) || self.minInSyncReplicas <= self.replicationFactor'
          status:
            default:
              observedGeneration: 0
            description: The observed state of a topic.
            properties:
              conditions:
                default: []
                description: '`Ready`, `Reconciling`, `Stalled` and `Warning`.'
                items:
                  description: One condition of a resource.
                  properties:
                    lastTransitionTime:
                      description: When the status last changed, in RFC 3339 format.
                      format: date-time
                      maxLength: 40
                      type: string
                    message:
                      description: A human-readable explanation.
                      maxLength: 4096
                      type: string
                    observedGeneration:
                      description: The generation of the resource that this condition describes.
                      format: int64
                      type: integer
                    reason:
                      description: 'The reason for the status: one machine-readable word.'
                      maxLength: 128
                      type: string
                    status:
                      description: Whether the condition is true.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      description: The type of the condition, such as `Ready`.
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
              leaders:
                additionalProperties:
                  format: int32
                  type: integer
                description: How many partitions each broker leads, by broker id.
                maxProperties: 99
                type: object
              observedGeneration:
                description: The generation of the specification that this status describes.
                format: int64
                type: integer
              offline:
                description: Number of partitions without a leader.
                format: int32
                type: integer
              partitions:
                description: Number of partitions.
                format: int32
                type: integer
              recreatedAt:
                description: When the operator found that the topic was deleted and created again. It is kept for a week.
                format: date-time
                maxLength: 40
                type: string
              replicationFactor:
                description: Replicas of each partition.
                format: int32
                type: integer
              restore:
                description: The restore of `spec.restore`, once it has begun.
                properties:
                  complete:
                    description: Whether the restore has ended.
                    type: boolean
                  groups:
                    description: The number of consumer groups of the backup, once all have offsets in the restored topic.
                    format: int32
                    type: integer
                  losses:
                    description: The records that the backup lacked.
                    maxLength: 4096
                    type: string
                  time:
                    description: The time of the restore point.
                    format: date-time
                    maxLength: 40
                    type: string
                  topicId:
                    description: The topic's id in the backup. The restored topic has a new id.
                    maxLength: 36
                    type: string
                required:
                - complete
                - time
                - topicId
                type: object
              topicId:
                description: The topic's id. For this resource, the operator deletes only the topic with this id.
                maxLength: 36
                type: string
              underReplicated:
                description: Number of partitions with a replica that is not in sync.
                format: int32
                type: integer
              waitingSince:
                description: When the present wait began. After ten minutes the topic is `Stalled`.
                format: date-time
                maxLength: 40
                type: string
            type: object
        required:
        - spec
        title: KafkaTopic
        type: object
        x-kubernetes-validations:
        - message: 'spec.partitions must not go below status.partitions: Kafka cannot remove partitions'
          rule: '!has(self.spec.partitions) || !has(oldSelf.status) || !has(oldSelf.status.partitions) || self.spec.partitions >= oldSelf.status.partitions || has(oldSelf.spec.partitions) && self.spec.partitions >= oldSelf.spec.partitions'
        - message: spec.restore cannot change after the restore has begun, but it can be removed. For another restore, create a new KafkaTopic
          rule: '!has(self.spec.restore) || !has(oldSelf.spec.restore) || !has(oldSelf.status) || !has(oldSelf.status.restore) || self.spec.restore == oldSelf.spec.restore'
    served: true
    storage: true
    subresources:
      status: {}
