apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kafkaconnectors.kafka.odradek.io
spec:
  group: kafka.odradek.io
  names:
    categories:
    - kafka
    kind: KafkaConnector
    plural: kafkaconnectors
    shortNames:
    - kfcr
    singular: kafkaconnector
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.connect
      name: Connect
      type: string
    - jsonPath: .status.runningTasks
      name: Tasks
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.restarts
      name: Restarts
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A connector of a KafkaConnect.
        properties:
          spec:
            description: A connector with the name of this resource. Deleting the resource keeps its offsets.
            properties:
              class:
                description: The connector's Java class.
                maxLength: 512
                pattern: ^[A-Za-z0-9_.$]+$
                type: string
              config:
                additionalProperties:
                  maxItems: 0
                  maxLength: 65536
                  maxProperties: 0
                  x-kubernetes-preserve-unknown-fields: true
                description: |-
                  The connector's config. In a value, `${secrets:NAME:KEY}` stands for an entry of a Secret
                  that the KafkaConnect lists. A config that the workers refuse replaces no working one.
                maxProperties: 512
                type: object
              connect:
                description: The name of the KafkaConnect. It must be in this namespace.
                maxLength: 40
                minLength: 1
                type: string
              state:
                default: running
                description: |-
                  `paused` keeps the tasks, and `stopped` ends them. Only a stopped connector's offsets can
                  be changed.
                enum:
                - running
                - paused
                - stopped
                type: string
              tasksMax:
                description: The most tasks that the connector may start. The default is 1.
                format: int32
                maximum: 1000.0
                minimum: 1.0
                type: integer
            required:
            - class
            - connect
            type: object
            x-kubernetes-validations:
            - message: 'connect cannot be changed, because the offsets do not move: create another KafkaConnector'
              rule: self.connect == oldSelf.connect
          status:
            default:
              observedGeneration: 0
            description: The state of a connector.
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
              observedGeneration:
                description: The generation of the specification that this status describes.
                format: int64
                type: integer
              restartedAt:
                description: The time of the last of these restarts.
                format: date-time
                maxLength: 40
                type: string
              restarts:
                default: 0
                description: |-
                  How often the operator has restarted failed tasks. The count ends with a new config, or
                  when nothing is failed 20 minutes after the last restart.
                format: int32
                type: integer
              runningTasks:
                default: 0
                description: The number of tasks that are known to run.
                format: int32
                type: integer
              state:
                description: The state of the connector itself. Absent if the workers do not have it.
                enum:
                - Running
                - Paused
                - Stopped
                - Failed
                - Restarting
                - Unassigned
                - Unknown
                - null
                type: string
              tasks:
                description: All tasks.
                items:
                  description: The state of one task.
                  properties:
                    cause:
                      description: The exception with which its failure began.
                      maxLength: 768
                      type: string
                    id:
                      description: The number of the task.
                      format: int32
                      type: integer
                    state:
                      description: Its state.
                      enum:
                      - Running
                      - Paused
                      - Stopped
                      - Failed
                      - Restarting
                      - Unassigned
                      - Unknown
                      type: string
                    worker:
                      description: The pod of its worker.
                      maxLength: 63
                      type: string
                  required:
                  - id
                  - state
                  type: object
                maxItems: 1000
                type: array
            type: object
        required:
        - spec
        title: KafkaConnector
        type: object
    served: true
    storage: true
    subresources:
      status: {}
