{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "martlet.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "martlet.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "martlet.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The pods of the release may reach each other on all ports.
    - from:
        - podSelector:
            matchLabels:
              {{- include "martlet.selectorLabels" . | nindent 14 }}
    {{- /* A rule with an empty list of sources would admit everyone, so such a rule is left out. */}}
    {{- with $policy.clients }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - {port: 9092}
        {{- if $.Values.schemaRegistry.enabled }}
        - {port: 8081}
        {{- end }}
    {{- end }}
    {{- if and $policy.console (include "martlet.exposesConsole" .) }}
    - from:
        {{- toYaml $policy.console | nindent 8 }}
      ports:
        - {port: 9644}
    {{- end }}
    {{- if and $policy.connect .Values.connect.enabled }}
    - from:
        {{- toYaml $policy.connect | nindent 8 }}
      ports:
        - {port: 8083}
    {{- end }}
    {{- with $policy.metrics }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - {port: 9404}
    {{- end }}
    {{- if .Values.external.enabled }}
    # A load balancer may replace the address of a client, so the external listener is open to all sources.
    - ports:
        - {port: 9095}
    {{- end }}
{{- end }}
