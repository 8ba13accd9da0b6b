{{- $definitions := .Values.definitions -}}
{{- if and $definitions.content (gt (int .Values.replicas) 0) -}}
{{- $name := printf "%s-definitions" (include "flowmq.name" .) -}}
{{- /* JSON is valid YAML, and --prune accepts it as a complete file. */ -}}
{{- $text := ternary $definitions.content (toPrettyJson $definitions.content) (kindIs "string" $definitions.content) -}}
{{- if and (fromYaml $text).users (not .Values.tls.enabled) -}}
{{- fail "The definitions have users, but tls.enabled is false. Enable it: in a cluster with users, pods need its peer secret to join and leave." -}}
{{- end -}}
{{- $token := $definitions.token -}}
{{- if and .Values.tls.enabled (not $token.secretName) -}}
{{- $token = dict "secretName" (include "flowmq.secureSecret" .) "key" "admin.token" -}}
{{- if lookup "v1" "Secret" .Release.Namespace $token.secretName | dig "data" "admin.token" "" | b64dec | hasPrefix "sha256:" -}}
{{- fail (printf "admin.token in the Secret %s is only a hash, as from a second flowmq secure init. Replace it with flowmq-secure/admin.token, or set definitions.token." $token.secretName) -}}
{{- end -}}
{{- end -}}
# Definitions can contain the hashes of tokens and passwords.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
data:
  definitions.yaml: {{ b64enc $text }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- if $definitions.hook }}
  name: {{ $name }}
  annotations:
    # Not after a rollback, which would restore deleted users and revoked tokens.
    helm.sh/hook: post-install,post-upgrade
    # A failed Job stays, for its log.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  {{- else }}
  # A Job is immutable and runs once, so any change needs a new name.
  name: {{ $name }}-{{ list .Values .Chart.Version .Release.Revision | toJson | sha256sum | trunc 8 }}
  {{- end }}
spec:
  # Retries cover a cluster that is still starting. Exit code 2 is an invalid file, and 5 a rejected one.
  backoffLimit: 10
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: { operator: In, values: [2, 5] }
  template:
    metadata:
      labels: { app: {{ $name }} }
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "flowmq.pod" . | nindent 6 }}
      containers:
        - name: definitions
          {{- include "flowmq.container" . | nindent 10 }}
          args: [definitions, apply, /definitions/definitions.yaml, --timeout=2m{{ if $definitions.prune }}, --prune{{ end }}{{ if $definitions.acceptLoss }}, --accept-loss{{ end }}]
          env:
            {{- include "flowmq.clientEnv" (list . $token) | nindent 12 }}
          resources:
            {{- toYaml .Values.jobResources | nindent 12 }}
          volumeMounts:
            - { name: client, mountPath: /client, readOnly: true }
            - { name: definitions, mountPath: /definitions }
            {{- if $definitions.secretName }}
            - { name: secrets, mountPath: /secrets, readOnly: true }
            {{- end }}
      volumes:
        {{- include "flowmq.clientVolume" (list . $token) | nindent 8 }}
        - name: definitions
          secret: { secretName: {{ $name }}, defaultMode: 288 }
        {{- with $definitions.secretName }}
        - name: secrets
          secret: { secretName: {{ quote . }}, defaultMode: 288 }
        {{- end }}
{{- end }}
