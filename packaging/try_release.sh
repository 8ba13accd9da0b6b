#!/usr/bin/env bash
# Installs one part of the release in dist/release on this machine, and smoke-tests it:
#
#   packaging/try_release.sh executable PLATFORM
#   packaging/try_release.sh portable            # flowmq.js, the Deno modules and the npm package
#   packaging/try_release.sh debian              # installs the package with sudo, and starts its service
#   packaging/try_release.sh image
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD
files=$root/dist/release
work=$(mktemp -d)
# On Windows, files may still be open.
trap 'rm -rf "$work" || true' EXIT
cd "$work"

try() {
  bash "$root/packaging/try.sh" "$@"
}

# Runs the code block of docs/guide/install.md that follows a heading.
run_example() {
  local commands
  commands=$(awk -v heading="$1" '
    $0 == heading { isFound = 1 }
    isFound && /^```/ { if (isInside) exit; isInside = 1; next }
    isInside' "$root/docs/guide/install.md")
  bash -euxo pipefail -c "${commands:?docs/guide/install.md has no example under $1}"
}

case "${1:-} ${2:-}" in
  "executable windows-x64")
    unzip "$files/flowmq-windows-x64.zip" -d bin
    try bin/flowmq
    ;;
  "executable "?*)
    if [ "$2" = linux-x64 ]; then
      cp "$files"/flowmq-linux-x64.tar.gz{,.sha256} .
      run_example "## Download the executable"
    fi
    release=file://$files FLOWMQ_DOWNLOADS=file://$files FLOWMQ_INSTALL_DIR=$work/bin \
      run_example "### Install script"
    try bin/flowmq
    ;;
  portable*)
    try deno run -A --no-config "$files/flowmq.js"
    cp "$files"/{client,testing}.{js,d.ts} .
    bash "$root/packaging/try_modules.sh" .
    npm install --prefix npm "$files"/flowmq-flowmq-*.tgz
    try npm/node_modules/.bin/flowmq
    ;;
  debian*)
    sudo apt-get install -y "$files/flowmq_$(dpkg --print-architecture).deb"
    try /usr/bin/flowmq
    sudo systemctl start flowmq
    sudo /usr/bin/flowmq cluster status --secure-dir /var/lib/flowmq/secure
    ;;
  image*)
    docker build --tag tried --file "$root/packaging/Dockerfile" "$files"
    docker run --rm --volume "$root/packaging:/packaging:ro" --entrypoint bash tried \
      /packaging/try.sh /usr/bin/flowmq
    container=$(docker run --detach --rm tried)
    docker exec "$container" sh -c 'for _ in $(seq 30); do flowmq cluster status && exit; sleep 1; done; exit 1'
    docker stop "$container"
    ;;
  *)
    echo "Usage: try_release.sh executable PLATFORM | portable | debian | image" >&2
    exit 2
    ;;
esac
