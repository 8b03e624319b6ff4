# shellcheck shell=bash
# The functions of migration.sh and standby.sh. guides.rs prepares their folder and variables.
# The trace has its own descriptor, so that `prints` does not find its text there.
exec {BASH_XTRACEFD}>&2
set -euxo pipefail

# Runs the one block of the page that contains these words.
step() {
    local block
    block=$(grep -lF -- "$1" ./*.block)
    bash -euxo pipefail "$block" || return
    touch "${block%.block}.ran"
}

eventually() {
    local deadline=$((SECONDS + 90))
    until "$@"; do
        ((SECONDS < deadline))
        sleep 0.5
    done
}

# prints TEXT COMMAND...: whether the output contains the text, whatever the exit code is.
prints() {
    [[ $("${@:2}" 2>&1) == *"$1"* ]]
}

# produce SERVERS FIRST LAST [OPTION...]: writes these numbers to orders.
produce() {
    seq "$2" "$3" | bin/kafka-console-producer.sh --bootstrap-server "$1" --topic orders --sync "${@:4}"
}

# consume SERVERS FIRST LAST: the group billing must get exactly these numbers next.
consume() {
    bin/kafka-console-consumer.sh --bootstrap-server "$1" --topic orders --group billing \
        --from-beginning --max-messages $(($3 - $2 + 1)) --timeout-ms 90000 | diff - <(seq "$2" "$3")
}

# refuses SERVERS [OPTION...]: orders must not accept a record.
refuses() {
    if produce "$1" 0 0 "${@:2}"; then return 1; fi
}
