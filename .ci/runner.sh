# shellcheck shell=bash
# Runs steps, and reports their results. The step `a-b` is the function `step_a_b`.
#
# A step fails with its first failing command. Bash ignores `set -e` in everything that runs as a
# condition, so never call these functions after `if`, or before `&&` or `||`.

SKIPPED='^([a-z -]+: )?skipped: '
named=() started=()

die() { printf '.ci/run: %s\n' "$*" >&2; exit 2; }

# Fails a step that cannot run on this machine.
lacks() { printf 'cannot run: %s\n' "$*"; exit 1; }

all_steps() { compgen -A function step_ | sed 's/^step_//; s/_/-/g'; }

choose() {
  grep -qxF -- "$1" <<<"$(all_steps)" || die "there is no step $1; the steps are: $(all_steps | xargs)"
  named+=("$1")
}

is_named() { [[ " ${named[*]} " == *" $1 "* ]]; }
is_chosen() { [ ${#named[@]} = 0 ] || is_named "$1"; }

# begin_run FOLDER_FOR_LOGS
begin_run() {
  logs=$1
  rm -rf "$logs"
  mkdir -p "$logs"
}

# Runs one step, and writes its log and its result.
execute() {
  local step=$1 begin=$SECONDS result=passed
  printf '\n== %s (after %d s)\n' "$step" "$SECONDS"
  set +e
  # Bash lets a background job ignore two signals, and the tested programs would inherit that.
  (trap - INT QUIT; set -e; "step_${step//-/_}") >"$logs/$step.log" 2>&1 &
  # No pipe: a server that the step has left behind would keep it open.
  touch "$logs/$step.log"
  tail --pid=$! --sleep-interval=0.1 --lines=+1 --follow "$logs/$step.log"
  wait $! || result=FAILED
  set -e
  # A command that lacks a tool says so, and goes on. Only single tests may need more of the kernel
  # than a machine allows, and the summary names them.
  if [ "$step" != tests ] && grep -qaE "$SKIPPED" "$logs/$step.log"; then result=FAILED; fi
  echo "$result $((SECONDS - begin))" >"$logs/$step.result"
}

# Runs each of the steps that no other worker has taken: work live|buffered STEP...
work() {
  local mode=$1 step
  for step in "${@:2}"; do
    if ! is_chosen "$step" || ! mkdir "$logs/$step.taken" 2>/dev/null; then continue; fi
    if [ "$mode" = live ]; then
      execute "$step"
    else
      execute "$step" >"$logs/$step.taken/output"
      flock "$logs" cat "$logs/$step.taken/output"
    fi
  done
}

start_worker() {
  # With job control the worker gets a process group, which one signal ends. Descriptor 9 is the
  # lock of the cache.
  set -m
  (set +m; work "$@") </dev/null 9>&- &
  set +m
}

stop_steps() {
  local worker
  for worker in $(jobs -p); do kill -- "-$worker" 2>/dev/null || true; done
  wait
}

expect_results() {
  local step
  for step in "$@"; do
    if is_chosen "$step"; then started+=("$step"); fi
  done
}

# A step without a result was killed, or never began.
result_of() { cat "$logs/$1.result" 2>/dev/null || echo "FAILED 0"; }

one_by_one() {
  expect_results "$@"
  start_worker live "$@"
  wait $! || true
}

# The first of these steps that fails ends the run.
required() {
  local step
  for step in "$@"; do
    one_by_one "$step"
    if is_chosen "$step" && [[ $(result_of "$step") == FAILED* ]]; then end_run; fi
  done
}

# Runs CI_JOBS steps at a time, and prints the output of each when it ends.
side_by_side() {
  local workers=()
  expect_results "$@"
  for _ in $(seq "${CI_JOBS:-2}"); do
    start_worker buffered "$@"
    workers+=($!)
  done
  wait "${workers[@]}" || true
}

# Prints the summary, and ends the script. The totals count tests and steps.
end_run() {
  local step result seconds notes passed=0 failed=0 skipped=0
  for step in "${named[@]}"; do
    if [[ " ${started[*]} " != *" $step "* ]]; then started+=("$step"); fi
  done
  local totals=$'([0-9]+) passed, ([0-9]+) failed, ([0-9]+) skipped$'
  if [[ $(tail -n 1 "$logs/tests.log" 2>/dev/null) =~ $totals ]]; then
    passed=${BASH_REMATCH[1]} failed=${BASH_REMATCH[2]} skipped=${BASH_REMATCH[3]}
  fi
  printf '\n== summary (logs: %s)\n' "$logs"
  for step in "${started[@]}"; do
    read -r result seconds <<<"$(result_of "$step")"
    printf '%-20s %-8s %5d s\n' "$step" "$result" "$seconds"
    if [ "$result" = passed ]; then passed=$((passed + 1)); else failed=$((failed + 1)); fi
    if notes=$(grep -saE "$SKIPPED|^cannot run: " "$logs/$step.log" | sort -u); then
      printf '    %s\n' "${notes//$'\n'/$'\n'    }"
    fi
  done
  printf '%-29s %5d s\n\n' "whole run" "$SECONDS"
  echo "$passed passed, $failed failed, $skipped skipped"
  exit $((failed > 0))
}
