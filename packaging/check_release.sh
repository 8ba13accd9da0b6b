#!/usr/bin/env bash
# Checks that the checkout can be tagged as it is. The release workflow requires nothing else of a
# commit besides the gate, and tests/packaging/release_test.ts runs this script in CI.
#
#   packaging/check_release.sh [TAG]
#
# A development version, such as 1.2.0-dev, accepts no tag, and needs no finished changelog.
set -euo pipefail
cd "$(dirname "$0")/.."
tag=${1:-}
version=$(sed -n 's/^  "version": "\(.*\)",$/\1/p' deno.json)
status=0

problem() {
  echo "$*" >&2
  status=1
}

expect_line() {
  sed 's/^ *//' "$1" | grep -Fx -- "$2" >/dev/null || problem "$1 lacks the version in deno.json. Write: $2"
}

expect_line package.json "\"version\": \"$version\","
expect_line format/release/version.ts "export const version = \"$version\";"
expect_line deploy/helm/flowmq/Chart.yaml "version: $version"
expect_line deploy/helm/flowmq/Chart.yaml "appVersion: $version"
grep -q "image: .*:$version\$" deploy/kubernetes/flowmq.yaml ||
  problem "deploy/kubernetes/flowmq.yaml does not use the image of $version. Run: deno task manifest"

if [[ $version == *-* ]]; then
  [ -z "$tag" ] || problem "$version is a development version. See \"Releasing\" in CONTRIBUTING.md."
  exit $status
fi

[ "${tag:-v$version}" = "v$version" ] || problem "The tag is $tag, but deno.json has the version $version."

heading=$(awk -v version="$version" '$1 == "##" && $2 == version' CHANGELOG.md)
if [ -z "$heading" ] || grep -qi unreleased <<<"$heading"; then
  problem "CHANGELOG.md has no finished section for $version. Use the heading: ## $version"
fi

while read -r mention; do
  [[ $mention == *-"$version".tgz ]] || problem "$mention names another version than $version."
done < <(grep -EHno 'flowmq-flowmq-[0-9.]+tgz' README.md docs/guide/install.md)

exit $status
