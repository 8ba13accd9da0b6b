{{/* At most 40 characters, which leaves room for the suffixes of Jobs and their pods. */}}
{{- define "flowmq.name" -}}
{{- $scoped := ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) (contains .Chart.Name .Release.Name) -}}
{{- $name := .Values.fullnameOverride | default $scoped -}}
{{- if gt (len $name) 40 -}}
{{- fail (printf "The name %s has more than 40 characters. Set a shorter one with fullnameOverride." $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* The selector of the nodes. It is immutable, and must not match the pods of Jobs. */}}
{{- define "flowmq.selector" -}}
{ app: {{ include "flowmq.name" . }} }
{{- end }}

{{/* "true" or "false". An upgrade keeps the permission if the pods never became ready, as with a wrong image. */}}
{{- define "flowmq.allowsBootstrap" -}}
{{- if eq (toString .Values.bootstrap) "auto" -}}
{{- $name := include "flowmq.name" . -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $wasAllowed := eq (dig "data" "allow" "" (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-bootstrap" $name))) "true" -}}
{{- or (not $set) (and $wasAllowed (not (dig "status" "readyReplicas" 0 $set))) -}}
{{- else -}}
{{- .Values.bootstrap -}}
{{- end -}}
{{- end }}

{{- define "flowmq.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "flowmq.clientHost" -}}
{{ include "flowmq.name" . }}-client.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "flowmq.secureSecret" -}}
{{ .Values.tls.secretName | default (printf "%s-secure" (include "flowmq.name" .)) }}
{{- end }}

{{/* Not empty if the pods of a new cluster create that Secret. */}}
{{- define "flowmq.createsSecret" -}}
{{- if and .Values.tls.enabled (not .Values.tls.secretName) }}true{{ end -}}
{{- end }}

{{/* The Secret and key of the CA certificate, as YAML. */}}
{{- define "flowmq.ca" -}}
{{- with .Values.tls.certificateSecretName -}}
{ name: {{ quote . }}, key: ca.crt }
{{- else -}}
{ name: {{ include "flowmq.secureSecret" . | quote }}, key: ca.pem }
{{- end -}}
{{- end }}

{{/* The AMQP ports, as YAML: a list with the name, number and node variable of each. */}}
{{- define "flowmq.amqpPorts" -}}
{{- if and .Values.amqp.enabled .Values.tls.enabled }}
- { name: amqps, port: 5671, variable: FLOWMQ_AMQP }
{{- if .Values.amqp.plaintext }}
- { name: amqp, port: 5672, variable: FLOWMQ_AMQP_PLAINTEXT }
{{- end }}
{{- else if .Values.amqp.enabled }}
- { name: amqp, port: 5672, variable: FLOWMQ_AMQP }
{{- end }}
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "flowmq.pod" -}}
# Service links would add variables that start with FLOWMQ_, like FlowMQ's own settings.
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* With the pod's defaults, this meets the "restricted" Pod Security Standard. */}}
{{- define "flowmq.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The fields that all containers with the FlowMQ image share. */}}
{{- define "flowmq.container" -}}
image: {{ include "flowmq.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{ include "flowmq.containerSecurity" . }}
{{- end }}

{{/* The variables with which a Job connects. Takes a list of the root context and a token setting. */}}
{{- define "flowmq.clientEnv" -}}
{{- $root := first . -}}
- { name: FLOWMQ_SERVER, value: "{{ include "flowmq.clientHost" $root }}:7400" }
{{- if $root.Values.tls.enabled }}
- { name: FLOWMQ_TLS_CA, value: /client/ca.pem }
{{- end }}
{{- if (last .).secretName }}
- { name: FLOWMQ_TOKEN_FILE, value: /client/token }
{{- end }}
{{- end }}

{{/* The volume for those variables, with the same arguments. It omits the other keys of the Secrets. */}}
{{- define "flowmq.clientVolume" -}}
{{- $root := first . -}}
{{- $token := last . -}}
- name: client
  {{- if or $root.Values.tls.enabled $token.secretName }}
  projected:
    defaultMode: 288
    sources:
      {{- if $root.Values.tls.enabled }}
      {{- $ca := include "flowmq.ca" $root | fromYaml }}
      - secret: { name: {{ quote $ca.name }}, items: [{ key: {{ $ca.key }}, path: ca.pem }] }
      {{- end }}
      {{- with $token.secretName }}
      - secret: { name: {{ quote . }}, items: [{ key: {{ quote $token.key }}, path: token }] }
      {{- end }}
  {{- else }}
  emptyDir: {}
  {{- end }}
{{- end }}
