{{- $name := include "martlet.name" . }}
{{- $labels := include "martlet.labels" . | fromYaml | merge (deepCopy .Values.metrics.labels) }}
{{- if .Values.metrics.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "martlet.selectorLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      path: /metrics
      interval: {{ .Values.metrics.podMonitor.interval }}
      relabelings:
        # A pod keeps its name when its address changes.
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        # The labels that Strimzi's dashboards select by. The operator adds `namespace` and `container`.
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: kubernetes_pod_name}
        - {targetLabel: strimzi_io_cluster, replacement: {{ $name }}}
        - {targetLabel: strimzi_io_name, replacement: {{ $name }}-kafka}
      metricRelabelings:
        # The dashboard of kafka_exporter expects one instance per cluster.
        - {sourceLabels: [__name__, instance], regex: "kafka_(?:topic|consumergroup)_.+;(.+)", targetLabel: broker}
        - {sourceLabels: [__name__, job], regex: "kafka_(?:topic|consumergroup)_.+;(.+)", targetLabel: instance}
{{- end }}
{{- with .Values.metrics.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  {{- nindent 2 . }}
{{- end }}
{{- with .Values.metrics.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "martlet.labels" $ | nindent 4 }}
    grafana_dashboard: "1"
data:
  martlet.json: |
    {{- nindent 4 . }}
{{- end }}
