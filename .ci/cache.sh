# shellcheck shell=bash
# Keeps the build directory between runs, also for a new clone.
#
# Cargo compares mtimes and not contents, and a crate contains the path at which it was compiled. So
# the steps run in a copy of the clone, at a path that never changes. There a file keeps its mtime
# for as long as it keeps its content.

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

# The files as they would be committed now.
files_of_clone() {
  local file
  git ls-files -z --cached --others --exclude-standard | while IFS= read -r -d '' file; do
    if [ -f "$file" ]; then printf '%s\0' "$file"; fi
  done
}

# A step may have removed files from the copy.
checksums() { { env --chdir "$1" xargs -0 sha256sum -- <"$cache_state/files" 2>/dev/null || true; } | sort; }

# Makes the copy, and changes into it.
enter_copy() {
  local copy=$cache_state/copy new=$cache_state/copy.new old_sums new_sums
  rm -rf "$new"
  mkdir -p "$copy" "$new" target
  old_sums=$(if [ -f "$cache_state/files" ]; then checksums "$copy"; fi)
  files_of_clone >"$cache_state/files"
  xargs -0 cp --parents --target-directory "$new" -- <"$cache_state/files"
  new_sums=$(checksums "$new")
  comm -12 <(echo "$old_sums") <(echo "$new_sums") | cut -c 67- | (cd "$copy" &&
    xargs -r -d '\n' cp --attributes-only --preserve=timestamps --parents --target-directory "$new" --)
  # The builds of clients in other languages keep the output of deleted files.
  if grep -qE ' (tests/compat|xtask/(clients|peer))/' <<<"$(comm -3 <(echo "$old_sums") <(echo "$new_sums"))"; then
    rm -rf "$CARGO_TARGET_DIR"/{compat,peer}
  fi
  echo "gitdir: $(git rev-parse --absolute-git-dir)" >"$new/.git"
  # The Dockerfile takes the image from the clone.
  ln -s "$PWD/target" "$new/target"
  # A build script that watches a folder would run again, and its crate would compile again.
  find "$new" -type d -exec touch --date 2001-01-01 {} +
  rm -rf "$copy"
  mv "$new" "$copy"
  cd "$copy" || return
}

# Whether nobody has compiled anything since the end of the last run. Cargo would not notice that it
# was done in another folder.
is_untouched() {
  [ -e "$cache_state/end" ] &&
    [ -z "$(find "$CARGO_TARGET_DIR" -maxdepth 6 -type f -name '*.d' -newer "$cache_state/end" -print -quit)" ]
}

invalidate_cache() {
  local target=$CARGO_TARGET_DIR
  if ! is_untouched; then
    clean_own_crates . "$target"
    clean_own_crates . "$target" --profile sim
    rm -rf "$target/fuzz"
  fi
  rm -rf "$target"/{bucket,soak,upgrade} "$cache_state/end"
}

release_cache() { touch "$cache_state/end"; }
