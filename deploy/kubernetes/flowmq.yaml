# A cluster that grows and shrinks by its number of replicas: kubectl scale statefulset flowmq --replicas 5
#
#   - The first three pods begin the cluster, and all later ones join it. Never begin with fewer than three.
#   - A pod that is not wanted any more takes its node out of the cluster before it stops. All others keep their place,
#     whatever restarts them, and at 0 replicas the cluster rests.
#   - Programs in the same namespace connect to flowmq:7400.
#
# Whoever reaches the pods may do everything. To change that, make certificates and a login before the first start:
#
#   flowmq secure init --nodes '*.flowmq.default.svc'
#   kubectl create secret generic flowmq-secure --from-file 'flowmq-secure/*.flowmq.default.svc'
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
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flowmq
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: flowmq }
---
# A pod asks how many replicas are wanted when it stops.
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
  start.sh: |
    set -eu
    set_name=${POD_NAME%-*} ordinal=${POD_NAME##*-}
    host_of() { echo "$set_name-$1.$set_name.$POD_NAMESPACE.svc"; }

    # A node that was removed never comes back: its pod joins with a new one, and not as one of the first three.
    if grep -qs '"standing":"removed"' /data/node/meta; then
      rm -rf /data/node
      touch /data/joins
    fi
    if [ -e /secure/ca.pem ]; then export FLOWMQ_SECURE_DIR=/secure; fi
    if [ "$ordinal" -lt 3 ] && [ ! -e /data/joins ]; then
      set -- --node $((ordinal + 1)) \
        --cluster "1=$(host_of 0):7402,2=$(host_of 1):7402,3=$(host_of 2):7402"
    else
      set -- --join "$(host_of 0):7400,$(host_of 1):7400,$(host_of 2):7400"
    fi
    exec flowmq serve --data /data/node --listen 0.0.0.0:7400 --advertise "$(host_of "$ordinal"):7400" \
      --http 0.0.0.0:7401 --peer 0.0.0.0:7402 "$@"
  stop.sh: |
    if [ -e /secure/ca.pem ]; then export FLOWMQ_SECURE_DIR=/secure; fi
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
    spec:
      serviceAccountName: flowmq
      # A node that leaves waits until others have its shards. All others stop in seconds.
      terminationGracePeriodSeconds: 3600
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: flowmq }
      containers:
        - name: flowmq
          # The image of a release: docs/INSTALL.md, "A container".
          image: ghcr.io/OWNER/NAME:0.4.0
          command: [sh, /scripts/start.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          ports:
            - { name: clients, containerPort: 7400 }
            - { name: http, containerPort: 7401 }
            - { name: nodes, containerPort: 7402 }
          lifecycle:
            preStop:
              exec: { command: [sh, /scripts/stop.sh] }
          # With certificates, both also take scheme: HTTPS.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
          livenessProbe:
            httpGet: { path: /livez, port: http }
            initialDelaySeconds: 60
            periodSeconds: 20
            failureThreshold: 6
          resources:
            requests: { cpu: 500m, memory: 512Mi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: scripts, mountPath: /scripts }
            - { name: secure, mountPath: /secure, readOnly: true }
      volumes:
        - name: scripts
          configMap: { name: flowmq }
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
