{{- if .Values.backup.url }}
{{- $name := include "martlet.name" . }}
{{- $backup := .Values.backup }}
{{- $servers := list }}
{{- range until (min 3 (int .Values.replicas) | int) }}
{{- $servers = append $servers (printf "%s-%d.%s:9092" $name . (include "martlet.podDomain" $)) }}
{{- end }}
{{- $arguments := list "--bootstrap-server" (join "," $servers) "--to" $backup.url "--http-listener" "0.0.0.0:9404" }}
{{- if $backup.keySecretName }}{{ $arguments = append $arguments "--key-file=/mnt/backup-key/key" }}{{ end }}
# A StatefulSet never runs two pods of the same ordinal, and only one backup may write to a location.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-backup
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
    app.kubernetes.io/component: backup
spec:
  serviceName: {{ $name }}-headless
  replicas: 1
  # With this policy, an update also replaces a pod that fails because of wrong values.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "martlet.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: backup
  template:
    metadata:
      labels:
        {{- include "martlet.selectorLabels" . | nindent 8 }}
        app.kubernetes.io/component: backup
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ .Files.Get "files/backup" | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $key, $value := pick .Values "priorityClassName" "nodeSelector" "tolerations" }}
      {{- if $value }}
      {{- dict $key $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      containers:
        - name: backup
          {{- include "martlet.image" . | nindent 10 }}
          command: {{ concat (list "bash" "/mnt/config/backup") $arguments $backup.arguments | toStrings | toJson }}
          env:
            - {name: SECURITY_PROTOCOL, value: {{ include "martlet.securityProtocol" . | quote }}}
            - {name: SASL_MECHANISM, value: {{ .Values.sasl.mechanism | quote }}}
            - {name: SASL_NODE_USER, value: {{ .Values.sasl.nodeUser | quote }}}
            {{- with $backup.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 9404}
          resources:
            {{- toYaml $backup.resources | nindent 12 }}
          volumeMounts:
            {{- include "martlet.nodeMounts" . | nindent 12 }}
            {{- if $backup.keySecretName }}
            - {name: backup-key, mountPath: /mnt/backup-key, readOnly: true}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: runtime, emptyDir: {medium: Memory, sizeLimit: 8Mi}}
        {{- /* The backup stores nothing here. `martlet backup drill` can use the volume for its temporary cluster. */}}
        - {name: data, emptyDir: {}}
        {{- if .Values.tls.enabled }}
        - {name: tls, secret: {secretName: {{ .Values.tls.secretName | quote }}}}
        {{- end }}
        {{- if .Values.sasl.enabled }}
        - {name: sasl, secret: {secretName: {{ .Values.sasl.secretName | quote }}}}
        {{- end }}
        {{- with $backup.keySecretName }}
        - {name: backup-key, secret: {secretName: {{ . | quote }}}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
