# shellcheck shell=bash disable=SC1091,SC2034
# Run by `cargo xtask operations`. The file printed/TASK-N is the Nth block of commands of a task.

trap 'cat logs/broker-*.pid cluster/logs-*/broker-*.pid | xargs -r kill -9 || true' EXIT
server=(--bootstrap-server 127.0.0.1:9092)

# Waits until the command prints so many lines that match the pattern.
lines() {
    local count=$1 pattern=$2 deadline=$((SECONDS + 60))
    shift 2
    until "$@" >said && [ "$(grep -cE "$pattern" said)" = "$count" ]; do
        [ $SECONDS -lt $deadline ] || { cat said; exit 1; }
        sleep 0.5
    done
}

orders() {
    bin/kafka-topics.sh "${server[@]}" --describe --topic orders
}

# Runs a file and keeps its output. The programs are built already, so cargo and the tests are left out.
without_cargo() {
    grep -v -e '^cargo ' -e '^scripts/test' "$1" >commands
    bash -ex commands >said
}

without_cargo printed/readme-1
grep -q 'kafka-topics.sh' said
without_cargo printed/readme-2
grep -qx hello said

without_cargo printed/quick-start
grep -q 'ada.hello' said
# The first consumer of the group prints the record, and the second one does not.
[ "$(grep -cx hello said)" = 1 ]

. printed/cluster-1
. printed/cluster-2
. printed/cluster-3 >said
grep -qx hello said
. printed/cluster-4
. printed/cluster-2
bin/kafka-topics.sh "${server[@]}" --create --topic orders --partitions 4 --replication-factor 2
seq 100 | bin/kafka-console-producer.sh "${server[@]}" --topic orders

. printed/grow-1
. printed/grow-2
lines 4 'Isr: .,.,.' orders

. printed/move-1
lines 1 'Partition: 0.*Replicas: 1,2,3' orders
. printed/move-2

cp printed/add-1 cluster/4.properties
. printed/add-2
lines 1 '^4 .*serving' bash -e printed/add-3

. printed/rebalance-1
. printed/rebalance-2
lines 3 'Replicas: [0-9,]*4' orders

. printed/drain-1
lines 4 'Leader: [124]' orders
. printed/drain-2
lines 0 '^3 .*drained' bin/odradek broker status "${server[@]}"

. printed/remove-1
. printed/remove-2
lines 0 '^4 ' bin/odradek broker status "${server[@]}"

lost=$(. printed/votes-1 | awk '$1 == 3 { print $2 }')
kill -9 "$(cat cluster/logs-3/broker-*.pid)"
lines 0 'Isr: [0-9,]*3' orders
rm -r cluster/data-3
. printed/votes-2
. printed/votes-3
. printed/votes-4
wait $!
lines 0 . bash -e printed/votes-5
lines 1 '"is_done": *true' bash -e printed/replace-1

cp printed/replace-2 cluster/5.properties
. printed/replace-3
lines 0 '^3 ' bin/odradek broker status "${server[@]}"
lines 3 ' yes$' bin/odradek broker status "${server[@]}"

bin/kafka-console-consumer.sh "${server[@]}" --topic orders --from-beginning --max-messages 100 \
    --timeout-ms 30000 | sort -n | diff - <(seq 100)

# No broker has logged an ERROR or a panic.
grep -rqE ' INFO ' logs cluster/logs-*
if grep -rE '^\S+ ERROR | panicked at ' logs cluster/logs-*; then exit 1; fi
