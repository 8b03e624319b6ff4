# shellcheck shell=bash disable=SC2154  # `run` sets scratch, and box for each case
# One container: the image's files, user, variables and entry point, in namespaces of its own. Its
# network has only loopback.

# A case changes these before `start`. An empty entry point stands for that of the image.
image=odradek variables=() entry_point=

unpack() {
  local folder=$scratch/$1 manifest layer
  local path='.digest | "blobs/" + sub(":"; "/")'
  mkdir -p "$folder/files"
  tar -xf "target/image/$1.tar" -C "$folder"
  manifest=$folder/$(jq -r ".manifests[0] | $path" "$folder/index.json")
  jq .config "$folder/$(jq -r ".config | $path" "$manifest")" >"$folder/config"
  for layer in $(jq -r ".layers[] | $path" "$manifest"); do
    # Both images have the same first layer.
    mkdir -p "$scratch/blobs/sha256"
    if mkdir -m 755 "$scratch/$layer" 2>/dev/null; then tar -xzf "$folder/$layer" -C "$scratch/$layer"; fi
    cp -alf "$scratch/$layer/." "$folder/files"
  done
}

configured() { jq -r "$1" "$scratch/$image/config"; }

create() {
  [ ! -d "$box/files" ] || return 0
  cp -al "$scratch/$image/files" "$box/files"
  # Cases edit files in /etc, so those must not be hard links.
  cp -a --remove-destination "$scratch/$image/files/etc" "$box/files"
  mkdir -m 755 "$box/files/"{proc,dev}
  touch "$box/files/dev/"{null,urandom}
  printf '127.0.0.1 localhost\n127.0.0.2 kafka\n' | copy /etc/hosts 644
}

# copy PATH MODE: writes the standard input into the container, as root.
copy() {
  create
  cat >"$box/copy"
  chmod "$2" "$box/copy"
  mv "$box/copy" "$box/files$1"
}

# start ARGUMENT...
start() {
  create
  mapfile -t enter < <(configured '.Env[]')
  enter=(env -i HOME=/ "${enter[@]}" "${variables[@]}"
    "$(command -v chroot)" --userspec "$(configured .User)" "$box/files")
  mapfile -t health_check < <(configured '.Healthcheck.Test[1:][]')
  rm -f "$box/pid"
  # shellcheck disable=SC2016  # the inner shell expands them
  unshare --mount --net --uts --pid --fork sh -ec '
    busybox hostname kafka
    busybox ip link set lo up
    mount -t proc proc "$0/files/proc"
    for device in null urandom; do mount --bind /dev/$device "$0/files/dev/$device"; done
    read -r pid _ </proc/self/stat
    echo "$pid" >"$0/pid"
    exec "$@"' "$box" "${enter[@]}" "${entry_point:-$(configured '.Entrypoint[0]')}" "$@" >"$box/log" 2>&1 &
  job=$!
  await test -s "$box/pid"
  pid=$(<"$box/pid")
}

# As `docker exec`: the command gets the container's variables, but not those of a start script.
inside() { timeout 60 nsenter --target "$pid" --mount --net --uts --pid "${enter[@]}" "$@"; }

is_healthy() { inside "${health_check[@]}"; }
has_logged() { grep -qE "$1" "$box/log"; }
has_ended() { ! kill -0 "$job" 2>/dev/null; }
refuse() { ! "$@"; }

await() {
  local deadline=$((SECONDS + 60))
  until "$@"; do
    if has_ended || [ $SECONDS -ge $deadline ]; then
      "$@"
      return
    fi
    sleep 0.05
  done
}

# Waits for the end of the container, and returns its exit code.
finish() {
  await has_ended && wait "$job"
}

stop() {
  kill -TERM "$pid"
  finish
}

remove() {
  set +x
  [ -z "${pid:-}" ] || has_ended || kill -KILL "$pid"
  wait
}

# publish OUTER INNER: forwards a port, as an engine's proxy does.
publish() {
  inside busybox nc -ll -p "$1" -e busybox nc 127.0.0.1 "$2" &
  await inside nc -z localhost "$1"
}

# round_trip SERVER [OPTION...]: a record must come back through a consumer group.
round_trip() {
  local options=(--bootstrap-server "$@" --topic greetings)
  echo hello | inside kafka-console-producer "${options[@]}" --timeout 0
  [ "$(inside kafka-console-consumer "${options[@]}" --from-beginning --max-messages 1)" = hello ]
}
