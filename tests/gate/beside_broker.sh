#!/usr/bin/env bash
# Usage: beside_broker.sh COMMAND...
#
# Runs a command beside the README's broker, as a new user does. It must leave that broker alone.
set -uo pipefail

is_listening() { (exec 3<> /dev/tcp/127.0.0.1/7400) 2> /dev/null; }
queues() { deno run -A main.ts queue ls --json; }
fail() { echo "error: $*" && cat "$log" && exit 1; }

if is_listening; then
  echo "error: Port 7400 is in use, so the README's broker cannot start. Stop its process."
  exit 1
fi

log=$(mktemp)
# The broker gets its own process group.
set -m
npx -y "deno@$(cat .dvmrc)" task start > "$log" 2>&1 < /dev/null &
broker=$!
set +m
trap 'kill -KILL -- "-$broker" 2> /dev/null; wait 2> /dev/null; rm "$log"' EXIT

for _ in $(seq 180); do
  if is_listening || ! kill -0 "$broker" 2> /dev/null; then break; fi
  sleep 1
done
before=$(queues) || fail "The broker did not start. Its log:"
"$@" || exit
after=$(queues) && [ "$before" = "$after" ] || fail "The tests stopped or changed the broker. Its log:"
