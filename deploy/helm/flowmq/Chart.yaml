apiVersion: v2
name: flowmq
description: A replicated message queue
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.27.0-0"
