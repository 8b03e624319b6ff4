apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kafkausers.kafka.odradek.io
spec:
  group: kafka.odradek.io
  names:
    categories:
    - kafka
    kind: KafkaUser
    plural: kafkausers
    shortNames:
    - kfu
    singular: kafkauser
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.principal
      name: Principal
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.conditions[?(@.type=="Protected")].status
      name: Protected
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A user of a KafkaCluster.
        properties:
          spec:
            description: A user and its ACLs. The operator writes the credentials to a Secret in its namespace.
            properties:
              acls:
                description: The user's ACLs. The operator deletes all other ACLs of the principal.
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
                maxItems: 256
                type: array
              authentication:
                description: |-
                  `scram` gives the user a password and the principal `User:NAME`. `tls` gives it a
                  certificate and the principal `User:CN=NAME`. `external` gives `User:NAME` only ACLs and
                  quotas: the user authenticates with OAuth, or with a certificate from another CA.
                enum:
                - scram
                - tls
                - external
                type: string
              cluster:
                description: The name of the KafkaCluster.
                maxLength: 40
                minLength: 1
                type: string
              clusterNamespace:
                description: |-
                  The namespace of the KafkaCluster, which must list this namespace in
                  `allowedNamespaces.users`. The default is the namespace of this resource.
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              group:
                description: |-
                  Gives the ACLs to `Group:NAME`: all users whose tokens have this NAME in a listener's
                  `oauth.groupsClaim`. A group has no quotas.
                maxLength: 250
                minLength: 1
                pattern: ^[^\x00-\x1f\x7f]+$
                type: string
              listener:
                description: The listener that the Secret is for. By default, it is the first one that accepts the user.
                maxLength: 11
                pattern: ^[a-z][a-z0-9]*$
                type: string
              passwordSecret:
                description: |-
                  Takes the password from your own Secret in this namespace, and follows its changes. If
                  unset, the operator makes a password.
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
              quotas:
                default: {}
                description: The user's quotas on each broker.
                properties:
                  consumerByteRate:
                    description: Bytes per second that the user may fetch.
                    format: int64
                    minimum: 1.0
                    type: integer
                  controllerMutationRate:
                    description: Partitions per second that the user may create or delete (KIP-599).
                    format: int64
                    minimum: 1.0
                    type: integer
                  producerByteRate:
                    description: Bytes per second that the user may produce.
                    format: int64
                    minimum: 1.0
                    type: integer
                  requestPercentage:
                    description: The time that the user's requests may take, in percent of one thread (KIP-124).
                    format: int64
                    minimum: 1.0
                    type: integer
                type: object
              secret:
                description: |-
                  The Secret that the operator writes. With `authentication: external`, the operator writes a
                  Secret only if this field is set; that Secret has only `ca.crt` and, with `listener`, its
                  address.
                properties:
                  annotations:
                    additionalProperties:
                      maxItems: 0
                      maxLength: 1024
                      maxProperties: 0
                      x-kubernetes-preserve-unknown-fields: true
                    description: More annotations of the Secret.
                    maxProperties: 32
                    type: object
                  labels:
                    additionalProperties:
                      maxItems: 0
                      maxLength: 1024
                      maxProperties: 0
                      x-kubernetes-preserve-unknown-fields: true
                    description: More labels of the Secret.
                    maxProperties: 32
                    type: object
                  name:
                    description: |-
                      The name of the Secret. The default is the name of this resource. After a change, the
                      operator moves the credentials, and deletes the old Secret.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                type: object
              userName:
                description: |-
                  The NAME in the principal. The default is the name of this resource. Outside the cluster's
                  namespace, the default begins with the namespace and `_`.
                maxLength: 250
                minLength: 1
                pattern: ^[^\x00-\x1f\x7f]+$
                type: string
            required:
            - authentication
            - cluster
            type: object
            x-kubernetes-validations:
            - message: 'cluster cannot be changed: create another KafkaUser'
              rule: self.cluster == oldSelf.cluster
            - message: 'clusterNamespace cannot be changed: create another KafkaUser'
              rule: has(self.clusterNamespace) == has(oldSelf.clusterNamespace) && (!has(self.clusterNamespace) || self.clusterNamespace == oldSelf.clusterNamespace)
            - message: 'passwordSecret needs authentication: scram'
              rule: self.authentication == 'scram' || !has(self.passwordSecret)
            - message: userName may have only letters, digits and - . _ @, unless authentication is external
              rule: self.authentication == 'external' || !has(self.userName) || self.userName.matches('^[-A-Za-z0-9._@]+$')
            - message: 'write userName without User:'
              rule: '!has(self.userName) || !self.userName.startsWith(''User:'')'
            - message: 'group needs authentication: external, and must not be set together with userName'
              rule: '!has(self.group) || self.authentication == ''external'' && !has(self.userName)'
          status:
            default:
              observedGeneration: 0
            description: The state of a user.
            properties:
              binding:
                description: The same Secret, for implementations of the Service Binding specification.
                properties:
                  name:
                    description: The name of the Secret.
                    maxLength: 253
                    type: string
                required:
                - name
                type: object
              bootstrapServers:
                description: The value of `bootstrap.servers` for that listener.
                maxLength: 512
                type: string
              clusterUid:
                description: The uid of the KafkaCluster that got these credentials. A restored one gets them again.
                maxLength: 128
                type: string
              conditions:
                default: []
                description: '`Ready`, `Reconciling`, `Stalled`, `Protected` and `Warning`.'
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
              listener:
                description: The listener that `client.properties` is for. The user keeps it while it accepts the user.
                maxLength: 11
                type: string
              observedGeneration:
                description: The generation of the specification that this status describes.
                format: int64
                type: integer
              principal:
                description: The user's name in ACLs, in `superUsers` and in the brokers' logs.
                maxLength: 512
                type: string
              secretName:
                description: The name of the Secret that the operator has written.
                maxLength: 253
                type: string
              secretVersion:
                description: The `resourceVersion` of the Secret whose credentials the brokers accept.
                maxLength: 128
                type: string
            type: object
        required:
        - spec
        title: KafkaUser
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must be at most 64 characters: it is the common name of a certificate'
          rule: size(self.metadata.name) <= 64
    served: true
    storage: true
    subresources:
      status: {}
