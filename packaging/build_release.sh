#!/usr/bin/env bash
# Builds one platform's files and the platform-independent files in dist/release, for the
# repository that the release workflow runs in:
#
#   GITHUB_SERVER_URL=https://github.com GITHUB_REPOSITORY=OWNER/NAME packaging/build_release.sh linux-x64
set -euo pipefail
cd "$(dirname "$0")/.."
owner=${GITHUB_REPOSITORY%/*}

deno task release --platforms "${1:?name a platform, such as linux-x64}" \
  --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
  --maintainer "$owner <$owner@users.noreply.github.com>"
