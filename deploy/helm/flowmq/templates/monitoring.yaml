{{- $monitoring := .Values.monitoring -}}
{{- if $monitoring.enabled -}}
{{- $name := include "flowmq.name" . -}}
{{- /* The alerts and the Grafana dashboard tell clusters apart by the job label. */ -}}
{{- $job := printf "%s/%s" .Release.Namespace $name -}}
{{- $endpoints := list (dict "job" $job "path" "/metrics") -}}
{{- if or $monitoring.queues $monitoring.topics -}}
{{- $params := dict "queue" $monitoring.queues "topic" $monitoring.topics -}}
{{- $endpoints = append $endpoints (dict "job" (printf "%s-queues" $job) "path" "/metrics/detailed" "params" $params) -}}
{{- end -}}
{{- if and .Values.tls.enabled (not $monitoring.token.secretName) -}}
{{- fail "monitoring.token.secretName is empty. Name a Secret with a token that has the monitor permission." -}}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $monitoring.labels }}
spec:
  selector:
    matchLabels: {{ include "flowmq.selector" . }}
  podMetricsEndpoints:
    {{- range $endpoints }}
    - port: http
      path: {{ .path }}
      {{- with .params }}
      params: {{ toJson . }}
      {{- end }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ quote .job }} }
        # A pod's address changes when it is replaced.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
      {{- if $.Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ include "flowmq.clientHost" $ }}
        ca:
          secret: {{ include "flowmq.ca" $ }}
      {{- end }}
      {{- with $monitoring.token.secretName }}
      authorization:
        credentials: { name: {{ quote . }}, key: {{ quote $monitoring.token.key }} }
      {{- end }}
    {{- end }}
{{- if $monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $monitoring.labels }}
spec:
  {{- .Files.Get "files/alerts.yml" | replace "job=\"flowmq\"" (printf "job=%q" $job) | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
