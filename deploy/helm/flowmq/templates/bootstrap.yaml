{{- $name := include "flowmq.name" . -}}
{{- /* The volumes of an earlier, smaller installation have a cluster that the further pods must join. */ -}}
{{- $hasFirst := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) -}}
{{- $hasThird := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-2" $name) -}}
{{- $isSmall := or (has (int .Values.replicas) (list 1 2)) (and $hasFirst (not $hasThird)) -}}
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
  nodes: "{{ if $isSmall }}1{{ else }}3{{ end }}"
