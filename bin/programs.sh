# shellcheck shell=sh
# Sourced by the scripts of this folder: where the programs are.
#
# Needs: script  the script's own file, without links
# Sets:  root    the folder of the checkout, or of the unpacked archive
#        name    the script's own name, for messages
#        LOG_DIR where kafka-server-start.sh keeps logs and process ids, as for Kafka
#
# Few processes are started here: each would take as long as a tool.

# shellcheck disable=SC2154  # see above
root=${script%/*/*}
name=${script##*/}
export LOG_DIR="${LOG_DIR:-$root/logs}"

say() {
    printf '%s: %s\n' "$name" "$1" >&2
}

# Sets program to the path of one: from ODRADEK_BIN_DIR if that is set, or else what the archive
# has, or else what was built in this checkout, or else what is on the PATH.
find_program() {
    case ${CARGO_TARGET_DIR:-} in
        /*) target=$CARGO_TARGET_DIR ;;
        *) target=$root/${CARGO_TARGET_DIR:-target} ;;
    esac
    if [ -n "${ODRADEK_BIN_DIR:-}" ]; then
        program=$ODRADEK_BIN_DIR/$1
        if [ ! -x "$program" ]; then
            say "there is no program $1 in $ODRADEK_BIN_DIR, where ODRADEK_BIN_DIR points"
            return 1
        fi
    elif [ -x "$root/libs/$1" ]; then
        program=$root/libs/$1
    elif [ -x "$target/release/$1" ]; then
        program=$target/release/$1
    elif [ -x "$target/quick/$1" ]; then
        program=$target/quick/$1
    elif ! program=$(command -v "$1"); then
        say "$1 is neither in $target/release nor on the PATH. Build it:"
        printf '    cd %s && cargo build --release -p odradek-broker -p odradek-cli -p kubectl-odradek\n' "$root" >&2
        return 1
    fi
}

# Becomes the tool under which name this script goes.
run_tool() {
    find_program odradek || exit 1
    exec "$program" "$name" "$@"
}
