#!/usr/bin/env bash
# Publishes one part of the release in dist/release:
#
#   packaging/publish.sh release               # creates it, with Linux x64 and the portable files
#   packaging/publish.sh executable PLATFORM
#   packaging/publish.sh debian PLATFORM
#   packaging/publish.sh image linux/amd64[,linux/arm64]
#
# Only the push of the version's tag publishes. Any other run is a dry run, which prints the
# commands. A published file is never replaced, so a failed job can be repeated.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(sed -n 's/^  "version": "\(.*\)",.*/\1/p' deno.json)
tag=v$version
files=dist/release
published=''

fail() {
  echo "publish.sh: $*" >&2
  exit 1
}

is_dry_run() {
  [ "${GITHUB_EVENT_NAME:-}" != push ] || [ "${GITHUB_REF:-}" != "refs/tags/$tag" ]
}

run() {
  if is_dry_run; then echo "dry run: $*"; else "$@"; fi
}

# Sets $published to the names of the release's files, or to the error. An interrupted upload can
# leave a file in another state than "uploaded".
find_published() {
  is_dry_run ||
    published=$(gh release view "$tag" --json assets \
      --jq '.assets[] | select(.state == "uploaded") | .name' 2>&1)
}

verify() {
  local name program=(sha256sum)
  command -v sha256sum >/dev/null || program=(shasum -a 256)
  for name; do
    (cd $files && "${program[@]}" -c "$name.sha256") || fail "$name is missing or damaged"
  done
}

# The checksum goes first, so that a file is never available without it.
upload() {
  local name
  for name; do
    if grep -Fxq "$name" <<<"$published"; then
      echo "$name is already published"
    else
      run gh release upload "$tag" "$files/$name.sha256" --clobber
      run gh release upload "$tag" "$files/$name" --clobber
    fi
  done
}

add_file() {
  verify "$1"
  find_published || fail "cannot read the release $tag: $published"
  upload "$1"
}

# The release stays a draft until it has all of these files.
create_release() {
  verify "$@"
  if is_dry_run || ! find_published; then
    is_dry_run || [[ $published == *"release not found"* ]] ||
      fail "cannot read the release $tag: $published"
    run gh release create "$tag" --draft --verify-tag --title "FlowMQ $version" --generate-notes
  fi
  upload "$@"
  run gh release edit "$tag" --draft=false
}

push_image() {
  local image platform
  for platform in ${1//,/ }; do verify "flowmq_${platform#linux/}.deb"; done
  image=ghcr.io/$(tr '[:upper:]' '[:lower:]' <<<"$GITHUB_REPOSITORY")
  run docker login ghcr.io --username "${GITHUB_ACTOR:-}" --password-stdin <<<"${GH_TOKEN:-}"
  run docker buildx build --push --platform "$1" --tag "$image:$version" --tag "$image:latest" \
    --file packaging/Dockerfile $files
}

case "${1:-} ${2:-}" in
  "release ")
    create_release flowmq-linux-x64.tar.gz install.sh flowmq.js "flowmq-flowmq-$version.tgz" \
      {client,testing}.{js,d.ts}
    ;;
  "executable windows-x64") add_file flowmq-windows-x64.zip ;;
  "executable "?*) add_file "flowmq-$2.tar.gz" ;;
  "debian linux-x64") add_file flowmq_amd64.deb ;;
  "debian linux-arm64") add_file flowmq_arm64.deb ;;
  "image "?*) push_image "$2" ;;
  *) fail "usage: publish.sh release | executable PLATFORM | debian PLATFORM | image PLATFORMS" ;;
esac
