# shellcheck shell=bash disable=SC2016,SC2034,SC2154  # container.sh shares its variables
# The start sequences of Testcontainers' Kafka modules: Java 2.0, Go 0.40, Python 4.15, Node.js 12.
# Each starts a shell that waits for a script, and copies that script once it knows the mapped port.

scripts=/etc/confluent/docker
running='Transitioning from RECOVERY to RUNNING'
started='\[KafkaServer id=[0-9]+\] started'
cluster_id=4L6g3nShT-eMCtK--X86sw

# listen CLIENT_PORT BROKER_PORT
listen() {
  port=$1
  listeners=PLAINTEXT://0.0.0.0:$1,BROKER://0.0.0.0:$2
  protocols=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT
  advertise="export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32001,BROKER://kafka:$2"
  variables+=(KAFKA_INTER_BROKER_LISTENER_NAME=BROKER KAFKA_BROKER_ID=1
    KAFKA_OFFSETS_TOPIC_{REPLICATION_FACTOR,NUM_PARTITIONS}"=1"
    KAFKA_TRANSACTION_STATE_LOG_{REPLICATION_FACTOR,MIN_ISR}"=1"
    KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807 KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0)
}

with_kraft() {
  listeners+=,CONTROLLER://0.0.0.0:9094 protocols+=,CONTROLLER:PLAINTEXT
  variables+=("CLUSTER_ID=$cluster_id" KAFKA_NODE_ID=1 "KAFKA_PROCESS_ROLES=broker,controller"
    KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094)
}

# These two print lines of a start script.
zookeeper() {
  echo "echo clientPort=2181 >$1; zookeeper-server-start $1 &"
}
format() {
  echo "sed -i /KAFKA_ZOOKEEPER_CONNECT/d $scripts/configure"
  echo "echo 'kafka-storage format --ignore-formatted -c /etc/kafka/kafka.properties $*' >>$scripts/configure"
}

# replay COMMAND MODE LINE...: the last word of COMMAND is the path of the script.
replay() {
  local script=${1##* } shell=(sh)
  [ -z "$entry_point" ] || shell=()
  variables+=("KAFKA_LISTENERS=$listeners" "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=$protocols")
  start "${shell[@]}" -c "while [ ! -f $script ]; do sleep 0.1; done; $1"
  publish 32001 "$port"
  refuse is_healthy
  printf '%s\n' '#!/bin/bash' "${@:3}" | copy "$script" "$2"
}

# The broker must serve as soon as the module's wait ends.
works_after() {
  await "$@"
  is_healthy
  inside kafka-broker-api-versions --bootstrap-server localhost:32001 | grep '^localhost:32001 '
  round_trip localhost:32001
}

case_java_apache() {
  listen 9092 9093 && with_kraft
  replay /tmp/testcontainers_start.sh 777 "$advertise" /etc/kafka/docker/run
  works_after has_logged "$running"
}

case_java_confluent() {
  listen 9092 9093 && with_kraft
  replay /tmp/testcontainers_start.sh 777 "$advertise" $scripts/run
  works_after has_logged "$running"
  inside kafka-cluster cluster-id --bootstrap-server kafka:9093 | grep -F $cluster_id
}

case_java_deprecated() {
  listen 9093 9092
  entry_point='sh' variables+=(KAFKA_ZOOKEEPER_CONNECT=localhost:2181)
  replay /tmp/testcontainers_start.sh 777 "$advertise" "echo >$scripts/ensure" \
    "$(zookeeper /tmp/zookeeper.properties)" $scripts/run
  works_after has_logged "$started"
}

case_go() {
  listen 9093 9092 && with_kraft
  entry_point='sh' variables+=("KAFKA_REST_BOOTSTRAP_SERVERS=$listeners")
  replay 'bash /usr/sbin/testcontainers_start.sh' 755 "source $scripts/bash-config" "$advertise" \
    "$(format '-t "$(kafka-storage random-uuid)"')" "echo >$scripts/ensure" $scripts/{configure,launch}
  works_after has_logged "$running"
}

replay_python() {
  replay 'sh /tc-start.sh' 644 "$@" "${advertise/kafka/\$(hostname -i)}" ". $scripts/bash-config" \
    $scripts/{configure,launch}
}

case_python() {
  listen 9093 9092
  replay_python "$(zookeeper zookeeper.properties)" 'export KAFKA_ZOOKEEPER_CONNECT=localhost:2181'
  works_after has_logged "$started"
}

case_python_kraft() {
  listen 9093 9092 && with_kraft
  replay_python "$(format -t $cluster_id)"
  works_after has_logged 'Kafka Server started'
}

replay_node() {
  entry_point='sh'
  variables+=(KAFKA_ADVERTISED_LISTENERS=BROKER://localhost:9092 KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false)
  replay /tmp/testcontainers_start.sh 777 "$advertise" "$@" $scripts/run
}

case_node() {
  listen 9093 9092
  variables+=(KAFKA_ZOOKEEPER_CONNECT=localhost:2181)
  replay_node "echo >$scripts/ensure" "$(zookeeper zookeeper.properties)"
  await inside /bin/sh -c 'nc -vz -w 1 localhost 2181 && nc -vz -w 1 localhost 9093'
  works_after is_healthy
}

case_node_kraft_with_scram() {
  local module=org.apache.kafka.common.security.scram.ScramLoginModule store=/etc/kafka/secrets/server.keystore.pfx
  listen 9093 9092 && with_kraft
  listeners+=,SECURE://0.0.0.0:9096 protocols+=,SECURE:SASL_SSL advertise+=,SECURE://kafka:9096
  variables+=(KAFKA_SSL_PROTOCOL=TLSv1.2 KAFKA_SSL_KEYSTORE_{"LOCATION=$store",PASSWORD=store,TYPE=PKCS12}
    KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-512
    "KAFKA_LISTENER_NAME_SECURE_SCRAM-SHA-512_SASL_JAAS_CONFIG=$module required;")
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kafka \
    -addext subjectAltName=DNS:kafka -addext basicConstraints=CA:FALSE -keyout "$box/key" -out "$box/certificate"
  openssl pkcs12 -export -inkey "$box/key" -in "$box/certificate" -passout pass:store | copy $store 644
  copy /ca.pem 644 <"$box/certificate"
  printf '%s\n' security.protocol=SASL_SSL sasl.mechanism=SCRAM-SHA-512 ssl.truststore.{type=PEM,location=/ca.pem} \
    "sasl.jaas.config=$module required username=\"ada\" password=\"lace\";" | copy /client 644
  replay_node "$(format -t $cluster_id '--add-scram "SCRAM-SHA-512=[name=ada,password=lace]"')"
  await is_healthy
  round_trip kafka:9096 --command-config /client
}
