# The checks that take too long for each change. A failed seed prints the command that repeats it.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        simulation:
          - sim --seconds 3600 --keep-going
          - sim --seconds 3600 --keep-going --brokers 3
          - sim --seconds 3600 --keep-going --brokers 3 --bucket
          - sim --seconds 3600 --keep-going --brokers 3 --mirror
          - sim --seconds 3600 --keep-going --brokers 5
          - sim-quorum --minutes 60 --twice
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      # Each run has its own million seeds.
      - run: cargo xtask ${{ matrix.simulation }} --jobs "$(nproc)" --seeds 1000000 --seed "${GITHUB_RUN_NUMBER}000000"

  # `.ci/run` calls `scripts/test --all`, which has another build.
  quick-tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - run: scripts/test

  xtask:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        command: [mutants, upgrade --rate 500]
    env:
      CARGO_PROFILE_DEV_DEBUG: "0"
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          # The tests of upgrades build earlier commits.
          fetch-depth: 0
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends lua5.1 strace zlib1g-dev
      - run: cargo xtask ${{ matrix.command }}
