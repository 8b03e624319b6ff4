#!/bin/bash
# Plays docs/operations/standby.md: a switch, the switch back, a disaster, the repair and a drill.
# shellcheck source=xtask/rigs/src/mirror/steps.sh
. "${0%/*}/steps.sh"

bin/kafka-topics.sh --bootstrap-server "$EAST" --create --topic orders --partitions 1
produce "$EAST" 1 10
consume "$EAST" 1 4
step 'mirror create'
refuses "$WEST"

step 'east --all-topics --fence-source'
refuses "$EAST"
produce "$WEST" 11 20
consume "$WEST" 5 14

step 'west --all-topics --fence-source'
refuses "$WEST"
produce "$EAST" 21 30
consume "$EAST" 15 24

eventually prints orders,0,24 bin/kafka-consumer-groups.sh --bootstrap-server "$WEST" --group billing \
    --reset-offsets --all-topics --to-current --dry-run --export
bin/odradek mirror describe --bootstrap-server "$WEST" --mirror east --wait
# These records are acknowledged, and not copied before the disaster.
bin/odradek mirror pause --bootstrap-server "$WEST" --mirror east
produce "$EAST" 101 103
kill -STOP "$EAST_PID"
step '--force'
bin/odradek mirror resume --bootstrap-server "$WEST" --mirror east
produce "$WEST" 31 40
consume "$WEST" 25 34

kill -CONT "$EAST_PID"
step 'mirror export'
test "$(wc -l <lost.jsonl)" = 3
step 'west --all-topics --fence-source'
consume "$EAST" 35 40

step '--drill'
step "east --topics '.*' --execute"
eventually prints InSync bin/odradek mirror describe --bootstrap-server "$WEST" --mirror east
refuses "$WEST"
