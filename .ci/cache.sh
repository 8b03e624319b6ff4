# shellcheck shell=bash
# Keeps the build directory between runs, and removes from it whatever may be stale.
#
# Cargo alone would reuse too much. It compares mtimes and not contents, and it does not notice that
# another clone compiled a crate, with that clone's path in env!("CARGO_MANIFEST_DIR"). Crates from
# a registry never change, so they always stay.

lock_cache() {
  CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/odradek}")
  export CARGO_TARGET_DIR
  cache_state=$CARGO_TARGET_DIR/ci
  mkdir -p "$cache_state"
  exec 9>"$cache_state/lock"
  flock --nonblock 9 || { echo "waiting for another run in $CARGO_TARGET_DIR"; flock 9; }
}

# Removes the crates of this repository from a build: clean_own_crates WORKSPACE TARGET [FLAG]
clean_own_crates() {
  [ -d "$2" ] || return 0
  awk -v RS= -F '"' '/^\[\[package\]\]/ && !/\nsource = / { print "--package=" $2 }' "$1/Cargo.lock" |
    CARGO_TARGET_DIR=$2 xargs cargo clean --quiet --locked --manifest-path "$1/Cargo.toml" "${@:3}"
}

checksums() {
  local file
  git ls-files -z --cached --others --exclude-standard | while IFS= read -r -d '' file; do
    if [ -f "$file" ]; then printf '%s\0' "$file"; fi
  done | xargs -0 sha256sum -- | sort
}

# Whether the last run was in this clone, and nobody has compiled anything since its end.
is_own_cache() {
  [ "$(cat "$cache_state/clone" 2>/dev/null)" = "$PWD" ] &&
    [ -z "$(find "$CARGO_TARGET_DIR" -maxdepth 4 -name '*.d' -newer "$cache_state/clone" -print -quit)" ]
}

invalidate_cache() {
  local target=$CARGO_TARGET_DIR before=$cache_state/checksums now=$cache_state/checksums.new
  touch "$before"
  checksums >"$now"
  if is_own_cache; then
    comm -13 "$before" "$now" | cut -c 67- | xargs -r -d '\n' touch --
  else
    clean_own_crates . "$target"
    local simulator
    for simulator in sim sim-quorum; do
      clean_own_crates "tests/$simulator" "$target/$simulator" --release
      clean_own_crates "tests/$simulator" "$target/clippy-sim"
    done
    rm -rf "$target/fuzz"
  fi
  # The builds of clients in other languages keep the output of deleted files.
  if grep -qE ' (tests/compat|xtask/(clients|peer))/' <<<"$(comm -3 "$before" "$now")"; then
    rm -rf "$target"/{compat,peer}
  fi
  rm -rf "$target"/{bucket,chaos,upgrade} "$cache_state/clone"
  mv "$now" "$before"
}

release_cache() { echo "$PWD" >"$cache_state/clone"; }
