{{- if .Values.apply.files }}
{{- $name := include "martlet.name" . }}
{{- $apply := .Values.apply }}
{{- $filesName := printf "%s-resources-%s" $name (toJson $apply.files | sha256sum | trunc 8) }}
{{- $mounts := list (dict "name" "resources" "mountPath" "/mnt/resources" "readOnly" true) }}
{{- $volumes := list (dict "name" "resources" "secret" (dict "secretName" $filesName)) }}
{{- range $index, $secret := $apply.secretNames }}
{{- $volume := printf "secret-%d" $index }}
{{- $mounts = append $mounts (dict "name" $volume "mountPath" (print "/mnt/secrets/" $secret) "readOnly" true) }}
{{- $volumes = append $volumes (dict "name" $volume "secret" (dict "secretName" $secret)) }}
{{- end }}
{{- $arguments := $apply.arguments }}
{{- if $apply.secretNames }}{{ $arguments = append $arguments "--secrets-dir=/mnt/secrets" }}{{ end }}
{{- $pod := include "martlet.clientPod" (dict
  "root" . "component" "apply" "arguments" $arguments "user" .Values.sasl.nodeUser
  "env" (list (dict "name" "BOOTSTRAP_SERVER" "value" (printf "%s:9092" (include "martlet.serviceHost" .))))
  "container" (dict "resources" $apply.resources) "spec" (dict "restartPolicy" "Never")
  "mounts" $mounts "volumes" $volumes) }}
# The files are stored in a Secret, because they may contain Secret resources with passwords.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $filesName }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
data:
  {{- range $file, $content := $apply.files }}
  {{ $file }}.yaml: {{ b64enc $content | quote }}
  {{- end }}
---
# A Job cannot be changed, so each change and each Helm revision gets a Job with a new name. A hook would run only after
# all pods are ready, but the Connect workers can become ready only after this Job has created their ACLs.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-apply-{{ print $pod .Release.Revision | sha256sum | trunc 8 }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
    app.kubernetes.io/component: apply
spec:
  backoffLimit: {{ int $apply.backoffLimit }}
  activeDeadlineSeconds: {{ int $apply.activeDeadlineSeconds }}
  template:
    {{- $pod | nindent 4 }}
{{- end }}
