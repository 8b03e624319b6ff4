apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kafkamirrors.kafka.odradek.io
spec:
  group: kafka.odradek.io
  names:
    categories:
    - kafka
    kind: KafkaMirror
    plural: kafkamirrors
    shortNames:
    - kfm
    singular: kafkamirror
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.state
      name: State
      type: string
    - jsonPath: .status.lag
      name: Lag
      type: integer
    - jsonPath: .status.checkedAt
      name: Checked
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A mirror of another cluster's topics in a KafkaCluster.
        properties:
          spec:
            description: |-
              Copies topics from Kafka or Odradek with the same offsets. The mirror has the name of this
              resource. Deleting the resource pauses the mirror, and deletes no topic.
            properties:
              acls:
                default: false
                description: Copies ACLs, except for principals that have a KafkaUser.
                type: boolean
              cluster:
                description: The KafkaCluster that gets the copies. It must be in this namespace.
                maxLength: 40
                minLength: 1
                type: string
              excludePrincipals:
                description: More principals whose ACLs and quotas are not copied, such as the mirror's own `User:NAME`.
                items:
                  maxLength: 512
                  pattern: ^[^:]+:.
                  type: string
                maxItems: 100
                type: array
              excludeTopics:
                description: Patterns of the topics to leave out.
                items:
                  maxLength: 1000
                  minLength: 1
                  type: string
                maxItems: 100
                type: array
              groups:
                default:
                - .*
                description: Patterns of the groups whose offsets are copied.
                items:
                  maxLength: 1000
                  minLength: 1
                  type: string
                maxItems: 100
                type: array
              paused:
                default: false
                description: Stops all copying. The topics stay read-only.
                type: boolean
              promote:
                description: |-
                  Makes topics writable. Each change of this field acts once, and only on a mirror that
                  already exists. Removing it cancels an unfinished promotion.
                properties:
                  attempt:
                    default: 0
                    description: Any number. Change it to repeat an otherwise equal request.
                    format: int32
                    type: integer
                  mode:
                    description: |-
                      `FenceSource` denies writes in the source, and waits for all records. `ProducersStopped`
                      waits without a fence. `Force` does not wait, and loses the records that are not copied yet.
                    enum:
                    - FenceSource
                    - ProducersStopped
                    - Force
                    type: string
                  topics:
                    description: Patterns of the topics. Unless each matches a topic of the mirror, none is promoted.
                    items:
                      maxLength: 1000
                      minLength: 1
                      type: string
                    maxItems: 100
                    minItems: 1
                    type: array
                required:
                - mode
                - topics
                type: object
              quotas:
                default: false
                description: Copies client quotas, except for principals that have a KafkaUser.
                type: boolean
              source:
                description: The cluster to copy from. Its Secrets are in this namespace; a change restarts no broker.
                properties:
                  bootstrapServers:
                    description: The brokers, as `host:port`, separated by commas.
                    maxLength: 1000
                    minLength: 1
                    type: string
                  configSecret:
                    description: A client properties file with inline PEM, such as in the Secret of a KafkaUser.
                    properties:
                      key:
                        default: client.properties
                        description: The key of the entry.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: The name of the Secret.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                  sasl:
                    description: Logs in with a password.
                    properties:
                      mechanism:
                        description: The SASL mechanism.
                        enum:
                        - PLAIN
                        - SCRAM-SHA-256
                        - SCRAM-SHA-512
                        type: string
                      passwordSecret:
                        description: The Secret with the user's password.
                        properties:
                          key:
                            default: password
                            description: The key of the entry. Line breaks at the end of its value are not part of the password.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The name of the Secret. The operator only reads it.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      userName:
                        description: The user's name.
                        maxLength: 255
                        minLength: 1
                        type: string
                    required:
                    - mechanism
                    - passwordSecret
                    - userName
                    type: object
                  tls:
                    description: Connects with TLS. `{}` trusts the public CAs.
                    properties:
                      authority:
                        description: The CAs of the brokers.
                        properties:
                          key:
                            default: ca.crt
                            description: The entry of the Secret with the certificates, in PEM.
                            maxLength: 253
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          secret:
                            description: The name of a Secret in the namespace of the cluster.
                            maxLength: 253
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - secret
                        type: object
                      certificateSecret:
                        description: |-
                          For mTLS: a Secret with `tls.crt` and `tls.key`, or with Strimzi's `user.crt` and
                          `user.key`.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    type: object
                required:
                - bootstrapServers
                type: object
                x-kubernetes-validations:
                - message: set either configSecret, or tls and sasl
                  rule: '!has(self.configSecret) || !has(self.tls) && !has(self.sasl)'
              throttleMiBps:
                description: The rate limit of the mirror, in MiB per second. The default is no limit.
                format: int32
                minimum: 1.0
                type: integer
              topics:
                description: |-
                  The topics to copy, as regular expressions for whole names. A topic that is already copied
                  stays in the mirror.
                items:
                  maxLength: 1000
                  minLength: 1
                  type: string
                maxItems: 100
                minItems: 1
                type: array
            required:
            - cluster
            - source
            - topics
            type: object
            x-kubernetes-validations:
            - message: 'cluster cannot be changed: create another KafkaMirror'
              rule: self.cluster == oldSelf.cluster
          status:
            default:
              observedGeneration: 0
            description: The state of a mirror. Each list has at most 50 entries; `odradek mirror describe` shows all.
            properties:
              blockers:
                description: The conditions that a promotion waits for.
                items:
                  maxLength: 1024
                  type: string
                maxItems: 50
                type: array
              checkedAt:
                description: When the brokers reported the state and the lag. The operator asks every 10 seconds.
                format: date-time
                maxLength: 40
                type: string
              conditions:
                default: []
                description: '`Ready`, `Reconciling`, `Stalled` and `Promoted`.'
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
              failingSince:
                description: When the present problems began.
                format: date-time
                maxLength: 40
                type: string
              lag:
                description: The number of offsets that the copies lack. Absent if unknown.
                format: int64
                type: integer
              lagSeconds:
                description: The time since the copies last had all records of the source. Absent if unknown.
                format: int64
                type: integer
              losses:
                description: The offsets and transactions that a forced promotion has lost.
                items:
                  maxLength: 1024
                  type: string
                maxItems: 50
                type: array
              notes:
                description: Facts that stop nothing, such as configs that are not copied.
                items:
                  maxLength: 1024
                  type: string
                maxItems: 50
                type: array
              observedGeneration:
                description: The generation of the specification that this status describes.
                format: int64
                type: integer
              problems:
                description: Failures, each with its remedy.
                items:
                  maxLength: 1024
                  type: string
                maxItems: 50
                type: array
              sourceClusterId:
                description: The cluster id of the source.
                maxLength: 1024
                type: string
              state:
                description: '`Idle`, `Copying`, `InSync`, `Paused`, `Promoting`, `Promoted`, `Failed` or `Unknown`.'
                maxLength: 32
                type: string
              topics:
                additionalProperties:
                  format: int32
                  type: integer
                description: The number of topics in each state.
                maxProperties: 32
                type: object
            type: object
        required:
        - spec
        title: KafkaMirror
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 63 characters
          rule: size(self.metadata.name) <= 63
    served: true
    storage: true
    subresources:
      status: {}
