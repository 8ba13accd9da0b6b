#!/bin/sh
# Installs the FlowMQ executable for the current user, or system-wide if run as root:
#
#   curl -fsSL RELEASES/latest/download/install.sh | sh
#
# FLOWMQ_INSTALL_DIR sets the target directory, and FLOWMQ_DOWNLOADS the base URL of the release files.
set -eu

# `deno task release` fills in this release's download URL.
released=

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

find_archive() {
  case "$(uname -s)" in
    Linux) system=linux ;;
    Darwin) system=macos ;;
    *) fail "no prebuilt executable for $(uname -s): see docs/guide/install.md for alternatives" ;;
  esac
  case "$(uname -m)" in
    x86_64 | amd64) processor=x64 ;;
    aarch64 | arm64) processor=arm64 ;;
    *) fail "no prebuilt executable for $(uname -m): see docs/guide/install.md for alternatives" ;;
  esac
  if [ $system = linux ] && ldd --version 2>&1 | grep -qi musl; then
    fail "the executable requires glibc, but this system uses musl: see docs/guide/install.md for alternatives"
  fi
  archive=flowmq-$system-$processor.tar.gz
}

# Downloads the file $1, and fails with the message $2 if the release does not have it.
download() {
  if command -v curl >/dev/null; then
    curl -fsSL -o "$work/$1" "$downloads/$1" 2>"$work/errors" && return
  elif command -v wget >/dev/null; then
    wget -O "$work/$1" "$downloads/$1" 2>"$work/errors" && return
  else
    fail "curl or wget is required"
  fi
  if grep -Eq ' 404($|[ :])' "$work/errors"; then fail "cannot download $downloads/$1: $2"; fi
  cat "$work/errors" >&2
  fail "cannot download $downloads/$1"
}

check_sum() {
  wanted=$(awk -v name="$archive" '$2 == name { print $1 }' "$work/$archive.sha256")
  if command -v sha256sum >/dev/null; then
    found=$(sha256sum "$work/$archive")
  else
    found=$(shasum -a 256 "$work/$archive")
  fi
  [ "${found%% *}" = "$wanted" ] ||
    fail "checksum mismatch for $archive: got SHA-256 ${found%% *}, expected ${wanted:-an entry in $archive.sha256}"
}

# Wrapped in a function, so that a truncated download of this script does nothing.
main() {
  downloads=${FLOWMQ_DOWNLOADS:-$released}
  [ -n "$downloads" ] || fail "set FLOWMQ_DOWNLOADS to the base URL of the release files"
  if [ "$(id -u)" = 0 ]; then directory=/usr/local/bin; else directory=$HOME/.local/bin; fi
  directory=${FLOWMQ_INSTALL_DIR:-$directory}
  find_archive

  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  # A checksum is published before its file, so it exists once the archive does.
  download "$archive" "this release has no executable for $system-$processor. A platform is published only after its checks pass: see docs/guide/install.md for alternatives"
  download "$archive.sha256" "the archive has no checksum, so it was not installed"
  check_sum

  mkdir -p "$directory"
  tar -xzf "$work/$archive" -C "$work" flowmq
  # Rename within the directory: a running node keeps its file, and the new one appears atomically.
  cp "$work/flowmq" "$directory/.flowmq.new"
  mv -f "$directory/.flowmq.new" "$directory/flowmq"

  "$directory/flowmq" version
  echo "installed as $directory/flowmq"
  case ":$PATH:" in
    *":$directory:"*) ;;
    *) echo "to add it to your PATH: export PATH=\"$directory:\$PATH\"" ;;
  esac
}

main
