{{- $name := include "martlet.name" . }}
{{- $controllers := .Values.controllers }}
{{- /* A pool is a set of pods with the same resources. Its first `controllerCount` pods are controllers. */}}
{{- $pools := list (dict
  "name" $name "component" "broker" "replicas" .Values.replicas "isBroker" true "firstNodeId" 0
  "controllerCount" (ternary 0 $controllers.replicas $controllers.dedicated)
  "storageSize" .Values.storage.size "resources" .Values.resources) }}
{{- if $controllers.dedicated }}
{{- $pools = append $pools (dict
  "name" (printf "%s-controller" $name) "component" "controller" "replicas" $controllers.replicas "isBroker" false
  "firstNodeId" (include "martlet.firstControllerId" .) "controllerCount" $controllers.replicas
  "storageSize" $controllers.storageSize "resources" $controllers.resources) }}
{{- end }}
{{- range $pool := $pools }}
{{- include "martlet.checkVolumes" (dict "root" $ "pool" $pool) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $pool.name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "martlet.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $pool.component }}
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ $pool.replicas }}
  # No pod is ready before a majority of the controllers runs, so the pods must start together.
  podManagementPolicy: Parallel
  minReadySeconds: {{ $.Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "martlet.selectorLabels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $pool.component }}
  template:
    metadata:
      labels:
        {{- include "martlet.selectorLabels" $ | nindent 8 }}
        app.kubernetes.io/component: {{ $pool.component }}
        {{- with $.Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # A change of the configuration restarts the pods one at a time.
        checksum/config: {{ print (include "martlet.properties" $) ($.Files.Glob "files/{start,client-settings,find-rack}").AsConfig | sha256sum | quote }}
        {{- with $.Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "martlet.pod" (dict "root" $ "pool" $pool) | nindent 6 }}
  {{- if $.Values.storage.persistent }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $pool.storageSize }}
  {{- end }}
{{- if $.Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $pool.name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "martlet.labels" $ | nindent 4 }}
spec:
  maxUnavailable: {{ $.Values.podDisruptionBudget.maxUnavailable }}
  # The default unhealthyPodEvictionPolicy evicts a pod that is not ready only while the other pods meet this budget.
  # AlwaysAllow would stop writes, because a pod that is catching up is already in some ISRs and votes in the quorum.
  selector:
    matchLabels:
      {{- include "martlet.selectorLabels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $pool.component }}
{{- end }}
{{- end }}
