# Runs every suite, with long random searches: see docs/internals/testing.md.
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
  gate:
    uses: ./.github/workflows/gate.yml
    with:
      flags: --scale 20
