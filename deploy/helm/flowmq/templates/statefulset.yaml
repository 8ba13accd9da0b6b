{{- $name := include "flowmq.name" . -}}
{{- $amqpPorts := include "flowmq.amqpPorts" . | fromYamlArray -}}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled -}}
{{- if and (not .Values.tls.enabled) (or .Values.tls.secretName .Values.tls.certificateSecretName) -}}
{{- fail "A TLS Secret is set, but tls.enabled is false. Set it to true, or remove the Secret's name." -}}
{{- end -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "template" "spec" "containers" list | toJson -}}
{{- if and (not .Values.tls.enabled) (contains "\"scheme\":\"HTTPS\"" $running) -}}
{{- fail "The running cluster uses TLS, but tls.enabled is false. Pass your values again, with -f or --reuse-values." -}}
{{- end -}}
{{- $createsSecret := include "flowmq.createsSecret" . -}}
{{- if and $createsSecret (contains "\"scheme\":\"HTTP\"" $running) -}}
{{- fail "The running cluster has no TLS, and its clients would be locked out. Set tls.enabled to false to keep it open, or secure it: see docs/operations/kubernetes.md#clusters-without-tls." -}}
{{- end -}}
{{- if and .Values.amqp.plaintext (not .Values.amqp.enabled) -}}
{{- fail "amqp.plaintext is true, but amqp.enabled is false. Set it to true." -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.replicas }}
  # The first three wait for each other.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{ include "flowmq.selector" . }}
  template:
    metadata:
      labels: {{ include "flowmq.selector" . }}
      annotations:
        # Otherwise kubectl exec and kubectl logs print which container they chose.
        kubectl.kubernetes.io/default-container: flowmq
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      # A leaving node waits until its shards are handed over. Any other stop takes seconds.
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- include "flowmq.pod" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        # Enforced: pods share a machine only if there are fewer machines than pods.
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{ include "flowmq.selector" . }}
        # DoNotSchedule would exclude machines without a zone label.
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "flowmq.selector" . }}
      {{- if $createsSecret }}
      initContainers:
        - name: secure
          {{- include "flowmq.container" . | nindent 10 }}
          command: [sh, /scripts/secure.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: ALLOW_BOOTSTRAP
              valueFrom: { configMapKeyRef: { name: {{ $name }}-bootstrap, key: allow, optional: true } }
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data, readOnly: true }
            - { name: scripts, mountPath: /scripts }
            - { name: secure, mountPath: /secure, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      {{- end }}
      containers:
        - name: flowmq
          {{- include "flowmq.container" . | nindent 10 }}
          command: [sh, /scripts/start.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: ALLOW_BOOTSTRAP
              valueFrom: { configMapKeyRef: { name: {{ $name }}-bootstrap, key: allow, optional: true } }
            - name: INITIAL_NODES
              valueFrom: { configMapKeyRef: { name: {{ $name }}-bootstrap, key: nodes, optional: true } }
            # Overrides the image's /data, so that commands run with kubectl exec find the data.
            - { name: FLOWMQ_DATA, value: /data/node }
            {{- if .Values.tls.enabled }}
            - { name: FLOWMQ_SECURE_DIR, value: /secure }
            {{- end }}
            {{- if or (not .Values.tls.enabled) .Values.amqp.plaintext }}
            - { name: FLOWMQ_INSECURE, value: "true" }
            {{- end }}
            {{- range $amqpPorts }}
            - { name: {{ .variable }}, value: "0.0.0.0:{{ .port }}" }
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: clients, containerPort: 7400 }
            - { name: http, containerPort: 7401 }
            - { name: nodes, containerPort: 7402 }
            {{- range $amqpPorts }}
            - { name: {{ .name }}, containerPort: {{ .port }} }
            {{- end }}
          lifecycle:
            preStop:
              exec: { command: [sh, /scripts/stop.sh] }
          # /livez may take 5 s. Without a grace period of its own, a failed probe would wait as long as the pod's.
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 90
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 5
          # The node reads its memory limit from here. Raise it if flowmq_state_bytes nears its limit.
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: scripts, mountPath: /scripts }
            - { name: secure, mountPath: /secure, readOnly: true }
      volumes:
        - name: scripts
          configMap: { name: {{ $name }} }
        {{- if $createsSecret }}
        - name: tmp
          emptyDir: { medium: Memory }
        {{- end }}
        - name: secure
          {{- if not .Values.tls.enabled }}
          emptyDir: {}
          {{- else if .Values.tls.certificateSecretName }}
          # 288 is 0440: for the group of the node.
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: {{ quote .Values.tls.certificateSecretName }}
                  items:
                    - { key: ca.crt, path: ca.pem }
                    - { key: tls.crt, path: node.pem }
                    - { key: tls.key, path: node.key }
              - secret:
                  name: {{ include "flowmq.secureSecret" $ }}
                  optional: {{ not (empty $createsSecret) }}
                  items:
                    - { key: peer.secret, path: peer.secret }
                    - { key: admin.token, path: admin.token }
          {{- else }}
          # 288 is 0440: for the group of the node.
          secret: { secretName: {{ include "flowmq.secureSecret" . }}, optional: {{ not (empty $createsSecret) }}, defaultMode: 288 }
          {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
