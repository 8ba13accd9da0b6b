{{- $name := include "flowmq.name" . -}}
{{- $allowed := .Values.bootstrap -}}
{{- if eq (toString $allowed) "auto" -}}
  {{- /* An upgrade keeps the permission if the pods never became ready, as with a wrong image. */ -}}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  {{- $current := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-bootstrap" $name) -}}
  {{- $allowed = or (not $set) (and $current (not (dig "status" "readyReplicas" 0 $set))) -}}
{{- end -}}
{{- if $allowed -}}
# While this exists, pods with empty volumes may start a new cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-bootstrap
data:
  allow: "true"
  # Further pods join these.
  nodes: "{{ if has (int .Values.replicas) (list 1 2) }}1{{ else }}3{{ end }}"
{{- end }}
