#!/bin/sh
# The `flowmq` command of the image, for `docker run` and `docker exec`.
set -eu
if [ "${1:-}" = serve ]; then
  shift
  case " $* " in
    *" --help "* | *" -h "*) ;;
    *) /usr/bin/flowmq secure prepare "$@" ;;
  esac
  exec /usr/bin/flowmq serve "$@"
fi
if [ -e "${FLOWMQ_DATA:-}/secure/ca.pem" ]; then
  export FLOWMQ_SECURE_DIR="${FLOWMQ_SECURE_DIR:-$FLOWMQ_DATA/secure}"
fi
exec /usr/bin/flowmq "$@"
