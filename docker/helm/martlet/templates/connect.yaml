{{- if .Values.connect.enabled }}
{{- $name := include "martlet.name" . }}
{{- $connect := .Values.connect }}
{{- $restUsers := ternary $connect.restUsers list .Values.sasl.enabled }}
{{- $env := list
  (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name")))
  (dict "name" "POD_DOMAIN" "value" (include "martlet.podDomain" .)) }}
{{- $probe := dict "exec" (dict "command" (list "curl" "--fail" "--silent" "--show-error" "--config" "/mnt/runtime/probe")) }}
{{- $container := dict
  "ports" (list (dict "name" "rest" "containerPort" 8083) (dict "name" "metrics" "containerPort" 9404))
  "readinessProbe" (merge $probe .Values.readinessProbe)
  "resources" $connect.resources }}
# Workers forward requests to each other. A StatefulSet gives them names for which the nodes' certificate is valid.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-connect
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
    app.kubernetes.io/component: connect
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ $connect.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "martlet.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: connect
  template:
    {{- include "martlet.clientPod" (dict
      "root" . "component" "connect" "arguments" $restUsers "user" $connect.user "otherUsers" $restUsers
      "config" (include "martlet.connectProperties" .) "env" (concat $env $connect.env) "container" $container
      "mounts" .Values.extraVolumeMounts "volumes" .Values.extraVolumes) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-connect
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "martlet.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: connect
  ports:
    - {name: rest, port: 8083, targetPort: rest}
{{- end }}
