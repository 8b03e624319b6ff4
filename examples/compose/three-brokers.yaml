# Three brokers. Programs on this machine use localhost:9092, and other containers use kafka-1:19092.
#   docker compose --file examples/compose/three-brokers.yaml up --wait
# docs/operations/containers.md explains the variables.
x-broker: &broker
  image: odradek
  healthcheck:
    test: [CMD, /bin/odradek-broker, --ready]
    interval: 2s
    start_period: 1m

x-cluster: &cluster
  CLUSTER_ID: odradek-compose
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL

services:
  kafka-1:
    <<: *broker
    ports:
      - 127.0.0.1:9092:9092
    environment:
      <<: *cluster
      KAFKA_NODE_ID: "1"
      KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-1:19092,HOST://localhost:9092
    volumes:
      - kafka-1:/var/lib/kafka/data

  kafka-2:
    <<: *broker
    ports:
      - 127.0.0.1:9094:9094
    environment:
      <<: *cluster
      KAFKA_NODE_ID: "2"
      KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9094,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-2:19092,HOST://localhost:9094
    volumes:
      - kafka-2:/var/lib/kafka/data

  kafka-3:
    <<: *broker
    ports:
      - 127.0.0.1:9096:9096
    environment:
      <<: *cluster
      KAFKA_NODE_ID: "3"
      KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9096,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-3:19092,HOST://localhost:9096
    volumes:
      - kafka-3:/var/lib/kafka/data

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
