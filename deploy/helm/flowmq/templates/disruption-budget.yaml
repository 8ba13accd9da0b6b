apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "flowmq.name" . }}
spec:
  maxUnavailable: 1
  # A pod that is not ready must not block the drain of its machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{ include "flowmq.selector" . }}
