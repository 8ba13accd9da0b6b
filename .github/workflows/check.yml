# Checks every push to a branch and every pull request. `.ci/run` also has the suites that need a
# browser, a database, or SQS or AMQP clients: see docs/TESTING.md.
name: check
on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        task: [
          ok,
          "test:slow",
          "test:process",
          "test:install",
          "test:sim --seeds 2000 --duration 5m",
        ]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          # The compatibility tests take released versions from the history.
          fetch-depth: 0
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.6
      - run: deno task ${{ matrix.task }}
