# Runs the suites of `deno task gate`, each in its own job: see docs/internals/testing.md.
name: gate
on:
  workflow_call:
    inputs:
      flags:
        type: string
        required: true

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
      seed: ${{ steps.list.outputs.seed }}
    steps:
      - uses: actions/checkout@v7
      - uses: denoland/setup-deno@v2
        with:
          deno-version-file: .dvmrc
      - id: list
        shell: bash
        run: |
          suites=$(deno task gate --list ${{ inputs.flags }} | jq -Rnc '[inputs]')
          echo "suites=$suites" >> "$GITHUB_OUTPUT"
          echo "seed=$(shuf -i 1-1000000000 -n 1)" >> "$GITHUB_OUTPUT"

  suite:
    name: ${{ matrix.suite }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.plan.outputs.suites) }}
    runs-on: ubuntu-24.04
    # The clients of SQS and AMQP are Debian's, and the disk faults mount loop devices.
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /dev:/dev
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
        with:
          # The compatibility tests take released versions from the history.
          fetch-depth: 0
      - uses: actions/checkout@v7
        with:
          repository: mher/flower
          ref: v2.1.0
          path: dist/flower
      - uses: denoland/setup-deno@v2
        with:
          deno-version-file: .dvmrc
      - uses: mamba-org/setup-micromamba@v3
      # Hosted runners have neither cgroup v1, which Kubernetes needs here, nor FLOWMQ_TEST_DATA.
      - run: |
          git config --system --add safe.directory '*'
          FLOWMQ_FLOWER_SOURCE=$PWD/dist/flower deno task gate ${{ matrix.suite }} ${{ inputs.flags }} \
            --install --seed ${{ needs.plan.outputs.seed }} \
            --allow-skips kubernetes,lib/wire/format/cbor_test.ts,tests/interaction/scenarios_test.ts
      - name: Collect the logs, and the data of failed disk fault trials
        if: failure()
        run: tar -czf dist/logs.tar.gz --ignore-failed-read dist/gate "${TMPDIR:-/tmp}"/flowmq-trial-*
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: logs-${{ strategy.job-index }}
          path: dist/logs.tar.gz
