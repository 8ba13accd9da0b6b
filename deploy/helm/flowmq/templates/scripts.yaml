apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "flowmq.name" . }}
data:
  start.sh: |
    {{- .Files.Get "files/start.sh" | trim | nindent 4 }}
  stop.sh: |
    {{- .Files.Get "files/stop.sh" | trim | nindent 4 }}
