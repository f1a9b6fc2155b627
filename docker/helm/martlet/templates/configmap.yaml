apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "martlet.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
data:
  server.properties: |
    {{- include "martlet.properties" . | nindent 4 }}
  {{- if .Values.connect.enabled }}
  connect.properties: |
    {{- include "martlet.connectProperties" . | nindent 4 }}
  {{- end }}
  {{- (.Files.Glob "files/*").AsConfig | nindent 2 }}
---
# Kubernetes rejects a change of this ConfigMap, and a node does not start if its values differ from this ConfigMap.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "martlet.name" . }}-identity
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
  annotations:
    # Argo CD applies this wave first, and does not apply the other resources after an error.
    argocd.argoproj.io/sync-wave: "-1"
immutable: true
data:
  identity: {{ include "martlet.identity" . | quote }}
