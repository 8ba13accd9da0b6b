# Publishes a version when its tag is pushed: see "Releasing" in CONTRIBUTING.md. A run that is
# started by hand is a dry run, in which packaging/publish.sh only prints its commands.
#
# The job `publish` creates the release with the Linux x64 executable and the portable files. Every
# other file is added when its own checks pass.
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:
    inputs:
      skip-gate:
        description: Skip the test suites, and only build and try the files
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: release-${{ github.event_name }}-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  gate:
    if: ${{ !inputs.skip-gate }}
    uses: ./.github/workflows/gate.yml
    with:
      # The same scale as in CONTRIBUTING.md. Longer searches belong in the nightly run.
      flags: --scale 3

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: denoland/setup-deno@v2
        with:
          deno-version-file: .dvmrc
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: packaging/check_release.sh "$TAG"
        env:
          TAG: ${{ github.event_name == 'push' && github.ref_name || '' }}
      - run: packaging/build_release.sh linux-x64
      - run: packaging/try_release.sh executable linux-x64
      - run: packaging/try_release.sh portable
      - uses: actions/upload-artifact@v7
        with:
          name: linux-x64
          path: dist/release

  publish:
    needs: [gate, build]
    if: ${{ !cancelled() && needs.build.result == 'success' && (needs.gate.result == 'success' || inputs.skip-gate) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: linux-x64
          path: dist/release
      - run: packaging/publish.sh release
        env:
          GH_TOKEN: ${{ github.token }}

  cross-build:
    strategy:
      fail-fast: false
      matrix:
        platform: [linux-arm64, macos-x64, macos-arm64, windows-x64]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: denoland/setup-deno@v2
        with:
          deno-version-file: .dvmrc
      - run: packaging/build_release.sh ${{ matrix.platform }}
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.platform }}
          path: dist/release

  add:
    name: ${{ matrix.part }} ${{ matrix.platform }}
    needs: [publish, cross-build]
    # A failed cross-build stops only the jobs that download its files.
    if: ${{ !cancelled() && needs.publish.result == 'success' }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { part: debian, platform: linux-x64, system: ubuntu-24.04 }
          - { part: debian, platform: linux-arm64, system: ubuntu-24.04-arm }
          - { part: executable, platform: linux-arm64, system: ubuntu-24.04-arm }
          - { part: executable, platform: macos-x64, system: macos-15-intel }
          - { part: executable, platform: macos-arm64, system: macos-15 }
          - { part: executable, platform: windows-x64, system: windows-2025 }
    runs-on: ${{ matrix.system }}
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: denoland/setup-deno@v2
        with:
          deno-version-file: .dvmrc
      - uses: actions/download-artifact@v8
        with:
          name: ${{ matrix.platform }}
          path: dist/release
      - run: packaging/try_release.sh ${{ matrix.part }} ${{ matrix.platform }}
      - run: packaging/publish.sh ${{ matrix.part }} ${{ matrix.platform }}
        env:
          GH_TOKEN: ${{ github.token }}
      - uses: actions/setup-node@v6
        if: matrix.part == 'executable'
        with:
          node-version: 26
      - run: packaging/try_release.sh portable
        if: matrix.part == 'executable'

  image-amd64:
    needs: publish
    # Without a condition, a skipped gate would skip this job too.
    if: ${{ !cancelled() && needs.publish.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: linux-x64
          path: dist/release
      - run: packaging/try_release.sh image
      - uses: docker/setup-buildx-action@v4
      - run: packaging/publish.sh image linux/amd64
        env:
          GH_TOKEN: ${{ github.token }}

  # Replaces the image with one for both architectures, so it must run second.
  image-arm64:
    needs: [image-amd64, cross-build]
    if: ${{ !cancelled() && needs.image-amd64.result == 'success' }}
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: linux-x64
          path: dist/release
      - uses: actions/download-artifact@v8
        with:
          name: linux-arm64
          path: dist/release
      - run: packaging/try_release.sh image
      - uses: docker/setup-buildx-action@v4
      - run: packaging/publish.sh image linux/amd64,linux/arm64
        env:
          GH_TOKEN: ${{ github.token }}
