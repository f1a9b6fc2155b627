{{- if .Values.backup.url }}
{{- $name := include "martlet.name" . }}
{{- $backup := .Values.backup }}
{{- $arguments := list
  "--bootstrap-server" (include "martlet.bootstrapServers" .) "--to" $backup.url "--http-listener" "0.0.0.0:9404" }}
{{- /* The backup stores nothing in `data`. `martlet backup drill` can use the volume for its temporary cluster. */}}
{{- $mounts := list (dict "name" "data" "mountPath" "/var/lib/kafka/data") }}
{{- $volumes := list (dict "name" "data" "emptyDir" dict) }}
{{- with $backup.keySecretName }}
{{- $arguments = append $arguments "--key-file=/mnt/backup-key/key" }}
{{- $mounts = append $mounts (dict "name" "backup-key" "mountPath" "/mnt/backup-key" "readOnly" true) }}
{{- $volumes = append $volumes (dict "name" "backup-key" "secret" (dict "secretName" .)) }}
{{- end }}
{{- $container := dict "ports" (list (dict "name" "metrics" "containerPort" 9404)) "resources" $backup.resources }}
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
    {{- include "martlet.clientPod" (dict
      "root" . "component" "backup" "arguments" (concat $arguments $backup.arguments) "user" .Values.sasl.nodeUser
      "env" $backup.env "container" $container
      "mounts" (concat $mounts .Values.extraVolumeMounts) "volumes" (concat $volumes .Values.extraVolumes)) | nindent 4 }}
{{- end }}
