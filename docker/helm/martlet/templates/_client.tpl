{{/*
The template of a pod that is a client of the cluster. The argument has these keys:
  root          the chart's context
  component     the name of the container, and of the script in files/ that the container runs
  arguments     the arguments of the script
  user          the SASL user with which the pod connects
  otherUsers    further users whose passwords the script needs; the pod receives no other password
  config        the part of the ConfigMap whose change restarts the pod, in addition to the scripts
  env, mounts, volumes, container, spec     additions to the container and to the pod's specification
*/}}
{{- define "martlet.clientPod" -}}
{{- $values := .root.Values -}}
{{- $name := include "martlet.name" .root -}}
{{- $scripts := .root.Files.Glob (printf "files/{client-settings,%s}" .component) -}}
metadata:
  labels:
    {{- include "martlet.selectorLabels" .root | nindent 4 }}
    app.kubernetes.io/component: {{ .component }}
    {{- with $values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    checksum/config: {{ print $scripts.AsConfig (.config | default "") | sha256sum | quote }}
    {{- with $values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "martlet.podSettings" .root | nindent 2 }}
  {{- with .spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  containers:
    - name: {{ .component }}
      {{- include "martlet.image" .root | nindent 6 }}
      command: {{ concat (list "bash" (print "/mnt/config/" .component)) .arguments | toStrings | toJson }}
      env:
        {{- include "martlet.clientEnvironment" (dict "root" .root "user" .user) | nindent 8 }}
        {{- with .env }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- toYaml .container | nindent 6 }}
      volumeMounts:
        {{- include "martlet.mounts" .root | nindent 8 }}
        {{- with .mounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - {name: config, configMap: {name: {{ $name }}}}
    - {name: runtime, emptyDir: {medium: Memory, sizeLimit: 8Mi}}
    {{- if $values.tls.enabled }}
    - {name: tls, secret: {secretName: {{ $values.tls.secretName | quote }}}}
    {{- end }}
    {{- if $values.sasl.enabled }}
    - name: sasl
      secret:
        secretName: {{ $values.sasl.secretName | quote }}
        items:
          {{- range prepend (.otherUsers | default list) .user | uniq }}
          - {key: {{ quote . }}, path: {{ quote . }}}
          {{- end }}
    {{- end }}
    {{- with .volumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}

{{/* The environment of files/client-settings. The argument has `root` and `user`. */}}
{{- define "martlet.clientEnvironment" -}}
- {name: SECURITY_PROTOCOL, value: {{ include "martlet.securityProtocol" .root | quote }}}
{{- if .root.Values.sasl.enabled }}
- {name: SASL_MECHANISM, value: {{ .root.Values.sasl.mechanism | quote }}}
- {name: SASL_USER, value: {{ .user | quote }}}
{{- end }}
{{- end }}

{{/* The first three brokers. Unlike the Service, these names also lead to a broker that is still catching up. */}}
{{- define "martlet.bootstrapServers" -}}
{{- $servers := list -}}
{{- range until (min 3 (int .Values.replicas) | int) -}}
  {{- $servers = append $servers (printf "%s-%d.%s:9092" (include "martlet.name" $) . (include "martlet.podDomain" $)) -}}
{{- end -}}
{{- join "," $servers -}}
{{- end }}
