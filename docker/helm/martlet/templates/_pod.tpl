{{/* The specification of a pod. The argument has `root`, the chart's context, and `pool`, as in statefulsets.yaml. */}}
{{- define "martlet.pod" -}}
{{- $pool := .pool -}}
{{- with .root -}}
{{- $findsRack := and .Values.rack.enabled $pool.isBroker -}}
{{- $selector := include "martlet.selectorLabels" . | fromYaml | merge (dict "app.kubernetes.io/component" $pool.component) -}}
{{ include "martlet.podSettings" . }}
affinity:
{{- if .Values.affinity }}
  {{- toYaml .Values.affinity | nindent 2 }}
{{- else }}
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- toYaml $selector | nindent 14 }}
{{- end }}
{{- if .Values.rack.enabled }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: {{ .Values.rack.topologyKey }}
    whenUnsatisfiable: DoNotSchedule
    labelSelector:
      matchLabels:
        {{- toYaml $selector | nindent 8 }}
{{- end }}
{{- if or $findsRack .Values.restore.url }}
initContainers:
{{- end }}
{{- if $findsRack }}
  - name: find-rack
    {{- include "martlet.image" . | nindent 4 }}
    command: [bash, /mnt/config/find-rack]
    env:
      - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
      - {name: TOPOLOGY_KEY, value: {{ .Values.rack.topologyKey | quote }}}
    resources:
      {{- toYaml $pool.resources | nindent 6 }}
    volumeMounts:
      - {name: config, mountPath: /mnt/config, readOnly: true}
      - {name: runtime, mountPath: /mnt/runtime}
      - {name: account, mountPath: /mnt/account, readOnly: true}
{{- end }}
{{- if .Values.restore.url }}
  {{- /* A restore can take hours, so it runs in an init container, which has no probes. */}}
  - name: restore
    {{- include "martlet.image" . | nindent 4 }}
    {{- $brokers := until (int .Values.replicas) | join "," }}
    {{- $arguments := list "--from" .Values.restore.url "--time" .Values.restore.time "--brokers" $brokers }}
    {{- if .Values.backup.keySecretName }}{{ $arguments = append $arguments "--key-file=/mnt/backup-key/key" }}{{ end }}
    command: {{ concat (list "bash" "/mnt/config/start" "restore") $arguments .Values.restore.arguments | toStrings | toJson }}
    env:
      {{- include "martlet.nodeEnvironment" (dict "root" . "pool" $pool) | nindent 6 }}
      {{- with .Values.backup.env }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    resources:
      {{- toYaml $pool.resources | nindent 6 }}
    volumeMounts:
      {{- include "martlet.nodeMounts" . | nindent 6 }}
      {{- if .Values.backup.keySecretName }}
      - {name: backup-key, mountPath: /mnt/backup-key, readOnly: true}
      {{- end }}
{{- end }}
containers:
  {{- include "martlet.container" (dict "root" . "pool" $pool) | nindent 2 }}
volumes:
  - {name: config, configMap: {name: {{ include "martlet.name" . }}}}
  - {name: identity, configMap: {name: {{ include "martlet.name" . }}-identity}}
  {{- /* The generated configuration contains passwords, so it stays in memory. */}}
  - {name: runtime, emptyDir: {medium: Memory, sizeLimit: 8Mi}}
  {{- if not .Values.storage.persistent }}
  - {name: data, emptyDir: {}}
  {{- end }}
  {{- if .Values.tls.enabled }}
  - {name: tls, secret: {secretName: {{ .Values.tls.secretName | quote }}}}
  {{- end }}
  {{- if .Values.sasl.enabled }}
  - {name: sasl, secret: {secretName: {{ .Values.sasl.secretName | quote }}}}
  {{- end }}
  {{- if and .Values.restore.url .Values.backup.keySecretName }}
  - {name: backup-key, secret: {secretName: {{ .Values.backup.keySecretName | quote }}}}
  {{- end }}
  {{- if $findsRack }}
  {{- /* Only the init container receives the service account's token. */}}
  - name: account
    projected:
      sources:
        - serviceAccountToken: {path: token, expirationSeconds: 600}
        - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
  {{- end }}
  {{- with .Values.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The part of the specification that the pods of nodes and of clients share. */}}
{{- define "martlet.podSettings" -}}
serviceAccountName: {{ include "martlet.name" . }}
automountServiceAccountToken: false
enableServiceLinks: false
terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key, $value := pick .Values "priorityClassName" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "martlet.image" -}}
image: {{ printf "%s:%v" .Values.image.repository .Values.image.tag | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{/* The node's container. Strimzi's dashboards select it by the name `kafka`. */}}
{{- define "martlet.container" -}}
{{- $pool := .pool -}}
{{- with .root -}}
- name: kafka
  {{- include "martlet.image" . | nindent 2 }}
  command: [bash, /mnt/config/start]
  env:
    {{- include "martlet.nodeEnvironment" (dict "root" . "pool" $pool) | nindent 4 }}
  ports:
    - {name: http, containerPort: 9644}
    - {name: metrics, containerPort: 9404}
    - {name: controller, containerPort: 9093}
    {{- if $pool.isBroker }}
    - {name: client, containerPort: 9092}
    - {name: internal, containerPort: 9094}
    {{- if .Values.external.enabled }}
    - {name: external, containerPort: 9095}
    {{- end }}
    {{- if .Values.schemaRegistry.enabled }}
    - {name: registry, containerPort: 8081}
    {{- end }}
    {{- end }}
  {{- /* /live succeeds during log recovery and without a quorum, so neither causes a restart. */}}
  {{- range $probe, $path := dict "startupProbe" "/live" "livenessProbe" "/live" "readinessProbe" "/ready" }}
  {{ $probe }}:
    httpGet: {path: {{ $path }}, port: metrics}
    {{- get $.root.Values $probe | toYaml | nindent 4 }}
  {{- end }}
  resources:
    {{- toYaml $pool.resources | nindent 4 }}
  volumeMounts:
    {{- include "martlet.nodeMounts" . | nindent 4 }}
{{- end }}
{{- end }}

{{/* The environment of files/start. The argument has `root` and `pool`. */}}
{{- define "martlet.nodeEnvironment" -}}
{{- $pool := .pool -}}
{{- with .root -}}
- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: POD_DOMAIN, value: {{ include "martlet.podDomain" . | quote }}}
- {name: CLUSTER_ID, value: {{ include "martlet.clusterId" . | quote }}}
- {name: VOTERS, value: {{ include "martlet.voters" . | quote }}}
- {name: IDENTITY, value: {{ include "martlet.identity" . | quote }}}
- {name: FIRST_NODE_ID, value: {{ $pool.firstNodeId | quote }}}
- {name: IS_BROKER, value: {{ $pool.isBroker | quote }}}
- {name: CONTROLLER_COUNT, value: {{ $pool.controllerCount | quote }}}
{{- if and .Values.external.enabled $pool.isBroker }}
- {name: EXTERNAL_ADDRESSES, value: {{ join "," .Values.external.addresses | quote }}}
{{- end }}
{{ include "martlet.clientEnvironment" (dict "root" . "user" .Values.sasl.nodeUser) }}
{{- with .Values.extraEnv }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "martlet.nodeMounts" -}}
- {name: data, mountPath: /var/lib/kafka/data}
- {name: identity, mountPath: /mnt/identity, readOnly: true}
{{ include "martlet.mounts" . }}
{{- with .Values.extraVolumeMounts }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end }}

{{/* The mounts that the pods of nodes and of clients share. */}}
{{- define "martlet.mounts" -}}
- {name: config, mountPath: /mnt/config, readOnly: true}
- {name: runtime, mountPath: /mnt/runtime}
{{- if .Values.tls.enabled }}
- {name: tls, mountPath: /mnt/tls, readOnly: true}
{{- end }}
{{- if .Values.sasl.enabled }}
- {name: sasl, mountPath: /mnt/sasl, readOnly: true}
{{- end }}
{{- end }}
