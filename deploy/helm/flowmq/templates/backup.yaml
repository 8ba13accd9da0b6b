{{- $backup := .Values.backup -}}
{{- if $backup.enabled -}}
{{- $name := printf "%s-backup" (include "flowmq.name" .) -}}
{{- if and .Values.tls.enabled (not $backup.token.secretName) -}}
{{- fail "backup.token.secretName is empty. Name a Secret with a token that has the backup permission." -}}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
data:
  backup-to-s3.sh: |
    {{- .Files.Get "files/backup-to-s3.sh" | trim | nindent 4 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A hung backup would block all later ones.
      activeDeadlineSeconds: {{ int $backup.timeoutSeconds }}
      template:
        metadata:
          labels: { app: {{ $name }} }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- with $backup.serviceAccountName }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          {{- include "flowmq.pod" . | nindent 10 }}
          # The script needs both programs, and only rclone is statically linked.
          initContainers:
            - name: rclone
              image: {{ quote $backup.rcloneImage }}
              {{- include "flowmq.containerSecurity" . | nindent 14 }}
              command: [cp, /usr/local/bin/rclone, /etc/ssl/certs/ca-certificates.crt, /tools]
              resources:
                {{- toYaml .Values.jobResources | nindent 16 }}
              volumeMounts:
                - { name: tools, mountPath: /tools }
          containers:
            - name: backup
              {{- include "flowmq.container" . | nindent 14 }}
              command: [sh, /scripts/backup-to-s3.sh]
              args:
                - {{ required "backup.destination is empty. Set it to an rclone path, such as s3:my-bucket/flowmq." $backup.destination | quote }}
                - "{{ int $backup.keep }}"
              env:
                {{- include "flowmq.clientEnv" (list . $backup.token) | nindent 16 }}
                - { name: PATH, value: "/tools:/usr/bin:/bin" }
                - { name: SSL_CERT_FILE, value: /tools/ca-certificates.crt }
                - { name: RCLONE_CONFIG, value: /dev/null }
              {{- with $backup.rcloneSecretName }}
              envFrom:
                - secretRef: { name: {{ quote . }} }
              {{- end }}
              resources:
                {{- toYaml .Values.jobResources | nindent 16 }}
              volumeMounts:
                - { name: client, mountPath: /client, readOnly: true }
                - { name: scripts, mountPath: /scripts }
                - { name: tools, mountPath: /tools, readOnly: true }
          volumes:
            {{- include "flowmq.clientVolume" (list . $backup.token) | nindent 12 }}
            - name: scripts
              configMap: { name: {{ $name }} }
            - name: tools
              emptyDir: {}
{{- end }}
