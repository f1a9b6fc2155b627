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
{{- if and .Values.restore.url (not .Values.restore.time) -}}
  {{- fail "restore.url needs restore.time, so that all pods restore the same point. `martlet backup list` prints the times." -}}
{{- end -}}
{{- if and .Values.restore.url (eq .Values.restore.url .Values.backup.url) -}}
  {{- fail "backup.url equals restore.url. Use a new location for the backup of the restored cluster." -}}
{{- end -}}
{{- if and .Values.connect.enabled .Values.sasl.enabled (not .Values.connect.restUsers) -}}
  {{- fail "connect.restUsers needs at least one user of sasl.secretName, because the REST API requires a login." -}}
{{- end -}}
{{- range $file, $content := .Values.apply.files -}}
  {{- if not (kindIs "string" $content) -}}
    {{- fail (printf "apply.files.%s must be the text of a file. Use --set-file apply.files.NAME=PATH, with a name that has no dot." $file) -}}
  {{- end -}}
{{- end -}}
{{- /* files/start enforces this rule. `lookup` only reports the error earlier, and finds nothing in `helm template`. */ -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-identity" (include "martlet.name" .)) -}}
  {{- if ne .data.identity (include "martlet.identity" $) -}}
    {{- fail "clusterId, clusterDomain, controllers.replicas, controllers.dedicated and storage.persistent cannot change after installation. Restore their values." -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* The values that cannot change after installation. Nodes with different static voters could elect two leaders. */}}
{{- define "martlet.identity" -}}
clusterId={{ include "martlet.clusterId" . }} persistent={{ .Values.storage.persistent }} voters={{ include "martlet.voters" . }}
{{- end }}

{{/*
Fails with a remedy for a change of a pool's volumes. Kubernetes rejects every change of a StatefulSet's volume claim
templates, also if they come from `helm template`, but its error names no remedy. The argument has `root` and `pool`, as
in statefulsets.yaml.
*/}}
{{- define "martlet.checkVolumes" -}}
{{- $pool := .pool -}}
{{- $storage := .root.Values.storage -}}
{{- $namespace := .root.Release.Namespace -}}
{{- $bytes := include "martlet.bytes" $pool.storageSize | int64 -}}
{{- $kubectl := printf "kubectl --namespace %s" $namespace -}}
{{- $commands := list -}}
{{- if $storage.persistent -}}
  {{- range until (int $pool.replicas) -}}
    {{- with lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-%d" $pool.name .) -}}
      {{- if lt (include "martlet.bytes" .spec.resources.requests.storage | int64) $bytes -}}
        {{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" $pool.storageSize))) | toJson -}}
        {{- $commands = append $commands (printf "%s patch pvc %s --patch '%s'" $kubectl .metadata.name $patch) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- with lookup "apps/v1" "StatefulSet" $namespace $pool.name -}}
  {{- $claim := .spec.volumeClaimTemplates | default (list dict) | first -}}
  {{- $className := dig "spec" "storageClassName" "" $claim -}}
  {{- if or (eq (empty $claim) $storage.persistent) (and $claim (ne $className ($storage.className | default ""))) -}}
    {{- fail "storage.persistent and storage.className cannot change after installation. Restore their values." -}}
  {{- end -}}
  {{- with dig "spec" "resources" "requests" "storage" "" $claim -}}
    {{- $installedBytes := include "martlet.bytes" . | int64 -}}
    {{- if gt $installedBytes $bytes -}}
      {{- fail (printf "The volumes of %s have %s, and Kubernetes cannot shrink a volume. Restore the size." $pool.name .) -}}
    {{- else if lt $installedBytes $bytes -}}
      {{- $commands = append $commands (printf "%s delete statefulset %s --cascade=orphan" $kubectl $pool.name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if $commands -}}
  {{- fail (printf "Helm cannot expand the existing volumes of %s to %v. Run the following commands, and then repeat this command. The pods keep running. The storage class must have allowVolumeExpansion.\n\n  %s\n" $pool.name $pool.storageSize (join "\n  " $commands)) -}}
{{- end -}}
{{- end }}

{{/* The number of bytes in a Kubernetes quantity. The API server rewrites quantities, for example 1024Mi as 1Gi. */}}
{{- define "martlet.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{- $factors := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15
  "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 -}}
{{- if not (hasKey $factors $unit) -}}
  {{- fail (printf "The volume size %v has an unknown unit. Use a size such as 50Gi." .) -}}
{{- end -}}
{{- mulf (trimSuffix $unit (toString .)) (get $factors $unit) | printf "%.0f" -}}
{{- end }}
