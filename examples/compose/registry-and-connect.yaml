# One broker with Confluent's Schema Registry and Kafka Connect, for development: nothing has a login.
#   docker compose --file examples/compose/registry-and-connect.yaml up --wait
# On localhost: Kafka 9092, the web console 9580, the registry 8081, Connect 8083.
# docs/operations/containers.md says which parts were tested.
services:
  kafka:
    image: odradek
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:9580:9580
    environment:
      KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka:19092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: "0"
      KAFKA_CONSOLE_LISTENER: ":9580"
      KAFKA_CONSOLE_ANONYMOUS: "true"
      KAFKA_CONSOLE_SCHEMA_REGISTRY_URL: http://schema-registry:8081
    volumes:
      - kafka:/var/lib/kafka/data
    healthcheck:
      test: [CMD, /bin/odradek-broker, --ready]
      interval: 2s
      start_period: 1m

  schema-registry:
    image: confluentinc/cp-schema-registry:8.0.0
    depends_on:
      kafka: {condition: service_healthy}
    ports:
      - 127.0.0.1:8081:8081
    environment:
      SCHEMA_REGISTRY_HOST_NAME: schema-registry
      SCHEMA_REGISTRY_LISTENERS: http://0.0.0.0:8081
      SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS: kafka:19092
    healthcheck:
      test: [CMD, bash, -c, </dev/tcp/localhost/8081]
      interval: 2s
      start_period: 2m

  # For Avro, a connector sets value.converter=io.confluent.connect.avro.AvroConverter and
  # value.converter.schema.registry.url=http://schema-registry:8081.
  connect:
    image: confluentinc/cp-kafka-connect:8.0.0
    depends_on:
      schema-registry: {condition: service_healthy}
    ports:
      - 127.0.0.1:8083:8083
    environment:
      CONNECT_BOOTSTRAP_SERVERS: kafka:19092
      CONNECT_GROUP_ID: connect
      CONNECT_REST_ADVERTISED_HOST_NAME: connect
      CONNECT_CONFIG_STORAGE_TOPIC: connect-configs
      CONNECT_CONFIG_STORAGE_REPLICATION_FACTOR: "1"
      CONNECT_OFFSET_STORAGE_TOPIC: connect-offsets
      CONNECT_OFFSET_STORAGE_REPLICATION_FACTOR: "1"
      CONNECT_STATUS_STORAGE_TOPIC: connect-status
      CONNECT_STATUS_STORAGE_REPLICATION_FACTOR: "1"
      CONNECT_KEY_CONVERTER: org.apache.kafka.connect.storage.StringConverter
      CONNECT_VALUE_CONVERTER: org.apache.kafka.connect.json.JsonConverter
      CONNECT_PLUGIN_PATH: /usr/share/java,/usr/share/confluent-hub-components,/usr/share/filestream-connectors
    healthcheck:
      test: [CMD, bash, -c, </dev/tcp/localhost/8083]
      interval: 2s
      start_period: 5m

volumes:
  kafka:
