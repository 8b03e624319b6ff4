# shellcheck shell=bash disable=SC2016,SC2034,SC2154  # container.sh shares its variables
# The kinds of health checks and commands that Compose files have, and the broker's own arguments.

case_health_checks() {
  local check server='--bootstrap-server localhost:9092'
  start
  await is_healthy
  for check in 'nc -z localhost PORT || exit 1' 'timeout 9 nc -vz kafka PORT' \
    'echo >/dev/tcp/localhost/PORT' 'timeout 9 bash -c "</dev/tcp/kafka/PORT"' 'netstat -ltn | grep :PORT'; do
    inside /bin/sh -c "${check/PORT/9092}"
    refuse inside /bin/sh -c "${check/PORT/9099}"
  done
  for check in "kafka-topics $server --list" "/usr/bin/kafka-cluster cluster-id $server" \
    "/opt/kafka/bin/kafka-broker-api-versions.sh $server >/dev/null 2>&1" \
    "/opt/bitnami/kafka/bin/kafka-metadata-quorum.sh $server describe --status" \
    'cub kafka-ready -b kafka:9092 1 50' '! cub kafka-ready 2 0 -b kafka:9092' \
    'touch /tmp/config && httpd -p 8081 -h /tmp && cub sr-ready kafka 8081 50' '! cub sr-ready kafka 8082 0'; do
    inside /bin/sh -c "$check"
  done
  stop
}

case_broker_arguments() {
  printf 'log.dirs=/tmp/data\nadmin.listener=127.0.0.1:9700\n' | copy /server.properties 777
  start format --config server.properties --cluster-id ours
  finish
  start info --config /server.properties
  finish
  has_logged cluster.id=ours
  start /missing.properties
  refuse finish
  start /server.properties --log-format json
  await is_healthy
  has_logged '^\{.*Odradek [^ ]+, (unoptimized|release) build'
  stop
  start --override admin.listener=
  await has_logged 'ready after'
  is_healthy
  stop
}

case_broker_without_its_quorum() {
  variables=("KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093"
    "KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:9093,2@kafka:9193")
  start
  await inside nc -z localhost 9093
  refuse is_healthy
  refuse has_logged 'Server started'
}

case_apache_command() {
  local config=/opt/kafka/config/kraft/server.properties
  start sh -c "cd /opt/kafka && bin/kafka-storage.sh format -t ours -c $config &&
    KAFKA_ADMIN_LISTENER=:9700 exec bin/kafka-server-start.sh $config"
  await is_healthy
  inside nc -z kafka 9700
  stop
}

case_bitnami_command() {
  variables=(KAFKA_CFG_NODE_ID=0 KAFKA_CFG_NUM_PARTITIONS=3)
  start bash -ec 'cd /opt/bitnami/scripts/kafka && ./setup.sh
    kafka-storage.sh format --config "$KAFKA_CONF_FILE" --cluster-id ours
    ./entrypoint.sh ./run.sh &
    until nc -z localhost 9092; do sleep 0.1; done
    kafka-topics.sh --bootstrap-server kafka:9092 --create --topic first
    wait'
  await has_logged 'Created topic first'
  await inside sh -c 'ls -d /bitnami/kafka/data/first-2'
}

case_confluent_command_with_a_restart() {
  variables=(CLUSTER_ID=ours)
  for _ in first second; do
    start /etc/confluent/docker/run
    await is_healthy
    refuse has_logged ignored
    stop
  done
}

# Compose gives a recreated container only the volumes of the old one.
case_recreated_container() {
  local volume topics=(kafka-topics --bootstrap-server localhost:9092 --topic kept)
  volume=$(configured '.Volumes | keys[]')
  start
  await is_healthy
  inside "${topics[@]}" --create
  stop
  mv "$box/files" "$box/old"
  create
  cp -a "$box/old$volume/." "$box/files$volume"
  variables=(KAFKA_NUM_PARTITIONS=2)
  start
  await is_healthy
  inside "${topics[@]}" --describe
  stop
}

case_example_with_registry() {
  mapfile -t variables < <(sed -nE 's/^ +(KAFKA_\w+): "?([^"]*)"?$/\1=\2/p' examples/compose/registry-and-connect.yaml)
  start
  await is_healthy
  refuse has_logged 'no such key'
  round_trip kafka:19092
  inside wget -q -O /dev/null --header 'Host: localhost:9580' http://kafka:9580/
}

case_licences() {
  start sh -c 'cat /usr/share/doc/{busybox*,bash,libc6}/{copyright,source} /usr/share/common-licenses/GPL-2'
  finish
  has_logged 'source busybox='
}

case_distroless() {
  image=distroless
  start --override group.initial.rebalance.delay.ms=0
  await is_healthy
  round_trip localhost:9092
  [ -z "$(find "$box/files" -name sh -o -name bash -o -name busybox)" ]
  stop
}
