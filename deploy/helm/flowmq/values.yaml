# The settings of the FlowMQ chart. docs/operations/kubernetes.md has examples.

# The name of the StatefulSet, and the prefix of all other names. Default: RELEASE-flowmq, or the release name if it
# contains "flowmq".
fullnameOverride: ""

image:
  # The image of a release: docs/operations/packages.md, "Docker".
  repository: ghcr.io/OWNER/NAME
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Nodes join and leave the cluster as this changes. 0 stops the cluster and keeps its members.
replicas: 3

# Whether empty volumes may start a new cluster. "auto" allows it from the installation until the first upgrade of a
# running cluster. Tools that only render the chart, such as Argo CD, need false after the first start.
bootstrap: auto

# One volume per pod. Kubernetes does not allow changing these after the installation.
storage:
  size: 20Gi
  # Default: the cluster's default class.
  className: ""

# A node reads its memory limit from here. Raise it if flowmq_state_bytes nears its limit.
resources:
  requests: { cpu: 500m, memory: 1Gi }
  limits: { memory: 2Gi }

# Further variables of the nodes, such as { name: FLOWMQ_LOG_FORMAT, value: json }.
env: []

# The time for a node to leave on a scale-down. That takes seconds, unless it must wait for another node to catch up.
# Kubernetes can take half of this time to delete the namespace.
terminationGracePeriodSeconds: 600

podAnnotations: {}
priorityClassName: ""
affinity: {}
# These three also apply to the Jobs.
nodeSelector: {}
tolerations: []
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 7400
  runAsGroup: 7400
  fsGroup: 7400
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

# TLS and authentication, for clients and between the nodes.
tls:
  # false runs the nodes with --insecure: every pod that can reach them has full access.
  enabled: true
  # An existing Secret with a node's files from `flowmq secure init`. Default: NAME-secure, which the pods of a new
  # cluster create.
  secretName: ""
  # An existing Secret with tls.crt, tls.key and ca.crt, as from cert-manager. The first Secret then needs only
  # peer.secret and admin.token.
  certificateSecretName: ""

amqp:
  # Serve RabbitMQ clients: on port 5671, or without TLS on 5672.
  enabled: false
  # With TLS, also serve unencrypted AMQP on 5672. For that, the nodes run with --insecure.
  plaintext: false

# A Job that runs `flowmq definitions apply`.
definitions:
  # The definitions as YAML, or as the text of a file (--set-file). Empty: no Job.
  content: null
  # Delete objects that the definitions omit.
  prune: false
  # Apply settings that can delete stored messages, and imports from RabbitMQ that can lose some. Set it for one upgrade.
  acceptLoss: false
  # An existing Secret whose keys the definitions can read, as in `secret: { file: /secrets/KEY }`.
  secretName: ""
  # An existing Secret with an admin token. Default: the first admin token, from tls.secretName.
  token: { secretName: "", key: token }
  # Run as a Helm hook, after all pods of the release are ready if Helm waits for them. Use false if some of those pods
  # need the definitions to become ready.
  hook: true

# A CronJob that uploads backups with rclone.
backup:
  enabled: false
  schedule: "0 * * * *"
  # An rclone path, such as s3:my-bucket/flowmq.
  destination: ""
  # The number of backups to keep.
  keep: 48
  # A backup that takes longer fails.
  timeoutSeconds: 3600
  # An existing Secret with rclone's variables, such as RCLONE_CONFIG_S3_TYPE.
  rcloneSecretName: ""
  # The Job copies the rclone executable and the CA certificates from this image.
  rcloneImage: docker.io/rclone/rclone:1.73.3
  # An existing Secret with a token that has the `backup` permission. Required with TLS.
  token: { secretName: "", key: token }
  # For workload identity. Default: the namespace's default account.
  serviceAccountName: ""

# The resources of the definitions and backup Jobs.
jobResources:
  requests: { cpu: 100m, memory: 256Mi }

# A PodMonitor and a PrometheusRule, for the Prometheus Operator.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects both.
  labels: {}
  # Include the alert rules.
  alerts: true
  # Patterns of the queues and topics that get metrics of their own.
  queues: []
  topics: []
  # An existing Secret with a token that has the `monitor` permission. Required with TLS.
  token: { secretName: "", key: token }
