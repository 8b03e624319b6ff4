# The checks that must pass before a change is merged, if the project is hosted on GitHub. All
# checks are in `.ci/run`, which runs on any machine. This file adds the full set of Kubernetes
# scenarios.
name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          # The tests of upgrades build earlier commits.
          fetch-depth: 0
      - uses: ./.github/actions/toolchains
      # `.ci/run` installs packages only as root.
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends busybox-static kcat netcat-openbsd lua5.1 strace zlib1g-dev
      - run: go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 && echo "$HOME/go/bin" >>"$GITHUB_PATH"
      - run: .ci/run

  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          # The tests of upgrades build earlier commits.
          fetch-depth: 0
      - uses: ./.github/actions/toolchains
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends busybox-static netcat-openbsd zlib1g-dev
      # The four nodes of kind share these limits, and each followed log takes an instance.
      - run: sudo sysctl fs.inotify.max_user_instances=2048 fs.inotify.max_user_watches=1048576
      - name: Install the S3 server for the scenarios with a bucket
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/s3" --override-channels --channel conda-forge seaweedfs=4.18
          echo "WEED=$RUNNER_TEMP/s3/bin/weed" >>"$GITHUB_ENV"
      # Docker, kind, kubectl and helm are preinstalled on these runners.
      - run: cargo xtask e2e
