# A FlowMQ cluster that grows and shrinks with its replica count. Requires Kubernetes 1.27 or later.
# See docs/operations/kubernetes.md. Fill in your image, and for the first start run:
#
#   kubectl create configmap flowmq-bootstrap --from-literal allow=true
#   kubectl apply -f flowmq.yaml
#   kubectl wait statefulset flowmq --for jsonpath='{.status.readyReplicas}'=3 --timeout 10m
#   kubectl delete configmap flowmq-bootstrap
#
# The pods create the Secret flowmq-secure, with the CA certificate (ca.pem) and the first admin token:
#
#   kubectl exec flowmq-0 -- cat /secure/admin.token
#
# Clients in the same namespace connect with TLS to flowmq-client:7400, or to port 7401 for HTTP and SQS.
# For RabbitMQ clients, set FLOWMQ_AMQP to 0.0.0.0:5671, and add that port to the Service flowmq-client.
#
# Generated from deploy/helm/flowmq by `deno task manifest` (e44b4f8881fdca3e).
---
apiVersion: v1
kind: Service
metadata:
  name: flowmq
  labels: { app: flowmq }
spec:
  clusterIP: None
  # Nodes have to find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: flowmq }
  ports:
    - { name: clients, port: 7400 }
    - { name: http, port: 7401 }
    - { name: nodes, port: 7402 }
---
# For clients: routes only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: flowmq-client
  labels: { app: flowmq }
spec:
  selector: { app: flowmq }
  ports:
    - { name: clients, port: 7400 }
    - { name: http, port: 7401 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flowmq
spec:
  maxUnavailable: 1
  # A pod that is not ready must not block the drain of its machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app: flowmq }
---
# Lets a stopping pod read the desired replica count.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: flowmq
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: flowmq
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [flowmq]
    verbs: [get]
  # The pods of a new cluster create its Secret. They cannot read or change any Secret through the API.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: flowmq
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: flowmq
subjects:
  - kind: ServiceAccount
    name: flowmq
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: flowmq
data:
  secure.sh: |
    # Only a new cluster gets new secrets. They would lock out the clients and the other nodes of an existing one.
    if [ -e /secure/peer.secret ] || [ -e /data/node/meta ] || [ "${ALLOW_BOOTSTRAP:-}" != true ]; then exit 0; fi
    exec flowmq kubernetes secure "${POD_NAME%-*}"
  start.sh: |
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
  stop.sh: |
    exec flowmq kubernetes stop "$POD_NAME"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: flowmq
spec:
  serviceName: flowmq
  replicas: 3
  # The first three wait for each other.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app: flowmq }
  template:
    metadata:
      labels: { app: flowmq }
      annotations:
        # Otherwise kubectl exec and kubectl logs print which container they chose.
        kubectl.kubernetes.io/default-container: flowmq
    spec:
      serviceAccountName: flowmq
      # A leaving node waits until its shards are handed over. Any other stop takes seconds.
      terminationGracePeriodSeconds: 600
      # Service links would add variables that start with FLOWMQ_, like FlowMQ's own settings.
      enableServiceLinks: false
      securityContext:
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 7400
        runAsNonRoot: true
        runAsUser: 7400
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        # Enforced: pods share a machine only if there are fewer machines than pods.
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: flowmq }
        # DoNotSchedule would exclude machines without a zone label.
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: flowmq }
      initContainers:
        - name: secure
          image: ghcr.io/OWNER/NAME:0.8.0
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          command: [sh, /scripts/secure.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: ALLOW_BOOTSTRAP
              valueFrom: { configMapKeyRef: { name: flowmq-bootstrap, key: allow, optional: true } }
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - { name: data, mountPath: /data, readOnly: true }
            - { name: scripts, mountPath: /scripts }
            - { name: secure, mountPath: /secure, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      containers:
        - name: flowmq
          image: ghcr.io/OWNER/NAME:0.8.0
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          command: [sh, /scripts/start.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: ALLOW_BOOTSTRAP
              valueFrom: { configMapKeyRef: { name: flowmq-bootstrap, key: allow, optional: true } }
            - name: INITIAL_NODES
              valueFrom: { configMapKeyRef: { name: flowmq-bootstrap, key: nodes, optional: true } }
            # Overrides the image's /data, so that commands run with kubectl exec find the data.
            - { name: FLOWMQ_DATA, value: /data/node }
            - { name: FLOWMQ_SECURE_DIR, value: /secure }
          ports:
            - { name: clients, containerPort: 7400 }
            - { name: http, containerPort: 7401 }
            - { name: nodes, containerPort: 7402 }
          lifecycle:
            preStop:
              exec: { command: [sh, /scripts/stop.sh] }
          # /livez may take 5 s. Without a grace period of its own, a failed probe would wait as long as the pod's.
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 90
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          # The node reads its memory limit from here. Raise it if flowmq_state_bytes nears its limit.
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: scripts, mountPath: /scripts }
            - { name: secure, mountPath: /secure, readOnly: true }
      volumes:
        - name: scripts
          configMap: { name: flowmq }
        - name: tmp
          emptyDir: { medium: Memory }
        - name: secure
          # 288 is 0440: for the group of the node.
          secret: { secretName: flowmq-secure, optional: true, defaultMode: 288 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
