#!/usr/bin/env bash
# Checks that the checkout can be tagged as it is. The release workflow requires nothing else of a
# commit besides the gate, and tests/packaging/release_test.ts runs this script in CI.
#
#   packaging/check_release.sh [TAG]
#
# A development version, such as 0.8.0-dev, accepts no tag. It needs neither a finished changelog
# nor a kept client.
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

# Users' lock files contain the checksums of the clients that were kept at a tag.
for released in $(git tag --list 'v[0-9]*'); do
  for file in $(git ls-tree --name-only "$released" "packaging/released/${released#v}".{js,d.ts}); do
    git diff --quiet "$released" -- "$file" ||
      problem "$file has changed since its release. Run: git checkout $released -- packaging/released"
  done
done

if [[ $version == *-* ]]; then
  [ -z "$tag" ] || problem "$version is a development version. See \"Releasing\" in CONTRIBUTING.md."
  exit $status
fi

[ "${tag:-v$version}" = "v$version" ] || problem "The tag is $tag, but deno.json has the version $version."

heading=$(awk -v version="$version" '$1 == "##" && $2 == version' CHANGELOG.md)
if [ -z "$heading" ] || grep -qi unreleased <<<"$heading"; then
  problem "CHANGELOG.md has no finished section for $version. Use the heading: ## $version"
fi

# Other pages name earlier clients on purpose.
while read -r mention; do
  [[ $mention == *[-/]"$version".* ]] || problem "$mention names another version than $version."
done < <(grep -EHno '(flowmq-flowmq-|/client/)[0-9.]+(tgz|js)' \
  README.md docs/guide/install.md docs/operations/security.md)

deno run --quiet --allow-all --no-lock packaging/client_module.ts --keep --check || status=1
exit $status
