{{- include "martlet.check" . -}}
{{- $name := include "martlet.name" . -}}
# Gives each pod a stable DNS name.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # The nodes must reach each other before they can become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "martlet.selectorLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 9092}
    - {name: controller, port: 9093}
    - {name: internal, port: 9094}
    - {name: metrics, port: 9404}
---
# The address of the bootstrap servers, the console and the schema registry. It leads to any ready broker.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
spec:
  # A console session exists on one broker only.
  sessionAffinity: ClientIP
  selector:
    {{- include "martlet.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - {name: client, port: 9092, targetPort: client}
    {{- if include "martlet.exposesConsole" . }}
    - {name: console, port: 9644, targetPort: http}
    {{- end }}
    {{- if .Values.schemaRegistry.enabled }}
    - {name: registry, port: 8081, targetPort: registry}
    {{- end }}
{{- if .Values.external.enabled }}
{{- range $ordinal := until (int .Values.replicas) }}
{{- $port := index $.Values.external.addresses $ordinal | splitList ":" | last | int }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $ordinal }}-external
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "martlet.labels" $ | nindent 4 }}
  {{- with $.Values.external.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $.Values.external.serviceType }}
  # A broker can become a leader before the readiness probe notices that it is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "martlet.selectorLabels" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $ordinal }}
  ports:
    - name: external
      port: {{ $port }}
      targetPort: external
      {{- if eq $.Values.external.serviceType "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
{{- end }}
{{- end }}
