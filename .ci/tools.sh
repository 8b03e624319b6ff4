# shellcheck shell=bash
# Installs the tools of the steps: system packages as root on a Debian-like system, Rust through
# rustup, and other programs into the build directory.

# The chaos run creates network partitions with ip and nft. Chromium and Node.js test the web
# console. curl prepares the S3 server. One test runs on XFS.
install_tools() {
  need_for_tests
  need openssl openssl
  need curl curl
  need jq jq
  need shellcheck shellcheck
  if [ "$(id -u)" = 0 ]; then
    need ip iproute2
    need nft nftables
    need mkfs.xfs xfsprogs
    need_for_image
  fi
  # shellcheck disable=SC2154  # a flag of .ci/run
  if ! "$quick"; then
    need kcat kcat
    need npm "nodejs npm"
  fi
  # shellcheck disable=SC2154  # a flag of .ci/run
  if "$long" || is_named console; then
    have chromium-browser || have google-chrome || need "${CHROMIUM:-chromium}" chromium
  fi
  provide
  cargo --version
  provide_python
}

# Whether scripts/venv can work. A shim of pyenv is on the PATH also if its version is not chosen.
has_python() { "python$(<.python-version)" -c 'import ensurepip' 2>/dev/null; }

provide_python() {
  if has_python || ! have micromamba; then return; fi
  exactly_from_conda "python$(<.python-version)" python "$(<.python-version)"
}

# Puts a program on the PATH, or fails: from_conda PROGRAM PACKAGE VERSION
from_conda() {
  PATH=$CARGO_TARGET_DIR/tools/$2-$3/bin:$PATH
  if ! have "$1" && have micromamba; then exactly_from_conda "$@"; fi
  have "$1"
}

# Like from_conda, but another version on the PATH does not count.
exactly_from_conda() {
  local folder=$CARGO_TARGET_DIR/tools/$2-$3
  PATH=$folder/bin:$PATH
  if [ -x "$folder/bin/$1" ]; then return; fi
  rm -rf "$folder"
  micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "$2=$3"
}

# Compiles a program if it is missing: from_crate NAME VERSION
from_crate() {
  local folder=$CARGO_TARGET_DIR/tools/$1-$2
  PATH=$folder/bin:$PATH
  have "$1" || env -u CARGO_TARGET_DIR cargo install --quiet --locked --root "$folder" --version "$2" "$1"
}

# The package is only unpacked, because its installation would start a server.
unpack_promtool() {
  local folder=$CARGO_TARGET_DIR/tools/promtool
  PATH=$PATH:$folder/usr/bin
  have promtool && return 0
  mkdir -p "$folder"
  apt-get update -qq 2>/dev/null || true
  # Newer systems have promtool in a package of its own.
  (cd "$folder" && { apt-get download -qq promtool || apt-get download -qq prometheus; } &&
    dpkg --extract ./*.deb .) 2>/dev/null
  have promtool
}

# Like promtool, nginx is only unpacked.
unpack_nginx() {
  local folder=$CARGO_TARGET_DIR/tools/nginx
  PATH=$PATH:/usr/sbin:$folder/usr/sbin
  have nginx && return 0
  mkdir -p "$folder"
  apt-get update -qq 2>/dev/null || true
  (cd "$folder" && apt-get download -qq nginx && dpkg --extract ./*.deb .) 2>/dev/null || true
  have nginx || { echo "please install nginx" >&2 && return 1; }
}
