# shellcheck shell=sh
# Sourced by the scripts of this folder and by .ci/run: finds the tools of a build. As root on a
# Debian-like system it installs the missing ones; elsewhere it names them all, and ends the script.

PATH=$PATH:${CARGO_HOME:-${HOME:-/root}/.cargo}/bin
missing=

have() {
    command -v "$1" >/dev/null 2>&1
}

# need PROGRAM PACKAGES: notes the Debian packages if the program is missing.
need() {
    have "$1" || missing="$missing $2"
}

can_install() {
    [ "$(id -u)" = 0 ] && have apt-get
}

install_packages() {
    apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "$@"
}

# Installs or names the noted packages, and Rust.
provide() {
    # shellcheck disable=SC2086  # several packages, each a word
    if [ -n "$missing" ] && can_install && install_packages $missing; then
        missing=
    fi
    if [ -n "$missing" ]; then
        echo "$0: install these packages first. On Debian or Ubuntu: sudo apt-get install$missing" >&2
    fi
    # Only newer Debian-like systems have a package of rustup.
    if ! have cargo && ! { can_install && install_packages rustup ca-certificates; }; then
        echo "$0: install Rust first, from https://rustup.rs" >&2
        exit 1
    fi
    [ -z "$missing" ] || exit 1
    # Without arguments this installs the version that rust-toolchain.toml names.
    cargo --version >/dev/null 2>&1 || rustup toolchain install
}

# Builds the broker and the tools without optimizations, from crates that the unit tests can reuse.
build_quick_programs() {
    cargo build --locked --profile quick -p odradek-broker -p odradek-cli \
        --features odradek-broker/test-dependencies "$@"
}

# All tests together build librdkafka, and count the broker's work with strace and valgrind. They
# run the health checks for Argo CD in the version of Lua that Argo CD has.
need_for_tests() {
    need cc "gcc libc6-dev"
    need c++ g++
    need make make
    need pkg-config pkg-config
    need python3 python3
    need strace strace
    need valgrind valgrind
    need lua5.1 lua5.1
    pkg-config --exists zlib 2>/dev/null || [ -e /usr/include/zlib.h ] || missing="$missing zlib1g-dev"
}

# The image gets these programs from this machine.
need_for_image() {
    need bash bash
    need busybox busybox-static
    need nc netcat-openbsd
}

# Incremental data and debug information are most of the size of a build. A panic names its line
# without them.
build_lean() {
    export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"
    export CARGO_PROFILE_DEV_DEBUG="${CARGO_PROFILE_DEV_DEBUG:-0}"
    # Several codegen units take more CPU time, which pays only with idle cores or incremental data.
    if [ "$CARGO_INCREMENTAL" = 0 ]; then
        export CARGO_PROFILE_DEV_CODEGEN_UNITS="${CARGO_PROFILE_DEV_CODEGEN_UNITS:-$((($(nproc) + 1) / 2))}"
    fi
}
