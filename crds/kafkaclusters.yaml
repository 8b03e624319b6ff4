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
              The desired state of a cluster. Brokers read `image`, `resources`, `pod`, `config` and
              `topicDefaults` when they start. After a change, the operator restarts the brokers one at a
              time, and clients continue to work.
            properties:
              allowedNamespaces:
                description: |-
                  Other namespaces that may have KafkaTopics or KafkaUsers for this cluster. By default, only
                  the cluster's own namespace may have them.
                properties:
                  budgets:
                    description: |-
                      Limits for the topics and the quotas of each namespace. A resource beyond them is refused.
                      Lowering a budget deletes nothing.
                    items:
                      description: The limits of one namespace. A limit that is not set does not apply.
                      properties:
                        defaultQuotas:
                          description: The quotas of a KafkaUser that does not set them. The default is `maxQuotas`.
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
                        maxQuotas:
                          description: The highest quotas of each KafkaUser.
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
                        namespace:
                          description: |-
                            The namespace, or the beginning of names and a `*`. Each matching namespace gets the whole
                            budget, and the longest match applies. The cluster's own namespace matches only by its name.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[-a-z0-9]*\*?$
                          type: string
                        partitions:
                          description: The most partitions of all its topics together.
                          format: int64
                          minimum: 0.0
                          type: integer
                        storage:
                          description: |-
                            The most bytes of all its replicas on the brokers' volumes, such as `500Gi`. Each replica
                            counts with `retention.bytes` plus `segment.bytes`, or with its size if that is more.
                          maxLength: 24
                          pattern: ^[0-9]{1,15}(\.[0-9]{1,3})?([KMGTP]i|[kMGTP])$
                          type: string
                        topics:
                          description: The most topics.
                          format: int64
                          minimum: 0.0
                          type: integer
                      required:
                      - namespace
                      type: object
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - namespace
                    x-kubernetes-list-type: map
                  grants:
                    description: |-
                      More names and ACLs for the KafkaUsers of these namespaces. Without a grant, they have
                      only the topics of their namespace, and the names that begin with the namespace and `_`.
                    items:
                      description: Names and ACLs that KafkaUsers of some namespaces may ask for.
                      properties:
                        acls:
                          description: The widest ACLs. In a name or a prefix, `{namespace}` stands for the user's namespace.
                          items:
                            description: Operations on resources.
                            properties:
                              name:
                                description: The name of the resource; `*` stands for all names.
                                maxLength: 255
                                minLength: 1
                                type: string
                              operations:
                                description: The operations.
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
                                description: The beginning of the names.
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
                          maxItems: 64
                          type: array
                        namespace:
                          description: The namespace, or the beginning of names and a `*`.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[-a-z0-9]*\*?$
                          type: string
                        userNames:
                          description: Principals without `User:`, such as `billing`, `CN=billing` or `Group:billing`.
                          items:
                            maxLength: 256
                            minLength: 1
                            type: string
                          maxItems: 64
                          type: array
                      required:
                      - namespace
                      type: object
                    maxItems: 256
                    type: array
                  topics:
                    description: Namespaces that may have KafkaTopics. Each one can change and delete only its own topics.
                    items:
                      description: The name of a namespace, or the beginning of names and a `*`.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[-a-z0-9]*\*?$
                      type: string
                    maxItems: 256
                    type: array
                  users:
                    description: |-
                      Namespaces that may have KafkaUsers. This is a separate list, because a KafkaUser sets its
                      own ACLs.
                    items:
                      description: The name of a namespace, or the beginning of names and a `*`.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[-a-z0-9]*\*?$
                      type: string
                    maxItems: 256
                    type: array
                type: object
              audit:
                description: |-
                  The audit log, on the brokers' standard output. It is deleted with its pod unless a log
                  collector runs. It is off by default.
                properties:
                  enabled:
                    description: Whether brokers write it. A change restarts the brokers, one at a time.
                    type: boolean
                  events:
                    description: |-
                      The kinds of events. The default is `[login, change, denial]`; `access` adds reads and
                      writes. A change restarts no broker.
                    items:
                      description: A kind of audit event.
                      enum:
                      - login
                      - change
                      - denial
                      - access
                      type: string
                    maxItems: 4
                    minItems: 1
                    type: array
                  failure:
                    default: continue
                    description: |-
                      If the output is stuck, `continue` drops and counts events, and `refuseChanges` also refuses
                      changes, even those of the operator. A change restarts the brokers, one at a time.
                    enum:
                    - continue
                    - refuseChanges
                    type: string
                required:
                - enabled
                type: object
              authorization:
                default:
                  enabled: false
                description: Whether ACLs decide what a client may do. A change restarts the brokers, one at a time.
                properties:
                  enabled:
                    description: If true, a client may do only what an ACL allows.
                    type: boolean
                  superUsers:
                    description: Principals that may do everything, such as `User:admin`.
                    items:
                      maxLength: 256
                      pattern: ^User:[^;]+$
                      type: string
                    maxItems: 32
                    type: array
                required:
                - enabled
                type: object
              bucket:
                description: |-
                  A bucket in an object store. With it, the cluster has a backup, and topics may set
                  `remote.storage.enable`. A change restarts the brokers, one at a time.
                properties:
                  account:
                    description: The storage account of an Azure container.
                    maxLength: 63
                    minLength: 1
                    type: string
                  authority:
                    description: |-
                      The CAs that brokers trust for `endpoint`. The default is the public CAs. A
                      change of the certificates restarts the brokers.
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
                  credentials:
                    description: How the brokers authenticate to the object store.
                    properties:
                      identity:
                        description: The identity that a cloud gives to a pod.
                        enum:
                        - awsWebIdentity
                        - awsPodIdentity
                        - azureWorkload
                        - instance
                        type: string
                      secret:
                        description: |-
                          A Secret with access keys: `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY` for `s3://`,
                          `credentials.json` for `gs://`, or `AZURE_STORAGE_ACCOUNT_KEY` for `az://`. Brokers use
                          changed keys without a restart.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: bucket.credentials needs either secret or identity
                      rule: has(self.secret) != has(self.identity)
                  endpoint:
                    description: The `https://` or `http://` URL of the store. The default is the address of the cloud.
                    maxLength: 1024
                    type: string
                  region:
                    description: The region of an S3 bucket.
                    maxLength: 63
                    minLength: 1
                    type: string
                  url:
                    description: |-
                      `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `az://CONTAINER/PREFIX`. The bucket must
                      exist. Each cluster needs a prefix of its own, which may be empty.
                    maxLength: 1024
                    type: string
                required:
                - credentials
                - url
                type: object
                x-kubernetes-validations:
                - message: bucket.url must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX
                  rule: self.url.matches('^(s3|gs|az)://[^/ ]+(/[^ ]*)?$')
                - message: bucket.endpoint must be an https:// or http:// URL without a user or a password
                  rule: '!has(self.endpoint) || self.endpoint.matches(''^https?://[^@ ]+$'')'
                - message: an az:// URL needs bucket.account, and bucket.account needs an az:// URL
                  rule: self.url.startsWith('az:') == has(self.account)
                - message: bucket.region needs an s3:// URL
                  rule: self.url.startsWith('s3:') || !has(self.region)
                - message: the identities awsWebIdentity and awsPodIdentity need an s3:// URL, and azureWorkload needs an az:// URL
                  rule: '!has(self.credentials.identity) || self.credentials.identity == ''instance'' || self.url.startsWith(self.credentials.identity == ''azureWorkload'' ? ''az:'' : ''s3:'')'
              certificates:
                default:
                  validity: 8760h
                description: The certificates that the operator issues. Their renewal restarts no broker.
                properties:
                  authoritySecret:
                    description: |-
                      A Secret with your own CA, in `tls.crt` and `tls.key`. It signs the
                      certificate that listeners present to clients. The operator only reads this Secret. Setting
                      or removing the field restarts the brokers, one at a time.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  renewAfter:
                    description: The age at which a certificate is renewed. The default is half of `validity`.
                    maxLength: 6
                    pattern: ^[1-9][0-9]*[hm]$
                    type: string
                  renewAuthorityAt:
                    description: |-
                      At this time, the operator rotates the cluster CA, if that CA was created
                      before this time. Clients that trust only the old CA continue to work.
                    format: date-time
                    maxLength: 40
                    type: string
                  revocation:
                    description: |-
                      Revokes the certificates of a deleted KafkaUser, with a CRL for the mTLS listeners. A change
                      restarts the brokers, one at a time. If unset, it is on, but running brokers that lack it
                      get it only with their next image.
                    type: boolean
                  trustPeriod:
                    description: |-
                      How long the new root of your own CA is in `ca.crt` before it is used, so that clients
                      can read that file again: `72h`, `30m` or `0s`. The default is `24h`.
                    maxLength: 5
                    pattern: ^[0-9]+[hms]$
                    type: string
                  validity:
                    default: 8760h
                    description: How long a certificate is valid, in hours (`720h`) or minutes (`30m`).
                    maxLength: 6
                    pattern: ^[1-9][0-9]*[hm]$
                    type: string
                type: object
                x-kubernetes-validations:
                - message: certificates.validity must be between 10m and 43800h
                  rule: duration('10m') <= duration(self.validity) && duration(self.validity) <= duration('43800h')
                - message: 'certificates.renewAfter must be at least 5m shorter than certificates.validity: Kubernetes needs time to update the files in the pods'
                  rule: '!has(self.renewAfter) || duration(self.renewAfter) + duration(''5m'') <= duration(self.validity)'
              config:
                additionalProperties:
                  maxItems: 0
                  maxLength: 1024
                  maxProperties: 0
                  x-kubernetes-preserve-unknown-fields: true
                description: |-
                  Broker configs, with Kafka's names. A value is a string, a number or a boolean. A new
                  value of a dynamic config, like `log.retention.ms`, needs no restart. The operator refuses
                  the configs that it sets itself, such as `listeners`, and values that contradict
                  `topicDefaults`.
                maxProperties: 128
                type: object
              console:
                description: The web console. It is off by default. A change restarts the brokers, one at a time.
                properties:
                  anonymous:
                    description: |-
                      Must be true for a `publicUrl` whose listener has no authentication. Everybody who reaches
                      the URL then acts as `User:ANONYMOUS`.
                    type: boolean
                  enabled:
                    description: |-
                      If true, each broker serves the console on port 9580 of its pod's loopback address, where
                      `kubectl port-forward` reaches it.
                    type: boolean
                  listener:
                    description: |-
                      The name of the listener that the console connects to. By default an internal listener
                      comes before an external one, and then a listener with authentication before one without.
                    maxLength: 11
                    pattern: ^[a-z][a-z0-9]*$
                    type: string
                  publicUrl:
                    description: |-
                      The URL at which your Ingress or Gateway serves the console, such as
                      `https://tools.example.com/kafka`. With it, port 9580 is open to other pods. A console with
                      a login needs `https`.
                    maxLength: 512
                    pattern: ^https?://[^/?#@$ ]+(/[-A-Za-z0-9._~]+)*/?$
                    type: string
                  readOnly:
                    default: false
                    description: If true, the console refuses all changes.
                    type: boolean
                  schemaRegistry:
                    description: The registry with which the console decodes Avro, Protobuf and JSON Schema records.
                    properties:
                      authority:
                        description: The CAs of the registry. The default is the public CAs.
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
                        description: A Secret with `tls.crt` and `tls.key`, for mTLS.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                      credentialsSecret:
                        description: A Secret with the entries `username` and `password`, or with a bearer token in `token`.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                      url:
                        description: Its `https://` or `http://` URL, without a user or a password.
                        maxLength: 1024
                        pattern: ^https?://[^@?#$ ]+$
                        type: string
                    required:
                    - url
                    type: object
                required:
                - enabled
                type: object
              deletionPolicy:
                default: Retain
                description: |-
                  Whether the volumes are retained or deleted when the cluster is deleted. A later cluster
                  with the same name reuses retained volumes, with all their records. The value at the time of
                  the deletion decides. If no operator runs at that time, the volumes are retained.
                enum:
                - Retain
                - Delete
                type: string
              durableAcks:
                description: |-
                  Whether brokers fsync each record before they acknowledge it, so that it survives a power
                  loss on all replicas. They do if this is unset, and a topic can opt out with
                  `write.caching=true`. `false` sets `log.write.caching=true`. `true` sets
                  `log.flush.interval.messages=1`, so that topics with `write.caching=true` sync too. A change
                  restarts no broker.
                type: boolean
              image:
                description: |-
                  The image of the brokers. Set it to upgrade them. Without it, a new cluster gets the image
                  of the operator, and an existing cluster keeps the image that its brokers last ran.
                maxLength: 512
                minLength: 1
                type: string
              interBrokerTls:
                description: |-
                  Whether the brokers and the operator use mutual TLS with each other. The default is true for
                  a new cluster and for one with `listeners` or `authorization`; other clusters stay as they
                  are. A change restarts each broker three times.
                type: boolean
              listeners:
                description: |-
                  The ports for clients. The default is `[{name: plaintext, port: 9092}]`: inside Kubernetes,
                  without encryption or authentication. A change restarts the brokers, one at a time.
                items:
                  description: A port of the brokers for clients.
                  properties:
                    advertisedHost:
                      description: |-
                        The host name or IP address at which clients reach a broker. `{broker}` stands for the
                        broker's id. For `nodePort`, the host may resolve to any node. The default is the address of
                        the broker's load balancer, Route, node, Service or pod.
                      maxLength: 253
                      pattern: ^([-a-z0-9.]|\{broker\})+$
                      type: string
                    advertisedPort:
                      description: The port at which clients reach the proxy of the routes. The default is 443.
                      format: int32
                      maximum: 65535.0
                      minimum: 1.0
                      type: integer
                    allocateLoadBalancerNodePorts:
                      description: Set it to false for load balancers that send traffic directly to pods.
                      type: boolean
                    authentication:
                      default: none
                      description: |-
                        How clients authenticate: with the password (`scram`) or the certificate (`tls`) of a
                        KafkaUser, or with a token (`oauth`). With `none` every client is `User:ANONYMOUS`.
                      enum:
                      - none
                      - scram
                      - tls
                      - oauth
                      type: string
                    bootstrap:
                      description: |-
                        Settings only for `bootstrap.servers`. Labels and annotations go to its Service, or to its
                        route if it has one.
                      properties:
                        alternativeNames:
                          description: More host names or IP addresses for the brokers' certificate.
                          items:
                            maxLength: 253
                            pattern: ^(\*\.)?[-a-z0-9.:]+$
                            type: string
                          maxItems: 32
                          type: array
                        annotations:
                          additionalProperties:
                            maxItems: 0
                            maxLength: 16384
                            maxProperties: 0
                            x-kubernetes-preserve-unknown-fields: true
                          description: More annotations. They cannot replace those of the operator.
                          maxProperties: 64
                          type: object
                        labels:
                          additionalProperties:
                            maxItems: 0
                            maxLength: 1024
                            maxProperties: 0
                            x-kubernetes-preserve-unknown-fields: true
                          description: More labels. They cannot replace those of the operator.
                          maxProperties: 64
                          type: object
                        loadBalancerIP:
                          description: The IP address to request for this load balancer. Some providers need an annotation instead.
                          maxLength: 45
                          type: string
                        nodePort:
                          description: The node port of this Service.
                          format: int32
                          maximum: 65535.0
                          minimum: 1.0
                          type: integer
                      type: object
                    bootstrapHost:
                      description: |-
                        The host that clients use in `bootstrap.servers`, if you have given the bootstrap Service a
                        name. The operator adds it to the brokers' certificate.
                      maxLength: 253
                      pattern: ^[-a-z0-9.]+$
                      type: string
                    brokers:
                      description: |-
                        Settings for single brokers, which take precedence. Labels and annotations go to the
                        broker's Service, or to its route if it has one.
                      items:
                        description: The settings of a listener for one broker.
                        properties:
                          advertisedHost:
                            description: The host name or IP address at which clients reach this broker.
                            maxLength: 253
                            pattern: ^[-a-z0-9.:]+$
                            type: string
                          advertisedPort:
                            description: The port at which clients reach this broker, if a proxy or NAT changes it.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            type: integer
                          annotations:
                            additionalProperties:
                              maxItems: 0
                              maxLength: 16384
                              maxProperties: 0
                              x-kubernetes-preserve-unknown-fields: true
                            description: More annotations. They cannot replace those of the operator.
                            maxProperties: 64
                            type: object
                          broker:
                            description: The id of the broker. It need not exist yet.
                            format: int32
                            minimum: 0.0
                            type: integer
                          labels:
                            additionalProperties:
                              maxItems: 0
                              maxLength: 1024
                              maxProperties: 0
                              x-kubernetes-preserve-unknown-fields: true
                            description: More labels. They cannot replace those of the operator.
                            maxProperties: 64
                            type: object
                          loadBalancerIP:
                            description: The IP address to request for this load balancer. Some providers need an annotation instead.
                            maxLength: 45
                            type: string
                          nodePort:
                            description: The node port of this Service.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            type: integer
                        required:
                        - broker
                        type: object
                      maxItems: 256
                      type: array
                      x-kubernetes-list-map-keys:
                      - broker
                      x-kubernetes-list-type: map
                    certificateIssuer:
                      description: |-
                        The issuer of cert-manager for the certificate that the brokers present. The operator writes
                        a Certificate with the listener's hosts.
                      properties:
                        durationHours:
                          description: The validity to ask for. cert-manager's default is 90 days.
                          format: int32
                          maximum: 876000.0
                          minimum: 1.0
                          type: integer
                        group:
                          default: cert-manager.io
                          description: The API group of the issuer.
                          maxLength: 253
                          minLength: 1
                          type: string
                        keyAlgorithm:
                          description: The algorithm and size of the private key. cert-manager's default is `RSA-2048`.
                          enum:
                          - RSA-2048
                          - RSA-3072
                          - RSA-4096
                          - ECDSA-256
                          - ECDSA-384
                          type: string
                        kind:
                          default: Issuer
                          description: '`Issuer`, `ClusterIssuer`, or the kind of an external issuer.'
                          maxLength: 63
                          minLength: 1
                          type: string
                        name:
                          description: The name of the issuer.
                          maxLength: 253
                          minLength: 1
                          type: string
                        subject:
                          description: 'The `subject` of the Certificate, such as `{organizations: [Acme]}`.'
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      required:
                      - name
                      type: object
                    certificateSecret:
                      description: |-
                        A Secret of the type `kubernetes.io/tls` with the certificate that the brokers present. If
                        unset, the operator issues the certificate. Brokers use a renewed Secret without a restart.
                      maxLength: 253
                      minLength: 1
                      type: string
                    clientAuthority:
                      description: |-
                        The CAs that sign client certificates for mTLS, in place of the cluster CA. By default, the
                        listener refuses certificates with the subject of a super user.
                      properties:
                        allowSuperUsers:
                          description: |-
                            Accepts the subjects of `authorization.superUsers`. The subjects of the brokers and the
                            operator are always refused.
                          type: boolean
                        crl:
                          description: |-
                            The CRLs of these CAs. Brokers load a renewed Secret without a restart, and refuse the
                            clients of a CA without a current CRL.
                          properties:
                            key:
                              default: ca.crl
                              description: The entry of the Secret with one CRL in DER, or several in PEM.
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
                        trustClusterAuthority:
                          description: Also accepts the certificates of KafkaUsers, so that clients can change their CA one by one.
                          type: boolean
                      required:
                      - secret
                      type: object
                    externalTrafficPolicy:
                      description: As in the spec of a Service. With `Local`, brokers see the IP addresses of their clients.
                      enum:
                      - Cluster
                      - Local
                      type: string
                    gateways:
                      description: The Gateways of the routes, for the type `tlsRoute`.
                      items:
                        description: A Gateway with a listener of the protocol `TLS` in the mode `Passthrough`.
                        properties:
                          name:
                            description: The name of the Gateway.
                            maxLength: 253
                            minLength: 1
                            type: string
                          namespace:
                            description: Its namespace. The default is the namespace of the cluster.
                            maxLength: 63
                            minLength: 1
                            type: string
                          sectionName:
                            description: The name of one listener of the Gateway. The default is all that accept the routes.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      maxItems: 8
                      minItems: 1
                      type: array
                    ingressClass:
                      description: The IngressClass, for the type `ingress`. Its controller must pass TLS through.
                      maxLength: 253
                      minLength: 1
                      type: string
                    ipFamilies:
                      description: '`IPv4`, `IPv6` or both. An existing Service keeps its first family.'
                      items:
                        maxLength: 4
                        pattern: ^IPv[46]$
                        type: string
                      maxItems: 2
                      type: array
                    ipFamilyPolicy:
                      description: As in the spec of a Service.
                      enum:
                      - SingleStack
                      - PreferDualStack
                      - RequireDualStack
                      type: string
                    labels:
                      additionalProperties:
                        maxLength: 1024
                        x-kubernetes-int-or-string: true
                      description: Labels of the listener's Services and routes.
                      maxProperties: 32
                      type: object
                    loadBalancerClass:
                      description: As in the spec of a Service. An existing load balancer keeps its class.
                      maxLength: 317
                      minLength: 1
                      type: string
                    name:
                      description: The name of the listener. It is part of the names of its Services.
                      maxLength: 11
                      pattern: ^[a-z][a-z0-9]*$
                      type: string
                    networkPolicyPeers:
                      description: |-
                        The only clients that may connect, as in `from` of a NetworkPolicy. It replaces the default
                        that `networkPolicy` describes, and that field must not be false.
                      items:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      maxItems: 32
                      type: array
                    nodePort:
                      description: |-
                        The node port for `bootstrap.servers`. Broker 0 gets the next port, broker 1 the port after
                        that, and so on. By default, Kubernetes chooses the ports.
                      format: int32
                      maximum: 65436.0
                      minimum: 1.0
                      type: integer
                    oauth:
                      description: The identity provider, for the authentication `oauth`.
                      properties:
                        audiences:
                          description: The claim `aud` of a token must have one of these values.
                          items:
                            maxLength: 256
                            pattern: ^[^,\s]+$
                            type: string
                          maxItems: 8
                          minItems: 1
                          type: array
                        authority:
                          description: |-
                            The CAs that brokers trust for `jwksUrl`. The default is the public CAs. A
                            change of the certificates restarts the brokers.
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
                        groupsClaim:
                          description: |-
                            The claim with the user's groups, such as `groups` or `realm_access.roles`. ACLs for
                            `Group:NAME` then apply to the members of each group.
                          maxLength: 256
                          pattern: ^\S+$
                          type: string
                        issuer:
                          description: The claim `iss` that tokens must have.
                          maxLength: 512
                          pattern: ^\S+$
                          type: string
                        jwksUrl:
                          description: |-
                            The `https://` or `http://` URL of the public keys that sign the tokens. Only the brokers
                            fetch it.
                          maxLength: 1024
                          pattern: ^https?://\S+$
                          type: string
                        userNameClaim:
                          description: |-
                            The claim with the name of the user. The default is `sub`. Choose a claim that users cannot
                            set themselves.
                          maxLength: 256
                          pattern: ^\S+$
                          type: string
                      required:
                      - audiences
                      - issuer
                      - jwksUrl
                      type: object
                    port:
                      description: |-
                        The port of the Services and of the brokers. If the brokers already use it for their quorum
                        or their metrics, they listen on this port plus 10000.
                      format: int32
                      maximum: 65535.0
                      minimum: 1024.0
                      type: integer
                    routeAnnotations:
                      additionalProperties:
                        maxLength: 1024
                        x-kubernetes-int-or-string: true
                      description: |-
                        Annotations of the Ingresses, TLSRoutes or Routes, with `{broker}` as in
                        `serviceAnnotations`.
                      maxProperties: 32
                      type: object
                    serviceAnnotations:
                      additionalProperties:
                        maxLength: 1024
                        x-kubernetes-int-or-string: true
                      description: |-
                        Annotations of the listener's Services. In a value, `{broker}` stands for the broker's id,
                        or for the word `bootstrap`.
                      maxProperties: 32
                      type: object
                    sourceRanges:
                      description: The networks, such as `10.0.0.0/8`, from which the load balancers accept clients.
                      items:
                        maxLength: 64
                        type: string
                      maxItems: 32
                      type: array
                    tls:
                      default: false
                      description: Whether connections are encrypted.
                      type: boolean
                    type:
                      default: internal
                      description: |-
                        Where the clients are. All types but `internal` have one Service for each broker and one
                        for `bootstrap.servers`. With `ingress`, `tlsRoute` and `route`, each Service also gets an
                        Ingress, a TLSRoute or an OpenShift Route.
                      enum:
                      - internal
                      - nodePort
                      - loadBalancer
                      - ingress
                      - tlsRoute
                      - route
                      - clusterIP
                      type: string
                  required:
                  - name
                  - port
                  type: object
                  x-kubernetes-validations:
                  - message: 'name must not be admin, controller, metrics or replication: the operator uses these names'
                    rule: '!(self.name in [''admin'', ''controller'', ''metrics'', ''replication''])'
                  - message: 'port must not be 9091: the brokers and the operator use this port'
                    rule: self.port != 9091
                  - message: tls must be true if authentication is tls or certificateSecret is set
                    rule: self.tls || self.authentication != 'tls' && !has(self.certificateSecret)
                  - message: externalTrafficPolicy needs the type nodePort or loadBalancer
                    rule: self.type in ['nodePort', 'loadBalancer'] || !has(self.externalTrafficPolicy)
                  - message: loadBalancerClass and allocateLoadBalancerNodePorts need the type loadBalancer
                    rule: self.type == 'loadBalancer' || !has(self.loadBalancerClass) && !has(self.allocateLoadBalancerNodePorts)
                  - message: 'internal listeners share their Services: set labels and IP families in spec.services'
                    rule: self.type != 'internal' || !has(self.labels) && !has(self.ipFamilies) && !has(self.ipFamilyPolicy)
                  - message: nodePort needs the type nodePort
                    rule: self.type == 'nodePort' || !has(self.nodePort)
                  - message: 'advertisedHost must contain {broker}: each broker needs an address of its own'
                    rule: self.type == 'nodePort' || !has(self.advertisedHost) || self.advertisedHost.contains('{broker}')
                  - message: sourceRanges needs the type loadBalancer
                    rule: self.type == 'loadBalancer' || !has(self.sourceRanges)
                  - message: serviceAnnotations needs another type than internal
                    rule: self.type != 'internal' || !has(self.serviceAnnotations)
                  - message: 'the types ingress and tlsRoute need tls, bootstrapHost and advertisedHost: the proxy chooses the broker by the host name in the TLS handshake'
                    rule: '!(self.type in [''ingress'', ''tlsRoute'']) || self.tls && has(self.bootstrapHost) && (has(self.advertisedHost) || has(self.brokers))'
                  - message: 'the type route needs tls: the router chooses the broker by the host name in the TLS handshake'
                    rule: self.type != 'route' || self.tls
                  - message: advertisedPort and routeAnnotations need the type ingress or tlsRoute, or route
                    rule: self.type in ['ingress', 'tlsRoute', 'route'] || !has(self.advertisedPort) && !has(self.routeAnnotations)
                  - message: ingressClass needs the type ingress
                    rule: self.type == 'ingress' || !has(self.ingressClass)
                  - message: the type tlsRoute needs gateways, and gateways needs the type tlsRoute
                    rule: (self.type == 'tlsRoute') == has(self.gateways)
                  - message: the authentication oauth needs the field oauth, and that field needs this authentication
                    rule: (self.authentication == 'oauth') == has(self.oauth)
                  - message: certificateIssuer needs tls, and must not be set together with certificateSecret
                    rule: '!has(self.certificateIssuer) || self.tls && !has(self.certificateSecret)'
                  - message: clientAuthority needs the authentication tls
                    rule: '!has(self.clientAuthority) || self.authentication == ''tls'''
                maxItems: 8
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: each listener needs a port of its own
                  rule: self.all(one, self.exists_one(other, other.port == one.port))
              maintenanceTimeWindows:
                description: |-
                  When a rolling restart may begin that no change of this resource asks for. Each entry is a
                  Quartz cron expression in UTC that matches every second of a window, such as
                  `* * 0-3 ? * SAT,SUN`. By default, such a restart begins at once.
                items:
                  maxLength: 256
                  minLength: 1
                  type: string
                maxItems: 32
                type: array
              metrics:
                description: How Prometheus scrapes the brokers. A change restarts no broker.
                properties:
                  interval:
                    description: The PodMonitor's scrape interval, such as `30s`.
                    maxLength: 16
                    minLength: 2
                    pattern: ^([0-9]+h)?([0-9]+m)?([0-9]+s)?$
                    type: string
                  metricRelabelings:
                    description: The PodMonitor's `metricRelabelings`.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 32
                    type: array
                  namespaces:
                    description: The namespaces whose pods the NetworkPolicy admits to the admin port.
                    items:
                      maxLength: 63
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 8
                    type: array
                  relabelings:
                    description: The PodMonitor's `relabelings`.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 32
                    type: array
                type: object
              networkPolicy:
                description: |-
                  Whether the cluster has a NetworkPolicy. Only the brokers and the operator then reach the
                  ports that are not for clients, and `metrics.namespaces` admits Prometheus. A listener
                  inside Kubernetes without authentication admits this namespace and `allowedNamespaces`. If
                  unset, it is on, unless another policy already selects the brokers. A cluster from an
                  earlier operator keeps its clients, and its status names the open ports.
                type: boolean
              paused:
                default: false
                description: |-
                  Pauses the reconciliation of this cluster, its topics and its users. The operator still
                  applies `deletionPolicy` and renews the brokers' certificate. The brokers continue to run.
                type: boolean
              pod:
                description: Where the brokers' pods may run, and what else they have.
                properties:
                  affinity:
                    description: Node and pod affinity, as in the spec of a pod.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  annotations:
                    additionalProperties:
                      maxItems: 0
                      maxLength: 16384
                      maxProperties: 0
                      x-kubernetes-preserve-unknown-fields: true
                    description: More annotations. They cannot replace those of the operator.
                    maxProperties: 64
                    type: object
                  containerSecurityContext:
                    description: |-
                      The security context of the broker's container. Its fields replace the same fields of the
                      default.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  containers:
                    description: Containers beside the broker, as in the spec of a pod.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 8
                    type: array
                  env:
                    description: Environment variables of the broker's container. Broker configs belong in `config`.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                  imagePullSecrets:
                    description: Names of the Secrets for pulling the image.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                  initContainers:
                    description: Containers that start before the broker, as in the spec of a pod.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 8
                    type: array
                  labels:
                    additionalProperties:
                      maxItems: 0
                      maxLength: 1024
                      maxProperties: 0
                      x-kubernetes-preserve-unknown-fields: true
                    description: More labels. They cannot replace those of the operator.
                    maxProperties: 64
                    type: object
                  nodeSelector:
                    additionalProperties:
                      description: The value of a label.
                      maxLength: 63
                      type: string
                    description: Labels that a node must have.
                    maxProperties: 32
                    type: object
                  omitIds:
                    description: |-
                      Sets no default for `runAsUser`, `runAsGroup` and `fsGroup`. An admission controller or
                      `securityContext` must then set `fsGroup`.
                    type: boolean
                  priorityClassName:
                    description: The PriorityClass of the pods.
                    maxLength: 253
                    minLength: 1
                    type: string
                  securityContext:
                    description: The security context of the pods. Its fields replace the same fields of the default.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  serviceAccountName:
                    description: An existing ServiceAccount, in place of the operator's. Its token is not mounted.
                    maxLength: 253
                    minLength: 1
                    type: string
                  terminationGracePeriodSeconds:
                    description: The time that a stopping broker has to hand over its partitions. The default is 120.
                    format: int32
                    maximum: 86400.0
                    minimum: 1.0
                    type: integer
                  tolerations:
                    description: Tolerations of the brokers' pods.
                    items:
                      description: A toleration, as in the spec of a pod.
                      properties:
                        effect:
                          description: Effect of the taint. If unset, all effects match.
                          maxLength: 32
                          pattern: ^(NoSchedule|PreferNoSchedule|NoExecute)$
                          type: string
                        key:
                          description: Key of the taint. If unset, all taints match.
                          maxLength: 316
                          type: string
                        operator:
                          description: How the value is compared. The default is `Equal`.
                          maxLength: 16
                          pattern: ^(Exists|Equal)$
                          type: string
                        tolerationSeconds:
                          description: How long a pod stays on a node that gets a `NoExecute` taint. If unset, there is no limit.
                          format: int64
                          type: integer
                        value:
                          description: Value of the taint.
                          maxLength: 63
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                  topologySpreadConstraints:
                    description: |-
                      As in the spec of a pod; `labelSelector` defaults to the cluster's brokers. One for
                      `kubernetes.io/hostname` replaces the operator's.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 8
                    type: array
                  volumeMounts:
                    description: Where the broker's container mounts them.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 32
                    type: array
                  volumes:
                    description: More volumes, as in the spec of a pod.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 32
                    type: array
                type: object
              podMonitor:
                default: false
                description: Creates a PodMonitor for the Prometheus operator, which must be installed.
                type: boolean
              podMonitorLabels:
                additionalProperties:
                  maxItems: 0
                  maxLength: 1024
                  maxProperties: 0
                  x-kubernetes-preserve-unknown-fields: true
                description: Labels of the PodMonitor, by which a Prometheus selects it.
                maxProperties: 64
                type: object
              pools:
                description: |-
                  More brokers or controllers, with their own size, storage and placement. A removed pool
                  first gives away its partitions and votes. Its volumes are kept.
                items:
                  description: Nodes with their own roles, size, storage and placement.
                  properties:
                    name:
                      description: |-
                        The pods are named `CLUSTER-pool-NAME-…`. A pool with a new name is a new pool, and takes
                        over the partitions of the old one.
                      maxLength: 24
                      pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    pod:
                      description: Replaces `spec.pod` as a whole.
                      properties:
                        affinity:
                          description: Node and pod affinity, as in the spec of a pod.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        annotations:
                          additionalProperties:
                            maxItems: 0
                            maxLength: 16384
                            maxProperties: 0
                            x-kubernetes-preserve-unknown-fields: true
                          description: More annotations. They cannot replace those of the operator.
                          maxProperties: 64
                          type: object
                        containerSecurityContext:
                          description: |-
                            The security context of the broker's container. Its fields replace the same fields of the
                            default.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        containers:
                          description: Containers beside the broker, as in the spec of a pod.
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 8
                          type: array
                        env:
                          description: Environment variables of the broker's container. Broker configs belong in `config`.
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 64
                          type: array
                        imagePullSecrets:
                          description: Names of the Secrets for pulling the image.
                          items:
                            maxLength: 253
                            minLength: 1
                            type: string
                          maxItems: 8
                          type: array
                        initContainers:
                          description: Containers that start before the broker, as in the spec of a pod.
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 8
                          type: array
                        labels:
                          additionalProperties:
                            maxItems: 0
                            maxLength: 1024
                            maxProperties: 0
                            x-kubernetes-preserve-unknown-fields: true
                          description: More labels. They cannot replace those of the operator.
                          maxProperties: 64
                          type: object
                        nodeSelector:
                          additionalProperties:
                            description: The value of a label.
                            maxLength: 63
                            type: string
                          description: Labels that a node must have.
                          maxProperties: 32
                          type: object
                        omitIds:
                          description: |-
                            Sets no default for `runAsUser`, `runAsGroup` and `fsGroup`. An admission controller or
                            `securityContext` must then set `fsGroup`.
                          type: boolean
                        priorityClassName:
                          description: The PriorityClass of the pods.
                          maxLength: 253
                          minLength: 1
                          type: string
                        securityContext:
                          description: The security context of the pods. Its fields replace the same fields of the default.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        serviceAccountName:
                          description: An existing ServiceAccount, in place of the operator's. Its token is not mounted.
                          maxLength: 253
                          minLength: 1
                          type: string
                        terminationGracePeriodSeconds:
                          description: The time that a stopping broker has to hand over its partitions. The default is 120.
                          format: int32
                          maximum: 86400.0
                          minimum: 1.0
                          type: integer
                        tolerations:
                          description: Tolerations of the brokers' pods.
                          items:
                            description: A toleration, as in the spec of a pod.
                            properties:
                              effect:
                                description: Effect of the taint. If unset, all effects match.
                                maxLength: 32
                                pattern: ^(NoSchedule|PreferNoSchedule|NoExecute)$
                                type: string
                              key:
                                description: Key of the taint. If unset, all taints match.
                                maxLength: 316
                                type: string
                              operator:
                                description: How the value is compared. The default is `Equal`.
                                maxLength: 16
                                pattern: ^(Exists|Equal)$
                                type: string
                              tolerationSeconds:
                                description: How long a pod stays on a node that gets a `NoExecute` taint. If unset, there is no limit.
                                format: int64
                                type: integer
                              value:
                                description: Value of the taint.
                                maxLength: 63
                                type: string
                            type: object
                          maxItems: 32
                          type: array
                        topologySpreadConstraints:
                          description: |-
                            As in the spec of a pod; `labelSelector` defaults to the cluster's brokers. One for
                            `kubernetes.io/hostname` replaces the operator's.
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 8
                          type: array
                        volumeMounts:
                          description: Where the broker's container mounts them.
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 32
                          type: array
                        volumes:
                          description: More volumes, as in the spec of a pod.
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 32
                          type: array
                      type: object
                    replicas:
                      description: Number of nodes.
                      format: int32
                      maximum: 99.0
                      minimum: 0.0
                      type: integer
                    resources:
                      description: Replaces `spec.resources` as a whole.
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
                            memory:
                              description: Memory, such as `2Gi`.
                              maxLength: 1024
                              x-kubernetes-int-or-string: true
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
                            memory:
                              description: Memory, such as `2Gi`.
                              maxLength: 1024
                              x-kubernetes-int-or-string: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                    roles:
                      default:
                      - broker
                      - controller
                      description: The roles of the nodes. If a pool has only the role `controller`, no broker is a voter.
                      items:
                        description: A value of `process.roles`.
                        enum:
                        - broker
                        - controller
                        type: string
                      maxItems: 2
                      minItems: 1
                      type: array
                    storage:
                      description: Replaces `spec.storage` as a whole.
                      properties:
                        autoGrow:
                          description: |-
                            Expands the volumes beyond `size` before they are full. Their StorageClass needs
                            `allowVolumeExpansion`.
                          properties:
                            limit:
                              description: The largest size that the operator requests, such as `1Ti`.
                              maxLength: 32
                              x-kubernetes-int-or-string: true
                            stepPercent:
                              default: 50
                              description: By how many percent they grow each time.
                              format: int32
                              maximum: 400.0
                              minimum: 10.0
                              type: integer
                            thresholdPercent:
                              default: 75
                              description: The volumes grow when one of them is this full.
                              format: int32
                              maximum: 95.0
                              minimum: 1.0
                              type: integer
                          required:
                          - limit
                          type: object
                        class:
                          description: |-
                            The StorageClass. If unset, Kubernetes uses its default StorageClass. After a change to
                            another class, the brokers get new volumes one at a time.
                          maxLength: 253
                          minLength: 1
                          type: string
                        ephemeral:
                          description: |-
                            For tests: an `emptyDir` of at most `size` instead of a PVC. A broker loses its data with
                            its pod. The field cannot change.
                          type: boolean
                        retainPersistentVolumes:
                          description: |-
                            Whether the PVs get the reclaim policy `Retain` in advance, so that they also survive a
                            deletion while no operator runs. If unset, they do unless `deletionPolicy` is `Delete`. With
                            `true`, you delete PVs and disks yourself with any policy. Needs the chart's
                            `volumes.replace`.
                          type: boolean
                        size:
                          description: |-
                            Size of each broker's volume, such as `10Gi`. Volumes grow to a larger size if their
                            StorageClass has `allowVolumeExpansion`. They never shrink.
                          maxLength: 32
                          x-kubernetes-int-or-string: true
                      required:
                      - size
                      type: object
                    volumeClaims:
                      description: Replaces `spec.volumeClaims` as a whole.
                      properties:
                        annotations:
                          additionalProperties:
                            maxItems: 0
                            maxLength: 16384
                            maxProperties: 0
                            x-kubernetes-preserve-unknown-fields: true
                          description: More annotations. They cannot replace those of the operator.
                          maxProperties: 64
                          type: object
                        labels:
                          additionalProperties:
                            maxItems: 0
                            maxLength: 1024
                            maxProperties: 0
                            x-kubernetes-preserve-unknown-fields: true
                          description: More labels. They cannot replace those of the operator.
                          maxProperties: 64
                          type: object
                      type: object
                    zones:
                      description: Replaces the zones of the cluster.
                      items:
                        maxLength: 63
                        minLength: 1
                        type: string
                      maxItems: 9
                      minItems: 1
                      type: array
                  required:
                  - name
                  - replicas
                  type: object
                  x-kubernetes-validations:
                  - message: the name broker is reserved for the main pool, which spec.replicas describes
                    rule: self.name != 'broker'
                  - message: 'a pool cannot gain or lose the role broker: add a pool with another name'
                    rule: ('broker' in self.roles) == ('broker' in oldSelf.roles)
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              rackAwareReads:
                description: |-
                  Whether a consumer whose `client.rack` is its zone reads from a replica there. The default
                  is true with `relayBucket`. `replica.selector.class` in `config` takes precedence. A change
                  restarts the brokers, one at a time.
                type: boolean
              rebalance:
                default:
                  skewPercent: 10
                  throttleMiBps: 100
                description: Partition reassignment and leader balancing.
                properties:
                  auto:
                    description: |-
                      Lets the operator move leaders and replicas away from brokers with too much traffic or disk
                      use. `{}` turns it on with the defaults.
                    properties:
                      afterSeconds:
                        default: 900
                        description: For how many seconds the imbalance must last before partitions move.
                        format: int32
                        minimum: 0.0
                        type: integer
                      cooldownSeconds:
                        default: 3600
                        description: For how many seconds after a rebalance the load is not looked at.
                        format: int32
                        minimum: 60.0
                        type: integer
                      excludeTopics:
                        description: |-
                          Topics whose replicas and preferred leaders stay as they are: names, or prefixes that end
                          with `*`. Their load still counts.
                        items:
                          maxLength: 250
                          minLength: 1
                          pattern: ^[a-zA-Z0-9._-]*[*]?$
                          type: string
                        maxItems: 128
                        type: array
                      minGainPercent:
                        default: 20
                        description: |-
                          The least improvement that is worth a rebalance: by how many percent a plan must lower the
                          traffic or the disk use of the busiest broker.
                        format: int32
                        maximum: 90.0
                        minimum: 5.0
                        type: integer
                      minTrafficKiBps:
                        default: 1024
                        description: A broker with less traffic, in KiB per second, is not relieved of any. Replication counts.
                        format: int32
                        minimum: 1.0
                        type: integer
                    type: object
                  skewPercent:
                    default: 10
                    description: |-
                      The percentage of a restarted broker's partitions that other brokers may still lead when a
                      rolling restart continues. Only partitions with this broker as preferred leader count.
                    format: int32
                    maximum: 100.0
                    minimum: 0.0
                    type: integer
                  throttleMiBps:
                    default: 100
                    description: |-
                      The replication throttle while the operator moves partitions, in MiB per second. It limits
                      how much each broker sends and receives for replicas that are not in sync. It must be above
                      the rate of the producers.
                    format: int32
                    minimum: 1.0
                    type: integer
                type: object
              relayBucket:
                description: |-
                  The bucket for topics with `replicationPath: bucket`. It should keep no versions. The
                  default is `bucket`; beside that field, only `url` may differ. A change restarts the
                  brokers, one at a time.
                properties:
                  account:
                    description: The storage account of an Azure container.
                    maxLength: 63
                    minLength: 1
                    type: string
                  authority:
                    description: |-
                      The CAs that brokers trust for `endpoint`. The default is the public CAs. A
                      change of the certificates restarts the brokers.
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
                  credentials:
                    description: How the brokers authenticate to the object store.
                    properties:
                      identity:
                        description: The identity that a cloud gives to a pod.
                        enum:
                        - awsWebIdentity
                        - awsPodIdentity
                        - azureWorkload
                        - instance
                        type: string
                      secret:
                        description: |-
                          A Secret with access keys: `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY` for `s3://`,
                          `credentials.json` for `gs://`, or `AZURE_STORAGE_ACCOUNT_KEY` for `az://`. Brokers use
                          changed keys without a restart.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: bucket.credentials needs either secret or identity
                      rule: has(self.secret) != has(self.identity)
                  endpoint:
                    description: The `https://` or `http://` URL of the store. The default is the address of the cloud.
                    maxLength: 1024
                    type: string
                  region:
                    description: The region of an S3 bucket.
                    maxLength: 63
                    minLength: 1
                    type: string
                  url:
                    description: |-
                      `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `az://CONTAINER/PREFIX`. The bucket must
                      exist. Each cluster needs a prefix of its own, which may be empty.
                    maxLength: 1024
                    type: string
                required:
                - credentials
                - url
                type: object
                x-kubernetes-validations:
                - message: bucket.url must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX
                  rule: self.url.matches('^(s3|gs|az)://[^/ ]+(/[^ ]*)?$')
                - message: bucket.endpoint must be an https:// or http:// URL without a user or a password
                  rule: '!has(self.endpoint) || self.endpoint.matches(''^https?://[^@ ]+$'')'
                - message: an az:// URL needs bucket.account, and bucket.account needs an az:// URL
                  rule: self.url.startsWith('az:') == has(self.account)
                - message: bucket.region needs an s3:// URL
                  rule: self.url.startsWith('s3:') || !has(self.region)
                - message: the identities awsWebIdentity and awsPodIdentity need an s3:// URL, and azureWorkload needs an az:// URL
                  rule: '!has(self.credentials.identity) || self.credentials.identity == ''instance'' || self.url.startsWith(self.credentials.identity == ''azureWorkload'' ? ''az:'' : ''s3:'')'
              repair:
                default:
                  afterSeconds: 300
                  replaceVolumes: true
                description: The reaction to a lost volume of a broker.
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
                description: Number of brokers in the main pool. It may be 0 if one of `pools` has brokers.
                format: int32
                maximum: 99.0
                minimum: 0.0
                type: integer
              resources:
                description: |-
                  CPU and memory of each broker. By default, a broker requests 250m and 256Mi, and may use
                  more.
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
              restartAt:
                description: |-
                  Change this timestamp to restart all brokers, one at a time. Any time is valid, such as the
                  current time.
                format: date-time
                maxLength: 40
                type: string
              restore:
                description: |-
                  Creates a new cluster from the backup in `bucket`. You can correct the field until the
                  restore begins, and remove it afterwards without a restart.
                properties:
                  checkpoint:
                    description: The number of a checkpoint, for a read-only restore. The default is the newest checkpoint.
                    format: int64
                    minimum: 0.0
                    type: integer
                  clusterId:
                    description: |-
                      The `status.clusterId` of the cluster that has written the backup. The restored cluster gets
                      an id of its own.
                    maxLength: 64
                    pattern: ^[-_a-zA-Z0-9]+$
                    type: string
                  force:
                    description: |-
                      If true, the restore does not wait until the old cluster has stopped writing. That cluster
                      loses its backup, and can lose its tiered records.
                    type: boolean
                  rehearsal:
                    default: false
                    description: |-
                      If true, the new cluster only reads the bucket, and has no backup itself. Otherwise it takes
                      the prefix over, and the old cluster can never write to the prefix again.
                    type: boolean
                  time:
                    description: |-
                      Selects the newest restore point up to this time, such as `2026-03-01T14:30:00Z`. Do not set
                      `checkpoint` too.
                    format: date-time
                    maxLength: 40
                    type: string
                required:
                - clusterId
                type: object
                x-kubernetes-validations:
                - message: 'restore.checkpoint needs restore.rehearsal: to take the prefix over, use restore.time'
                  rule: self.rehearsal || !has(self.checkpoint)
              rollout:
                default:
                  canarySeconds: 30
                  paused: false
                  skipPreflight: false
                description: How brokers are restarted after a change.
                properties:
                  canarySeconds:
                    default: 30
                    description: |-
                      For how many seconds the first restarted broker must lead its partitions without a failure,
                      before other brokers get the change.
                    format: int32
                    minimum: 0.0
                    type: integer
                  paused:
                    default: false
                    description: |-
                      Pauses a rolling restart before the next broker, until you set it to `false`. A restart that
                      has already begun is completed.
                    type: boolean
                  skipPreflight:
                    default: false
                    description: Stops a broker without checking that its next pod can be created and run.
                    type: boolean
                type: object
              services:
                description: Labels, annotations and IP families of all Services. A listener's settings take precedence.
                properties:
                  annotations:
                    additionalProperties:
                      maxItems: 0
                      maxLength: 16384
                      maxProperties: 0
                      x-kubernetes-preserve-unknown-fields: true
                    description: More annotations. They cannot replace those of the operator.
                    maxProperties: 64
                    type: object
                  ipFamilies:
                    description: '`IPv4`, `IPv6` or both. An existing Service keeps its first family.'
                    items:
                      maxLength: 4
                      pattern: ^IPv[46]$
                      type: string
                    maxItems: 2
                    type: array
                  ipFamilyPolicy:
                    description: As in the spec of a Service.
                    enum:
                    - SingleStack
                    - PreferDualStack
                    - RequireDualStack
                    type: string
                  labels:
                    additionalProperties:
                      maxItems: 0
                      maxLength: 1024
                      maxProperties: 0
                      x-kubernetes-preserve-unknown-fields: true
                    description: More labels. They cannot replace those of the operator.
                    maxProperties: 64
                    type: object
                type: object
              storage:
                description: The volume of each broker.
                properties:
                  autoGrow:
                    description: |-
                      Expands the volumes beyond `size` before they are full. Their StorageClass needs
                      `allowVolumeExpansion`.
                    properties:
                      limit:
                        description: The largest size that the operator requests, such as `1Ti`.
                        maxLength: 32
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: 'size must be a quantity above zero, such as 10Gi or 0.5Ti: the units are Ki, Mi, Gi, Ti, Pi and k, M, G, T, P, without a B'
                          rule: string(self).matches('^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$') && string(self).matches('^[+0.]*[1-9]')
                      stepPercent:
                        default: 50
                        description: By how many percent they grow each time.
                        format: int32
                        maximum: 400.0
                        minimum: 10.0
                        type: integer
                      thresholdPercent:
                        default: 75
                        description: The volumes grow when one of them is this full.
                        format: int32
                        maximum: 95.0
                        minimum: 1.0
                        type: integer
                    required:
                    - limit
                    type: object
                  class:
                    description: |-
                      The StorageClass. If unset, Kubernetes uses its default StorageClass. After a change to
                      another class, the brokers get new volumes one at a time.
                    maxLength: 253
                    minLength: 1
                    type: string
                  ephemeral:
                    description: |-
                      For tests: an `emptyDir` of at most `size` instead of a PVC. A broker loses its data with
                      its pod. The field cannot change.
                    type: boolean
                  retainPersistentVolumes:
                    description: |-
                      Whether the PVs get the reclaim policy `Retain` in advance, so that they also survive a
                      deletion while no operator runs. If unset, they do unless `deletionPolicy` is `Delete`. With
                      `true`, you delete PVs and disks yourself with any policy. Needs the chart's
                      `volumes.replace`.
                    type: boolean
                  size:
                    description: |-
                      Size of each broker's volume, such as `10Gi`. Volumes grow to a larger size if their
                      StorageClass has `allowVolumeExpansion`. They never shrink.
                    maxLength: 32
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: 'size must be a quantity above zero, such as 10Gi or 0.5Ti: the units are Ki, Mi, Gi, Ti, Pi and k, M, G, T, P, without a B'
                      rule: string(self).matches('^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$') && string(self).matches('^[+0.]*[1-9]')
                required:
                - size
                type: object
                x-kubernetes-validations:
                - message: 'storage.ephemeral cannot change: create another KafkaCluster or pool'
                  rule: (has(self.ephemeral) && self.ephemeral) == (has(oldSelf.ephemeral) && oldSelf.ephemeral)
                - message: 'ephemeral storage has no PVCs: remove class, autoGrow and retainPersistentVolumes'
                  rule: '!has(self.ephemeral) || !self.ephemeral || !has(self.class) && !has(self.autoGrow) && !(has(self.retainPersistentVolumes) && self.retainPersistentVolumes)'
              topicDefaults:
                description: Defaults for topics that do not set these values.
                properties:
                  minInSyncReplicas:
                    description: |-
                      Replicas that must have a record before it is acknowledged with `acks=all`, or with `acks=1`
                      unless the topic has write caching. The default is `replicationFactor` minus 1, but at least
                      2 for a topic with three or more replicas.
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
                    description: Replicas of each partition. The default is 3, or `replicas` if there are fewer brokers.
                    format: int32
                    maximum: 9.0
                    minimum: 1.0
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: 'topicDefaults.minInSyncReplicas must be below topicDefaults.replicationFactor, or 1: otherwise one missing broker stops all producers'
                  rule: '!has(self.minInSyncReplicas) || !has(self.replicationFactor) || self.minInSyncReplicas == 1 || self.minInSyncReplicas < self.replicationFactor'
              topicDeletion:
                description: |-
                  A grace period and a limit for the deletion of topics. If unset, a topic is deleted a day
                  after its KafkaTopic.
                properties:
                  confirmAbove:
                    description: |-
                      If more deletions than this are pending, all of them wait for a confirmation. The condition
                      `TopicDeletionPending` has the command. If unset, there is no limit.
                    format: int32
                    maximum: 1000000.0
                    minimum: 0.0
                    type: integer
                  gracePeriodSeconds:
                    default: 86400
                    description: |-
                      How long the topic stays and serves clients. Applying its KafkaTopic again cancels the
                      deletion. A lower value applies only to later deletions.
                    format: int32
                    maximum: 31536000.0
                    minimum: 0.0
                    type: integer
                type: object
              topicPolicy:
                description: Limits for new and changed topics, whoever asks for them. A change restarts no broker.
                properties:
                  maxPartitions:
                    description: The most partitions of one topic.
                    format: int32
                    minimum: 1.0
                    type: integer
                  maxRetentionMs:
                    description: The highest `retention.ms` that a topic may set or inherit.
                    format: int64
                    minimum: 1.0
                    type: integer
                  minInSyncReplicas:
                    description: The lowest `min.insync.replicas` that a topic may set or inherit.
                    format: int32
                    maximum: 9.0
                    minimum: 1.0
                    type: integer
                  minReplicationFactor:
                    description: The lowest replication factor.
                    format: int32
                    maximum: 9.0
                    minimum: 1.0
                    type: integer
                  namePattern:
                    description: A regular expression that the whole name of a new topic must match.
                    maxLength: 1024
                    minLength: 1
                    type: string
                type: object
              upgrade:
                default:
                  finalize: true
                  finalizeAfterSeconds: 86400
                description: The next step after all brokers run a newer version.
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
              volumeClaims:
                description: Labels and annotations of the PVCs, including existing ones.
                properties:
                  annotations:
                    additionalProperties:
                      maxItems: 0
                      maxLength: 16384
                      maxProperties: 0
                      x-kubernetes-preserve-unknown-fields: true
                    description: More annotations. They cannot replace those of the operator.
                    maxProperties: 64
                    type: object
                  labels:
                    additionalProperties:
                      maxItems: 0
                      maxLength: 1024
                      maxProperties: 0
                      x-kubernetes-preserve-unknown-fields: true
                    description: More labels. They cannot replace those of the operator.
                    maxProperties: 64
                    type: object
                type: object
              zones:
                description: |-
                  The zones for the brokers: values of the node label `topology.kubernetes.io/zone`. Brokers
                  are assigned to zones round-robin. By default, the operator uses the zones of the nodes that
                  the pods may run on. It reads them when it creates the cluster, if it has permission to read
                  nodes. The result is in `status.zones`. After a change, brokers move to the new zones one at
                  a time, with new volumes. A longer list starts new brokers in the new zones, and then
                  removes the surplus ones. The list may name a zone twice.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                maxItems: 9
                minItems: 1
                type: array
            required:
            - storage
            type: object
            x-kubernetes-validations:
            - message: spec.replicas must be at least 1, unless one of the pools has brokers
              rule: self.replicas > 0 || has(self.pools) && self.pools.exists(it, it.replicas > 0 && 'broker' in it.roles)
            - message: 'topicDefaults.replicationFactor must not be above replicas: each replica needs its own broker. With pools, set default.replication.factor in config instead'
              rule: '!has(self.topicDefaults) || !has(self.topicDefaults.replicationFactor) || self.topicDefaults.replicationFactor <= self.replicas'
            - message: 'interBrokerTls must not be false together with listeners or authorization: without TLS, brokers use the default listener and are anonymous'
              rule: '!has(self.interBrokerTls) || self.interBrokerTls || !has(self.listeners) && !self.authorization.enabled'
            - message: restore needs bucket, with the URL of the cluster that has written the backup
              rule: '!has(self.restore) || has(self.bucket)'
            - message: 'the identities awsWebIdentity and azureWorkload need pod.serviceAccountName: an annotation of that ServiceAccount names the identity'
              rule: '!has(self.bucket) || !has(self.bucket.credentials.identity) || !(self.bucket.credentials.identity in [''awsWebIdentity'', ''azureWorkload'']) || has(self.pod) && has(self.pod.serviceAccountName)'
          status:
            default:
              observedGeneration: 0
            description: The observed state of a cluster.
            properties:
              authoritySwitchAt:
                description: |-
                  The time from which listeners present a certificate of the new CA in
                  `certificates.authoritySecret`. Clients must have read the new `ca.crt` by then.
                format: date-time
                maxLength: 40
                type: string
              bootstrapServers:
                description: The value of `bootstrap.servers` for the first listener.
                maxLength: 512
                type: string
              budgets:
                description: The usage of each namespace that has a budget and a topic.
                items:
                  description: The part of its budget that a namespace uses.
                  properties:
                    namespace:
                      description: The namespace.
                      maxLength: 63
                      type: string
                    partitions:
                      description: The number of their partitions.
                      format: int64
                      type: integer
                    storage:
                      description: The bytes that they reserve or hold, rounded up. Absent without a budget for `storage`.
                      maxLength: 24
                      type: string
                    topics:
                      description: The number of its topics.
                      format: int64
                      type: integer
                  required:
                  - namespace
                  - partitions
                  - topics
                  type: object
                maxItems: 10000
                type: array
              certificateExpiresAt:
                description: The expiry time of the brokers' certificate that the operator has issued.
                format: date-time
                maxLength: 40
                type: string
              clusterId:
                description: The cluster's id, as clients see it. A restore of its backup needs this id.
                maxLength: 64
                type: string
              conditions:
                default: []
                description: '`Ready`, `Reconciling`, `Stalled` and others.'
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
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              idRanges:
                description: The node ids of pools and of added zones. Retained volumes keep theirs.
                items:
                  description: 100 node ids, which StatefulSets of one pool take round-robin.
                  properties:
                    controllerOnly:
                      description: Whether the nodes lack the role `broker`.
                      type: boolean
                    firstId:
                      description: The lowest id.
                      format: int32
                      type: integer
                    firstSet:
                      description: 'The position of its first StatefulSet in the pool: 0 for the suffix `a`.'
                      format: int32
                      type: integer
                    pool:
                      description: The name of the pool.
                      maxLength: 24
                      type: string
                    zones:
                      description: The zone of each StatefulSet. Without zones there is one StatefulSet.
                      items:
                        maxLength: 63
                        type: string
                      maxItems: 9
                      type: array
                  required:
                  - firstId
                  - firstSet
                  - pool
                  type: object
                maxItems: 1000
                type: array
              interBrokerTls:
                default: false
                description: Whether all brokers require mutual TLS on their ports for other brokers.
                type: boolean
              lastFailover:
                description: The last time that a broker stopped without handing over its partitions.
                properties:
                  pod:
                    description: The pod of the broker.
                    maxLength: 253
                    type: string
                  reason:
                    description: '`NodeNotReady`, or why the container terminated, such as `OOMKilled` or `Error`.'
                    maxLength: 128
                    type: string
                  time:
                    description: When Kubernetes noticed the failure.
                    format: date-time
                    maxLength: 40
                    type: string
                required:
                - pod
                - reason
                - time
                type: object
              listeners:
                description: The listeners that most brokers serve, with their addresses.
                items:
                  description: How clients reach a listener.
                  properties:
                    bootstrapServers:
                      description: The value of `bootstrap.servers` for its clients.
                      maxLength: 512
                      type: string
                    name:
                      description: The name of the listener.
                      maxLength: 11
                      type: string
                  required:
                  - bootstrapServers
                  - name
                  type: object
                maxItems: 8
                type: array
              moves:
                description: The progress of partition reassignments while brokers are added or removed.
                properties:
                  bytesLeft:
                    description: The size of the partitions that are not done.
                    format: int64
                    type: integer
                  done:
                    description: Partitions whose reassignment is complete.
                    format: int64
                    type: integer
                  secondsLeft:
                    description: The estimated time left, from the speed so far. Missing until the first partition is done.
                    format: int64
                    type: integer
                  since:
                    description: When the reassignments began.
                    format: date-time
                    maxLength: 40
                    type: string
                  total:
                    description: Partitions whose reassignment is complete, running or pending.
                    format: int64
                    type: integer
                required:
                - bytesLeft
                - done
                - since
                - total
                type: object
              observedGeneration:
                description: The generation of the specification that this status describes.
                format: int64
                type: integer
              pools:
                description: The pools that have nodes, including the main pool and those that are being removed.
                items:
                  description: The observed state of a pool.
                  properties:
                    name:
                      description: Its name. The main pool is `broker`.
                      maxLength: 24
                      type: string
                    nodes:
                      default: []
                      description: Its nodes.
                      items:
                        description: The observed state of a broker or controller.
                        properties:
                          address:
                            description: The IP address of its pod, while its process runs.
                            maxLength: 45
                            type: string
                          controllerOnly:
                            description: Whether it lacks the role `broker`.
                            type: boolean
                          id:
                            description: Its `node.id`.
                            format: int32
                            type: integer
                          leaving:
                            description: Whether it is being removed.
                            type: boolean
                          pod:
                            description: The name of its pod.
                            maxLength: 63
                            type: string
                        required:
                        - id
                        - pod
                        type: object
                      maxItems: 1000
                      type: array
                    readyReplicas:
                      description: Number of ready pods.
                      format: int32
                      type: integer
                    replicas:
                      description: Number of existing pods.
                      format: int32
                      type: integer
                    storageSize:
                      description: The size that all its volumes have reached.
                      maxLength: 64
                      type: string
                  required:
                  - name
                  - readyReplicas
                  - replicas
                  type: object
                maxItems: 256
                type: array
              readyReplicas:
                default: 0
                description: Number of brokers that serve clients.
                format: int32
                type: integer
              rebalance:
                description: The state of `spec.rebalance.auto`.
                properties:
                  interruption:
                    description: Why the rest of the plan was given up.
                    maxLength: 1024
                    type: string
                  message:
                    description: The reason for the phase.
                    maxLength: 1024
                    type: string
                  phase:
                    description: The present phase.
                    enum:
                    - Waiting
                    - Balanced
                    - Imbalanced
                    - Moving
                    - CoolingDown
                    type: string
                  plan:
                    description: The reassignments of the present rebalance that are running or pending.
                    items:
                      description: The reassignment of one partition.
                      properties:
                        from:
                          description: Its replicas when the plan was made.
                          items:
                            format: int32
                            type: integer
                          maxItems: 1024
                          type: array
                        partition:
                          description: The partition.
                          format: int32
                          type: integer
                        started:
                          default: false
                          description: Whether the reassignment was sent to the brokers.
                          type: boolean
                        to:
                          description: Its new replicas, preferred leader first.
                          items:
                            format: int32
                            type: integer
                          maxItems: 1024
                          type: array
                        topic:
                          description: The topic.
                          maxLength: 249
                          type: string
                      required:
                      - from
                      - partition
                      - to
                      - topic
                      type: object
                    maxItems: 500
                    type: array
                  since:
                    description: When the phase began.
                    format: date-time
                    maxLength: 40
                    type: string
                  throttled:
                    description: Whether the present rebalance copies replicas, and so owns the replication throttle.
                    type: boolean
                required:
                - message
                - phase
                - since
                type: object
              replicas:
                default: 0
                description: Number of existing broker pods.
                format: int32
                type: integer
              restore:
                description: The backup from which this cluster comes, once its restore has begun.
                properties:
                  checkpoint:
                    description: The number of the checkpoint.
                    format: int64
                    type: integer
                  checkpointTime:
                    description: When the checkpoint was written.
                    format: date-time
                    maxLength: 40
                    type: string
                  clusterId:
                    description: The id of the cluster that has written the backup.
                    maxLength: 64
                    type: string
                  complete:
                    description: Whether the restore has ended.
                    type: boolean
                required:
                - checkpoint
                - checkpointTime
                - clusterId
                - complete
                type: object
              selector:
                description: The label selector for the brokers' pods.
                maxLength: 256
                type: string
              storageSize:
                description: |-
                  The size that all volumes of `spec.storage` have reached. `spec.storage.size` cannot go
                  below it.
                maxLength: 64
                type: string
              waits:
                description: The present waits that make the cluster `Stalled` if they last too long.
                items:
                  description: Something that the operator waits for.
                  properties:
                    reason:
                      description: The reason that `Stalled` gets if the wait lasts too long.
                      maxLength: 128
                      type: string
                    since:
                      description: When the wait began. A change of the specification starts it again.
                      format: date-time
                      maxLength: 40
                      type: string
                  required:
                  - reason
                  - since
                  type: object
                maxItems: 32
                type: array
              zones:
                description: The zones to which brokers are assigned round-robin. Empty if the cluster uses no zones.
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
        - message: 'metadata.name must be at most 40 lower case letters, digits and hyphens, begin with a letter and not end with a hyphen: it becomes part of the names of Services'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
        - message: 'spec.storage.size must not go below status.storageSize: a volume cannot shrink'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.storageSize) || !quantity(string(self.spec.storage.size)).isLessThan(quantity(oldSelf.status.storageSize)) || !quantity(string(self.spec.storage.size)).isLessThan(quantity(string(oldSelf.spec.storage.size)))'
        - message: 'spec.restore cannot be added to a cluster that has started: create a new KafkaCluster, or first delete this one and its volume claims'
          rule: '!has(self.spec.restore) || has(oldSelf.spec.restore) || !has(oldSelf.status) || !has(oldSelf.status.clusterId)'
        - message: spec.restore cannot change after the restore has begun, but it can be removed. For another restore, create a new KafkaCluster
          rule: '!has(self.spec.restore) || !has(oldSelf.spec.restore) || !has(oldSelf.status) || !has(oldSelf.status.restore) || self.spec.restore == oldSelf.spec.restore'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
