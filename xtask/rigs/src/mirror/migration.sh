#!/bin/bash
# Plays docs/from-kafka.md. The user mirror has only the rights that the page grants. Kafka is open
# where it has no ACL, and the page must not change that.
# shellcheck source=xtask/rigs/src/mirror/steps.sh
. "${0%/*}/steps.sh"

on_kafka=(--bootstrap-server "$KAFKA_PLAINTEXT")
on_odradek=(--bootstrap-server "$ODRADEK")
as_alice=(--command-config alice.properties)

step 'security.protocol'
for user in admin alice mirror; do
    bin/kafka-configs.sh "${on_kafka[@]}" --alter --entity-type users --entity-name $user \
        --add-config "SCRAM-SHA-512=[password=$user-secret]"
    sed "s/\"mirror/\"$user/g" "$MIRRORS/kafka.properties" >$user.properties
done
bin/kafka-acls.sh "${on_kafka[@]}" --add --allow-principal User:admin --operation All --cluster --topic orders
bin/kafka-acls.sh "${on_kafka[@]}" --add --allow-principal User:alice --producer --topic orders
bin/kafka-configs.sh "${on_kafka[@]}" --alter --entity-type users --entity-name alice --add-config producer_byte_rate=7000000
bin/kafka-topics.sh "${on_kafka[@]}" --create --topic orders --partitions 1 --config retention.ms=777777777
bin/kafka-topics.sh "${on_kafka[@]}" --create --topic payments --partitions 2 --config cleanup.policy=compact
bin/kafka-topics.sh "${on_kafka[@]}" --create --topic clicks --partitions 1 --config segment.bytes=1048576 \
    --config retention.bytes=2097152
bin/kafka-acls.sh "${on_kafka[@]}" --add --allow-principal User:alice --operation All --topic clicks
bin/kafka-acls.sh "${on_kafka[@]}" --add --deny-principal 'User:*' --operation Write --topic payments
eventually produce "$KAFKA" 1 10 "${as_alice[@]}"
consume "$KAFKA_PLAINTEXT" 1 4

# The topic clicks is at its retention limit, and stays there.
clicks() {
    bin/kafka-producer-perf-test.sh --topic clicks --record-size 10000 --num-records "$1" --throughput "$2" \
        --producer-props bootstrap.servers="$KAFKA_PLAINTEXT" >/dev/null
}
clicks 400 -1
while [ ! -e quiet ]; do clicks 30 30; done &
clicking=$!

# A consumer without membership, as Flink has: it only commits.
flink() {
    bin/kafka-consumer-groups.sh --bootstrap-server "$1" --group flink --reset-offsets --topic orders "${@:2}"
}
flink "$KAFKA_PLAINTEXT" --to-offset 2 --execute

prints 'Missing permission' step 'check --bootstrap-server'
until prints 'no further grant' cat grants.sh; do step '--grants'; done
step 'check --bootstrap-server'
bin/kafka-console-consumer.sh --bootstrap-server "$KAFKA" "${as_alice[@]}" --topic clicks --group without-acl \
    --from-beginning --max-messages 1 >/dev/null
step 'mirror create'
touch quiet
wait $clicking
prints retention.ms=777777777 bin/kafka-topics.sh "${on_odradek[@]}" --describe --topic orders
eventually prints User:alice bin/kafka-acls.sh "${on_odradek[@]}" --list --topic orders
eventually prints producer_byte_rate bin/kafka-configs.sh "${on_odradek[@]}" --describe --entity-type users
refuses "$ODRADEK"
consume "$ODRADEK" 5 7

# A group that still reads from Kafka blocks the promotion, which is then withdrawn.
bin/kafka-console-consumer.sh "${on_kafka[@]}" --topic orders --group forgotten --from-beginning --max-messages 1
bin/kafka-console-consumer.sh "${on_kafka[@]}" --topic orders --group forgotten >forgotten.txt &
forgotten=$!
eventually test -s forgotten.txt
eventually prints forgotten bin/odradek mirror promote "${on_odradek[@]}" --mirror kafka --topics orders --fence-source --timeout 3
eventually prints DENY bin/kafka-acls.sh "${on_kafka[@]}" --list --topic orders
step 'mirror cancel'
kill $forgotten
eventually produce "$KAFKA" 11 20 "${as_alice[@]}"

step '--topics orders --fence-source'
refuses "$KAFKA" "${as_alice[@]}"
consume "$ODRADEK" 8 15
flink "$KAFKA_PLAINTEXT" --to-offset 9 --execute
eventually prints orders,0,9 flink "$ODRADEK" --to-current --dry-run --export

step '--deny-principal'
eventually produce "$KAFKA" 21 22 "${as_alice[@]}"
consume "$KAFKA_PLAINTEXT" 16 22
step 'mirror export'
test "$(wc -l <late.jsonl)" = 2

step 'mirror recopy'
step 'mirror delete'
produce "$ODRADEK" 23 30
consume "$ODRADEK" 23 30
for cluster in "$KAFKA_PLAINTEXT" "$ODRADEK"; do
    prints DENY bin/kafka-acls.sh --bootstrap-server "$cluster" --list --topic payments
done
