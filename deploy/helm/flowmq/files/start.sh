set -eu
set_name=${POD_NAME%-*} ordinal=${POD_NAME##*-}
host_of() { echo "$set_name-$1.$set_name.$POD_NAMESPACE.svc"; }

if [ -n "${FLOWMQ_SECURE_DIR:-}" ] && [ ! -e /secure/peer.secret ]; then
  if [ -e /data/node/meta ]; then
    echo "This node has data, but the Secret $set_name-secure is missing. Restore it, or if the cluster has no TLS, see docs/operations/kubernetes.md#clusters-without-tls." >&2
    exit 2
  fi
  echo "Waiting for the Secret $set_name-secure. The pods create it if they may start a new cluster: see docs/operations/kubernetes.md#bootstrap." >&2
  # As process 1, the shell would ignore the signal.
  trap 'exit 0' TERM
  until [ -e /secure/peer.secret ]; do sleep 1; done
fi
# A removed node cannot return, so its pod joins as a new node. The old data is kept: after a mistaken recovery,
# it may be the only copy of some messages.
if grep -qs '"standing":"removed"' /data/node/meta; then
  kept=$(mktemp -d /data/removed-XXXXXX)
  mv /data/node "$kept"
  echo "This node was removed from the cluster. Its data is now in $kept; delete that when it is not needed." >&2
fi
# An empty volume may replace a lost one, so it starts a new cluster only with the operator's permission.
if [ ! -e /data/node/meta ]; then
  rm -f /data/joins /data/single
  if [ "$ordinal" -ge "${INITIAL_NODES:-3}" ] || [ "${ALLOW_BOOTSTRAP:-}" != true ] ||
    [ -n "$(find /data -maxdepth 1 -name 'removed-*')" ]; then
    touch /data/joins
    echo "The volume is empty, so this pod joins the existing cluster. To start a new one, see docs/operations/kubernetes.md." >&2
  elif [ "${INITIAL_NODES:-3}" = 1 ]; then
    # A single node starts without asking its peers, so check that no cluster is serving clients.
    if flowmq ping --server "$set_name-client.$POD_NAMESPACE.svc:7400" --timeout 5s >/dev/null 2>&1; then
      touch /data/joins
    else
      touch /data/single
    fi
  fi
fi
if [ -e /data/single ]; then
  set -- --node 1 --cluster "1=$(host_of 0):7402"
elif [ "$ordinal" -lt 3 ] && [ ! -e /data/joins ]; then
  set -- --node $((ordinal + 1)) \
    --cluster "1=$(host_of 0):7402,2=$(host_of 1):7402,3=$(host_of 2):7402"
else
  set -- --join "$(host_of 0):7400,$(host_of 1):7400,$(host_of 2):7400"
fi
any=0.0.0.0
case ${POD_IP:-} in *:*)
  any='[::]'
  case ${FLOWMQ_AMQP:-} in 0.0.0.0:*) FLOWMQ_AMQP=$any:${FLOWMQ_AMQP#*:} ;; esac
  case ${FLOWMQ_AMQP_PLAINTEXT:-} in 0.0.0.0:*) FLOWMQ_AMQP_PLAINTEXT=$any:${FLOWMQ_AMQP_PLAINTEXT#*:} ;; esac
  ;;
esac
exec flowmq serve --data /data/node --listen "$any:7400" --advertise "$(host_of "$ordinal"):7400" \
  --http "$any:7401" --peer "$any:7402" --trust-peers "$@"
