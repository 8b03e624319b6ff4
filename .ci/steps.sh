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

need_go() { from_conda go go-nocgo 1.27 || lacks "install Go or micromamba"; }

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

need_python() { has_python || lacks "install Python $(<.python-version) or micromamba"; }

step_python() {
  local folder=xtask/clients/defaults venv=$CARGO_TARGET_DIR/tools/ruff
  need_python
  scripts/venv "$venv" --constraint $folder/requirements.txt ruff
  "$venv/bin/ruff" check --no-cache $folder
}

step_workflows() {
  from_conda actionlint actionlint 1.7.12 || lacks "install actionlint or micromamba"
  actionlint
}

step_runner() { .ci/self-test; }

step_chart() {
  from_conda helm kubernetes-helm 4.2.0 || lacks "install helm or micromamba"
  unpack_promtool || lacks "install promtool"
  tests/e2e/scenarios/chart/offline
}

# The oldest Kubernetes that the chart allows, and the newest that conda-forge has.
step_api_server() {
  local oldest newest=1.34 version
  have micromamba || lacks "install micromamba"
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
  unpack_promtool || lacks "install promtool"
  scripts/test --all
}

simulate() { cargo xtask sim --jobs 2 --seeds "$@"; }

# Every run uses the same seeds, and a seed gives the same result on every machine.
step_sim() {
  local seeds=${SIM_SEEDS:-20}
  simulate $((seeds * 5)) --brokers 1
  simulate $((seeds * 2)) --brokers 3 --allow-missing-events
  simulate $((seeds / 5)) --brokers 3 --bucket --allow-missing-events
  simulate $((seeds / 10)) --brokers 3 --controllers --bucket --allow-missing-events
  simulate $((seeds / 10)) --brokers 3 --mirror --allow-missing-events
  simulate $((seeds / 2)) --brokers 5 --allow-missing-events
  simulate "$seeds" --brokers 3 --blackouts --allow-missing-events
  simulate $((seeds / 10)) --brokers 3 --relay --allow-missing-events
  simulate 1 --brokers 3 --slow-store
  simulate 2 --brokers 3 --slow-disk
  simulate 4 --brokers 3 --sick-disk
  simulate 6 --brokers 3 --elections
}

step_sim_quorum() { cargo xtask sim-quorum --jobs 2 --seeds "${SIM_SEEDS:-100}" --twice; }

need_s3_server() { cargo xtask bucket --install || lacks "install SeaweedFS or micromamba"; }

step_bucket() {
  need_s3_server
  cargo xtask bucket
}

need_release() {
  release=$(grep -v '^#' tests/released/commit)
  git cat-file -e "$release" 2>/dev/null || git fetch --quiet origin "$release" ||
    lacks "this clone lacks the commit in tests/released/commit"
}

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
  need_go
  need_release
  cargo xtask soak "${flags[@]}"
}

step_upgrade() {
  need_release
  cargo xtask upgrade --rate 500 --from "$release"
}

step_apis() {
  type mvn jar >/dev/null 2>&1 || lacks "the message definitions need Maven and a JDK"
  cargo xtask apis
}

# Tests this broker with every real client. Only the most useful cheap cases run.
# `cargo xtask compat` runs all cases, also on Apache Kafka.
step_clients() {
  need_go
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
  unshare --mount --net true 2>/dev/null || lacks "the containers need root"
  cargo xtask image --debug
  tests/image/run
}

step_console() {
  [ "$(node --print 'parseInt(process.versions.node)')" -ge 26 ] ||
    lacks "the tests need Node.js 26, and this is $(node --version)"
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
    lacks "ODRADEK_KUBE_FIXTURE names no folder, and there is no kind with a container engine"
  fi
  cargo xtask e2e readme deleted-pod
}

step_fuzz() {
  from_crate cargo-fuzz 0.13.2
  cargo xtask fuzz --seconds "${FUZZ_SECONDS:-10}"
}
