{{- $name := include "flowmq.name" . -}}
# While `allow` is true, pods with empty volumes may start a new cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-bootstrap
  annotations:
    # A hook, so that a rollback to the first revision does not allow it again.
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
data:
  allow: {{ include "flowmq.allowsBootstrap" . | quote }}
  # Further pods join these.
  nodes: "{{ if has (int .Values.replicas) (list 1 2) }}1{{ else }}3{{ end }}"
