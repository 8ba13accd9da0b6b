# Runs the suites that are too long for every push: see docs/TESTING.md.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly-${{ github.ref }}

jobs:
  suite:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: mutants
            command: deno task test:mutants
          - name: disk faults
            # Root is needed to mount file systems.
            command: |
              sudo apt-get update
              sudo apt-get install -y gcc strace e2fsprogs
              deno task compile
              sudo env "PATH=$PATH" "FLOWMQ_PROGRAM=$PWD/dist/flowmq" deno task test:faults
          - name: simulator
            # Each run starts at seeds that no earlier run has reached.
            command: deno task test:sim --seed "${GITHUB_RUN_NUMBER}000000" --duration 60m --keep-going
          - name: random settings and operations
            command: deno task test:random --seed "${GITHUB_RUN_NUMBER}000000" --seeds 10000 --keep-going
          - name: AMQP simulator
            command: FLOWMQ_AMQP_SEEDS=200 deno test -A tests/simulation/scenarios/amqp_faults_test.ts
          - name: runtimes, bundlers and proxies
            command: |
              sudo apt-get update
              sudo apt-get install -y nginx haproxy
              deno task test:runtimes
          - name: large messages
            command: deno task test:large
          - name: queue model
            command: FLOWMQ_MODEL_RUNS=20000 deno test -A queue/machine/model_test.ts
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
        with:
          # Tests take the released versions from the history.
          fetch-depth: 0
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.6
      - run: ${{ matrix.command }}
      - name: Collect the logs and data of failed disk fault trials
        if: failure() && matrix.name == 'disk faults'
        run: sudo tar -czf trials.tar.gz --ignore-failed-read /tmp/flowmq-trial-*
      - uses: actions/upload-artifact@v7
        if: failure() && matrix.name == 'disk faults'
        with:
          name: disk-fault-trials
          path: trials.tar.gz
