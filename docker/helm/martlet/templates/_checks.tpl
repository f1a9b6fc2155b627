{{/* Fails for values with which the cluster could not start. */}}
{{- define "martlet.check" -}}
{{- $brokers := int .Values.replicas -}}
{{- $controllers := int .Values.controllers.replicas -}}
{{- if or (lt $brokers 1) (lt $controllers 1) -}}
  {{- fail "replicas and controllers.replicas must be at least 1." -}}
{{- end -}}
{{- if and (not .Values.controllers.dedicated) (lt $brokers $controllers) -}}
  {{- fail "replicas is below controllers.replicas, so some controllers would have no pod. Change one of them, or set controllers.dedicated." -}}
{{- end -}}
{{- if and .Values.tls.enabled (not .Values.tls.secretName) -}}
  {{- fail "tls.enabled needs tls.secretName, the name of a secret with tls.crt, tls.key and ca.crt." -}}
{{- end -}}
{{- if and .Values.sasl.enabled (not .Values.sasl.secretName) -}}
  {{- fail "sasl.enabled needs sasl.secretName, the name of a secret with a password for each user." -}}
{{- end -}}
{{- if not (has .Values.sasl.mechanism (list "SCRAM-SHA-512" "SCRAM-SHA-256")) -}}
  {{- fail "sasl.mechanism must be SCRAM-SHA-512 or SCRAM-SHA-256." -}}
{{- end -}}
{{- if not (has (toString .Values.console.expose) (list "auto" "true" "false")) -}}
  {{- fail "console.expose must be auto, true or false." -}}
{{- end -}}
{{- if and .Values.external.enabled (lt (len .Values.external.addresses) $brokers) -}}
  {{- fail "external.addresses needs a host:port for each broker." -}}
{{- end -}}
{{- /* Nodes with different static voters could elect two leaders. */ -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (include "martlet.name" .) -}}
  {{- if ne .data.quorum (include "martlet.quorum" $) -}}
    {{- fail "clusterId, clusterDomain, controllers.replicas and controllers.dedicated cannot change after installation. Restore their values." -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- define "martlet.quorum" -}}
{{ include "martlet.clusterId" . }} {{ include "martlet.voters" . }}
{{- end }}
