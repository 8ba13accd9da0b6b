{{- $name := include "flowmq.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "flowmq.selector" . }}
spec:
  clusterIP: None
  # Nodes have to find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{ include "flowmq.selector" . }}
  ports:
    - { name: clients, port: 7400 }
    - { name: http, port: 7401 }
    - { name: nodes, port: 7402 }
---
# For clients: routes only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-client
  labels: {{ include "flowmq.selector" . }}
spec:
  selector: {{ include "flowmq.selector" . }}
  ports:
    - { name: clients, port: 7400 }
    - { name: http, port: 7401 }
    {{- range include "flowmq.amqpPorts" . | fromYamlArray }}
    - { name: {{ .name }}, port: {{ .port }} }
    {{- end }}
