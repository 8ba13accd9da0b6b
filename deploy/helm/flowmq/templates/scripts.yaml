apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "flowmq.name" . }}
data:
  secure.sh: |
    {{- .Files.Get "files/secure.sh" | trim | nindent 4 }}
  start.sh: |
    {{- .Files.Get "files/start.sh" | trim | nindent 4 }}
  stop.sh: |
    {{- .Files.Get "files/stop.sh" | trim | nindent 4 }}
