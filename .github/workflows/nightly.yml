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
          - sim --seconds 3600 --keep-going --brokers 3 --controllers --bucket
          - sim --seconds 3600 --keep-going --brokers 3 --blackouts --allow-missing-events
          - sim --seconds 3600 --keep-going --brokers 3 --relay --allow-missing-events
          - sim --seconds 3600 --keep-going --brokers 3 --slow-disk
          - sim --seconds 3600 --keep-going --brokers 3 --sick-disk
          - sim-quorum --minutes 60 --twice
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      # Each run has its own million seeds.
      - run: cargo xtask ${{ matrix.simulation }} --jobs "$(nproc)" --seeds 1000000 --seed "${GITHUB_RUN_NUMBER}000000"

  all-steps:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchains
      - name: Install micromamba for the servers of the tests
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/mamba" --override-channels --channel conda-forge micromamba
          echo "$RUNNER_TEMP/mamba/bin" >>"$GITHUB_PATH"
      # Containers and network faults need root.
      - run: sudo --preserve-env env "PATH=$PATH" SIM_SEEDS=200 .ci/run --long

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
        command: [mutants, compat tables]
    env:
      CARGO_PROFILE_DEV_DEBUG: "0"
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          # The tests of upgrades build earlier commits.
          fetch-depth: 0
      - uses: ./.github/actions/toolchains
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends lua5.1 strace zlib1g-dev
      - run: cargo xtask ${{ matrix.command }}

  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        command:
          - soak --minutes 60
          - stress
          - chaos --kills 100
          - chaos --transactions --kills 100
          - chaos --queues --kills 30 --rate 1000
          - chaos --power-cuts 20
          - chaos --bucket --kills 30
          - chaos --relay --kills 30
          - chaos --nemesis operate --steps 30 --rate 200
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          # The soak begins with the last release.
          fetch-depth: 0
      - uses: ./.github/actions/toolchains
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends nftables zlib1g-dev
      - name: Install the S3 server
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/s3" --override-channels --channel conda-forge seaweedfs=4.18
          echo "WEED=$RUNNER_TEMP/s3/bin/weed" >>"$GITHUB_ENV"
      # Network faults, disks and memory limits need root.
      - run: sudo --preserve-env env "PATH=$PATH" cargo xtask ${{ matrix.command }} --seed "$GITHUB_RUN_NUMBER"
