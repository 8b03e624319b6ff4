apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kafkaconnects.kafka.odradek.io
spec:
  group: kafka.odradek.io
  names:
    categories:
    - kafka
    kind: KafkaConnect
    plural: kafkaconnects
    shortNames:
    - kfcn
    singular: kafkaconnect
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .spec.replicas
      name: Workers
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
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A cluster of Kafka Connect workers.
        properties:
          spec:
            description: |-
              Workers of Kafka Connect, for the KafkaConnectors of this namespace. After a change, the
              operator restarts them one at a time. Deleting the resource keeps the connectors' offsets.
            properties:
              acls:
                description: |-
                  The rights of the connectors, as in a KafkaUser: `Write` on the topics of sources, and
                  `Read` on those of sinks. The operator adds the rights that the workers need themselves.
                items:
                  description: Allows or denies operations on a resource.
                  properties:
                    deny:
                      default: false
                      description: Denies the operations, even if another ACL allows them.
                      type: boolean
                    host:
                      description: |-
                        The client's IP address as the broker sees it, or a range such as `10.0.0.0/8`. The default
                        is every address.
                      maxLength: 64
                      minLength: 1
                      type: string
                    name:
                      description: The name of the resource; `*` stands for all names.
                      maxLength: 255
                      minLength: 1
                      type: string
                    operations:
                      description: |-
                        The operations. A producer needs `Write` on its topic. A consumer needs `Read` on its topic
                        and on its group.
                      items:
                        description: An operation, as `kafka-acls.sh` names it.
                        enum:
                        - All
                        - Read
                        - Write
                        - Create
                        - Delete
                        - Alter
                        - Describe
                        - DescribeConfigs
                        - AlterConfigs
                        - IdempotentWrite
                        type: string
                      maxItems: 10
                      minItems: 1
                      type: array
                    prefix:
                      description: The ACL covers all resources whose names begin with this text.
                      maxLength: 255
                      minLength: 1
                      type: string
                    resource:
                      description: The type of the resource.
                      enum:
                      - topic
                      - group
                      - transactionalId
                      - cluster
                      type: string
                  required:
                  - operations
                  - resource
                  type: object
                  x-kubernetes-validations:
                  - message: an ACL needs either name or prefix; an ACL for the resource cluster must have neither
                    rule: 'self.resource == ''cluster'' ? !has(self.name) && !has(self.prefix) : has(self.name) != has(self.prefix)'
                maxItems: 240
                type: array
              classPath:
                default: /opt/kafka/libs/*
                description: The jars of Kafka in the image.
                maxLength: 1024
                minLength: 1
                type: string
              cluster:
                description: The name of the KafkaCluster. The operator creates the internal topics, and a KafkaUser.
                maxLength: 40
                minLength: 1
                type: string
              clusterNamespace:
                description: |-
                  The namespace of the KafkaCluster, which must allow this one for topics and users. The
                  default is the namespace of this resource.
                maxLength: 63
                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                type: string
              config:
                additionalProperties:
                  maxItems: 0
                  maxLength: 1024
                  maxProperties: 0
                  x-kubernetes-preserve-unknown-fields: true
                description: Worker configs, with Kafka's names. The operator refuses those that it sets itself.
                maxProperties: 128
                type: object
              externalKafka:
                description: Any other Kafka, in place of `cluster`. The workers create their internal topics there.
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
              groupId:
                description: |-
                  The workers' `group.id`. The names of the internal topics, of the sinks' groups and of the
                  transactional ids begin with it. The default is `NAMESPACE_NAME.connect`.
                maxLength: 200
                pattern: ^[a-zA-Z0-9][a-zA-Z0-9._-]*$
                type: string
              image:
                description: An image with `java` and Apache Kafka 4.0 or newer, such as `apache/kafka:4.3.1`.
                maxLength: 512
                minLength: 1
                type: string
              jvmOptions:
                description: More options for `java`, such as `-Xmx2g`.
                items:
                  maxLength: 1024
                  pattern: ^-
                  type: string
                maxItems: 32
                type: array
              listener:
                description: The listener of the KafkaCluster. By default, it is the most secure internal one.
                maxLength: 11
                pattern: ^[a-z][a-z0-9]*$
                type: string
              offsetsTopic:
                description: An existing topic with the offsets of source connectors, for a migration.
                maxLength: 249
                pattern: ^[a-zA-Z0-9._-]+$
                type: string
              plugins:
                description: Plugins from further images. Each is copied into the pod before its worker starts.
                items:
                  description: A folder of jars in an image.
                  properties:
                    image:
                      description: The image. It needs the program `cp`.
                      maxLength: 512
                      minLength: 1
                      type: string
                    name:
                      description: A name for the plugin's folder in the workers.
                      maxLength: 56
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    path:
                      description: The folder with the plugin's jars in that image.
                      maxLength: 1024
                      pattern: ^/[^/]
                      type: string
                  required:
                  - image
                  - name
                  - path
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              podTemplate:
                description: A pod template that is merged into the operator's. The container is named `worker`.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              replicas:
                default: 2
                description: The number of workers.
                format: int32
                maximum: 99.0
                minimum: 0.0
                type: integer
              resources:
                description: |-
                  CPU and memory of each worker. The default requests 250m and 1Gi. The heap gets 70 % of a
                  memory limit, and otherwise 768 MiB.
                properties:
                  limits:
                    description: The maximum resources that the container may use.
                    maxProperties: 16
                    properties:
                      cpu:
                        description: Cores, such as `2`, `0.5` or `500m`.
                        maxItems: 0
                        maxLength: 1024
                        maxProperties: 0
                        x-kubernetes-preserve-unknown-fields: true
                      ephemeral-storage:
                        description: Space on the node, such as `1Gi`.
                        maxLength: 1024
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: 'ephemeral-storage must be a quantity such as 2Gi or 512Mi: the units are Ki, Mi, Gi, Ti, Pi and k, M, G, T, P, without a B'
                          optionalOldSelf: true
                          rule: oldSelf.hasValue() && self == oldSelf.value() || string(self).matches('^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$')
                      memory:
                        description: Memory, such as `2Gi`.
                        maxLength: 1024
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: 'memory must be a quantity such as 2Gi or 512Mi: the units are Ki, Mi, Gi, Ti, Pi and k, M, G, T, P, without a B'
                          optionalOldSelf: true
                          rule: oldSelf.hasValue() && self == oldSelf.value() || string(self).matches('^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$')
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  requests:
                    description: The resources that a node must reserve for the container.
                    maxProperties: 16
                    properties:
                      cpu:
                        description: Cores, such as `2`, `0.5` or `500m`.
                        maxItems: 0
                        maxLength: 1024
                        maxProperties: 0
                        x-kubernetes-preserve-unknown-fields: true
                      ephemeral-storage:
                        description: Space on the node, such as `1Gi`.
                        maxLength: 1024
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: 'ephemeral-storage must be a quantity such as 2Gi or 512Mi: the units are Ki, Mi, Gi, Ti, Pi and k, M, G, T, P, without a B'
                          optionalOldSelf: true
                          rule: oldSelf.hasValue() && self == oldSelf.value() || string(self).matches('^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$')
                      memory:
                        description: Memory, such as `2Gi`.
                        maxLength: 1024
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: 'memory must be a quantity such as 2Gi or 512Mi: the units are Ki, Mi, Gi, Ti, Pi and k, M, G, T, P, without a B'
                          optionalOldSelf: true
                          rule: oldSelf.hasValue() && self == oldSelf.value() || string(self).matches('^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$')
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-validations:
                - message: resources.requests.memory must not be above resources.limits.memory
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() && self == oldSelf.value() || !has(self.requests) || !has(self.requests.memory) || !has(self.limits) || !has(self.limits.memory) || !string(self.requests.memory).matches('^[+]?[.]?[0-9][0-9.]*[^0-9]*.?.?$') || !isQuantity(string(self.requests.memory)) || !string(self.limits.memory).matches('^[+]?[.]?[0-9][0-9.]*[^0-9]*.?.?$') || !isQuantity(string(self.limits.memory)) || !quantity(string(self.requests.memory)).isGreaterThan(quantity(string(self.limits.memory)))
              secrets:
                description: The Secrets of this namespace that connectors may refer to. A change restarts no worker.
                items:
                  maxLength: 253
                  pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                  type: string
                maxItems: 256
                type: array
            required:
            - image
            type: object
            x-kubernetes-validations:
            - message: set either cluster or externalKafka
              rule: has(self.cluster) != has(self.externalKafka)
            - message: clusterNamespace, listener and acls need cluster
              rule: has(self.cluster) || !has(self.clusterNamespace) && !has(self.listener) && !has(self.acls)
            - message: 'cluster and clusterNamespace cannot be changed, because the offsets do not move: create another KafkaConnect'
              rule: '(has(self.cluster) ? self.cluster : '''') == (has(oldSelf.cluster) ? oldSelf.cluster : '''') && (has(self.clusterNamespace) ? self.clusterNamespace : '''') == (has(oldSelf.clusterNamespace) ? oldSelf.clusterNamespace : '''')'
            - message: 'groupId and offsetsTopic cannot be changed, because the connectors would lose their offsets: create another KafkaConnect'
              rule: '(has(self.groupId) ? self.groupId : '''') == (has(oldSelf.groupId) ? oldSelf.groupId : '''') && (has(self.offsetsTopic) ? self.offsetsTopic : '''') == (has(oldSelf.offsetsTopic) ? oldSelf.offsetsTopic : '''')'
          status:
            default:
              observedGeneration: 0
            description: The state of the workers.
            properties:
              conditions:
                default: []
                description: '`Ready`, `Reconciling` and `Stalled`.'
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
              groupId:
                description: The workers' `group.id`.
                maxLength: 200
                type: string
              observedGeneration:
                description: The generation of the specification that this status describes.
                format: int64
                type: integer
              readyReplicas:
                default: 0
                description: The number of workers that are in their group and answer the operator.
                format: int32
                type: integer
            type: object
        required:
        - spec
        title: KafkaConnect
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must be at most 40 lower case letters, digits and hyphens, begin with a letter and not end with a hyphen: it becomes part of the name of a Service'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
