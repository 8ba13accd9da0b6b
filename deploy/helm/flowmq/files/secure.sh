# Only a new cluster gets new secrets. They would lock out the clients and the other nodes of an existing one.
if [ -e /secure/peer.secret ] || [ -e /data/node/meta ] || [ "${ALLOW_BOOTSTRAP:-}" != true ]; then exit 0; fi
exec flowmq kubernetes secure "${POD_NAME%-*}"
