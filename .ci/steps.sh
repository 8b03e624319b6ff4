# shellcheck shell=bash
# The steps of .ci/run. A new step also needs a place in `plan` there.

step_format() { cargo fmt --all --check; }

step_shellcheck() {
  shellcheck --external-sources .ci/* scripts/* bin/{odradek-broker,kubectl-odradek,programs.sh} \
    packaging/debian/{postinst,prerm} tests/golden/write tests/e2e/scenarios/chart/offline \
    crates/security/src/tls/test_data/make operator/tests/operator/authorities/make \
    operator/plugin/tests/plugin/kubectl xtask/rigs/src/mirror/*.sh tests/api-server/*
  grep -rlZ '^#!/bin/bash' packaging/image | xargs -0 shellcheck --external-sources tests/image/*
  # The runner starts scenarios with `bash -e`, and they source commands that it takes from the docs.
  shellcheck --shell=bash --external-sources --check-sourced --severity=warning \
    --exclude=SC1090,SC2120,SC2164 tests/e2e/scenarios/*/steps tests/e2e/lib/{logs,report,reset}
}

need_go() { from_conda go go-nocgo 1.27 || skip "install Go or micromamba"; }

step_go() {
  need_go
  # `go vet` would have to compile the client libraries of Kubernetes for this one file.
  diff /dev/null <(gofmt -l tests/e2e xtask/clients/defaults 2>&1)
  (cd xtask/clients/defaults && go vet)
  cd xtask/clients/franz-go || return
  diff /dev/null <(gofmt -l stress witness)
  go vet ./stress ./witness
  go test ./stress
}

need_python() { has_python || skip "install Python $(<.python-version) or micromamba"; }

step_python() {
  local folder=xtask/clients/defaults venv=$CARGO_TARGET_DIR/tools/ruff
  need_python
  scripts/venv "$venv" --constraint $folder/requirements.txt ruff
  "$venv/bin/ruff" check --no-cache $folder
}

step_workflows() {
  from_conda actionlint actionlint 1.7.12 || skip "install actionlint or micromamba"
  actionlint
}

step_runner() { .ci/self-test; }

step_chart() {
  from_conda helm kubernetes-helm 4.2.0 || skip "install helm or micromamba"
  unpack_promtool || true
  tests/e2e/scenarios/chart/offline
}

# The oldest Kubernetes that the chart allows, and the newest that conda-forge has.
step_api_server() {
  local oldest newest=1.34 version
  have micromamba || skip "install micromamba"
  oldest=$(grep -oP '^kubeVersion: ">=\K\d+\.\d+' charts/odradek-operator/Chart.yaml)
  from_conda helm kubernetes-helm 4.2.0
  exactly_from_conda etcd etcd 3.4.16
  exactly_from_conda kubectl kubernetes-client $newest
  for version in "$oldest" $newest; do
    exactly_from_conda kube-apiserver kubernetes-server "$version"
    tests/api-server/run
  done
}

step_dependencies() {
  local version=0.19.0
  from_conda cargo-deny cargo-deny $version || from_crate cargo-deny $version
  # Also fetches the dependencies for other platforms, which no build has fetched.
  cargo fetch --quiet --locked
  cargo deny --offline --log-level error check bans licenses sources
}

step_tidy() {
  cargo xtask tidy
  cargo xtask mutants --check
}

step_crates() {
  cargo package --quiet --no-verify --allow-dirty \
    --package=odradek-{text,protocol,security,connection,client}
}

step_clippy() { cargo clippy --workspace --all-targets --locked -- -D warnings; }

step_client_api() { cargo xtask client-api; }

step_clippy_sim() {
  env --chdir tests/sim cargo clippy --locked --profile sim --features simulation -- -D warnings
}

# Later steps find their programs built, so no compiler delays the timers of a step beside them.
step_build() {
  cargo test --workspace --locked --no-run
  cargo build --workspace --locked --bins
}

step_tests() {
  unpack_promtool || true
  scripts/test --all
}

# simulate SEEDS SECONDS FLAG...
# A slow machine stops after that time, unless SIM_SEEDS is set, and the summary names what it left
# out. Such a run cannot be expected to have had every kind of event.
simulate() {
  local flags=(--jobs 2 --seeds "$1" "${@:3}") output status=0 ran
  [ -n "${SIM_SEEDS:-}" ] || flags+=(--seconds "$2")
  output=$(cargo xtask sim "${flags[@]}" 2>&1) || status=$?
  echo "$output"
  ran=$(sed -n 's/^\([0-9]*\) seeds in [0-9]* s$/\1/p' <<<"$output")
  if [ "${ran:-$1}" -lt "$1" ] && [[ $status = 0 || $output = *"the run proves too little"* ]]; then
    echo "skipped: $(($1 - ran)) of the $1 seeds of sim ${*:3}, after $2 s"
    status=0
  fi
  return "$status"
}

# Every run uses the same seeds, and a seed gives the same result on every machine.
step_sim() {
  local seeds=${SIM_SEEDS:-20}
  simulate $((seeds * 5)) 60 --brokers 1
  simulate $((seeds * 2)) 90 --brokers 3 --allow-missing-events
  simulate $((seeds / 5)) 40 --brokers 3 --bucket --allow-missing-events
  simulate $((seeds / 10)) 30 --brokers 3 --controllers --bucket --allow-missing-events
  simulate $((seeds / 10)) 30 --brokers 3 --mirror --allow-missing-events
  simulate $((seeds / 2)) 50 --brokers 5 --allow-missing-events
  simulate "$seeds" 30 --brokers 3 --blackouts --allow-missing-events
  simulate $((seeds / 10)) 30 --brokers 3 --relay --allow-missing-events
  simulate 1 60 --brokers 3 --slow-store
  simulate 2 30 --brokers 3 --slow-disk
  simulate 4 30 --brokers 3 --sick-disk
  simulate 6 40 --brokers 3 --elections
}

step_sim_quorum() { cargo xtask sim-quorum --jobs 2 --seeds "${SIM_SEEDS:-100}" --twice; }

need_s3_server() { cargo xtask bucket --install || skip "install SeaweedFS or micromamba"; }

step_bucket() {
  need_s3_server
  cargo xtask bucket
}

has_release() {
  release=$(grep -v '^#' tests/released/commit)
  git cat-file -e "$release" 2>/dev/null
}

need_release() { has_release || skip "this clone lacks the commit in tests/released/commit"; }

step_last_release() {
  need_release
  scripts/build-commit "$release" odradek-broker
}

# These faults take about eight minutes. The nightly workflow has all faults on a release build, and
# the presets `chaos` and `stress`.
step_soak() {
  local faults=(kill-leader kill-coordinator kill-all wipe-disk dropped-connections power-cut
    slow-disk sick-disk full-disk stuck-log store-outage)
  local flags=(--debug --minutes 0 --faults "$(IFS=,; echo "${faults[*]}")")
  need_s3_server
  from_conda go go-nocgo 1.27 || true
  has_release || flags+=(--no-upgrade)
  cargo xtask soak "${flags[@]}"
}

# The nightly workflow also upgrades from older commits.
step_upgrade() {
  need_release
  cargo xtask upgrade --rate 500 --from "$release"
}

# Tests this broker with every real client whose toolchain is installed. Only the most useful cheap
# cases run. `cargo xtask compat` runs all cases, also on Apache Kafka.
step_apis() {
  type mvn jar >/dev/null 2>&1 || skip "the message definitions need Maven and a JDK"
  cargo xtask apis
}

step_clients() {
  local cases=(produce-zstd consume-from-beginning group-join-leave group-member-death
    commit-and-resume offsets-admin create-partitions delete-records incremental-alter-configs
    error-unknown-topic)
  cargo xtask compat --broker odradek --cases "$(IFS=,; echo "${cases[*]}")"
  cargo xtask compat groups --broker odradek \
    --cases group-join-leave,transaction-offsets,share-dead-letters,share-read-committed
  cargo xtask compat oauth
  cargo xtask security --only audit
}

step_image() {
  unshare --mount --net true 2>/dev/null || skip "the containers need root"
  cargo xtask image --debug
  tests/image/run
}

step_console() {
  [ "$(node --print 'parseInt(process.versions.node)')" -ge 26 ] ||
    skip "the tests need Node.js 26, and this is $(node --version)"
  need_python
  unpack_nginx
  cargo xtask console
}

# Tests the operator on a real Kubernetes: kind, or a cluster that scripts start on this machine
# (xtask/rigs/src/kubernetes.rs). To run another scenario, give its name to `cargo xtask e2e`.
step_kubernetes() {
  # shellcheck disable=SC2154  # set by .ci/run
  if [ -z "${ODRADEK_KUBE_FIXTURE:-}" ] && [ -d "$clone/../shared/kube" ]; then
    ODRADEK_KUBE_FIXTURE=$(realpath "$clone/../shared/kube")
    # The fixture refuses a work folder below /run or /var/lib, where this clone may be.
    export ODRADEK_KUBE_FIXTURE KUBE_FIXTURE_DIR=${KUBE_FIXTURE_DIR:-$HOME/.cache/kube-fixture}
  fi
  if [ -z "${ODRADEK_KUBE_FIXTURE:-}" ] && ! kind get clusters >/dev/null 2>&1; then
    skip "ODRADEK_KUBE_FIXTURE names no folder, and there is no kind with a container engine"
  fi
  cargo xtask e2e readme deleted-pod
}

step_fuzz() {
  from_crate cargo-fuzz 0.13.2
  cargo xtask fuzz --seconds "${FUZZ_SECONDS:-10}"
}
