{{- /* (list $ arguments) */}}
{{- define "tidemq.backupPod" -}}
{{- $ := first . }}{{ $backup := $.Values.backup }}{{ $name := include "tidemq.name" $ -}}
{{ include "tidemq.toolPod" (list $ "backup") }}
  restartPolicy: Never
  serviceAccountName: {{ $name }}-node
  containers:
    - name: backup
      {{- include "tidemq.toolContainer" (list $ "") | nindent 6 }}
      {{- include "tidemq.operatorEnv" $ | nindent 6 }}
      resources: {{ $backup.resources | default (fromYaml "{requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}}") | toJson }}
      volumeMounts:
        - {name: backup, mountPath: /backup}
        - {name: operator, mountPath: /var/run/operator, readOnly: true}
        {{- if $backup.passphraseSecret }}
        - {name: passphrase, mountPath: /etc/tidemq/passphrase, readOnly: true}
        {{- end }}
      args: {{ last . | toJson }}
  volumes:
    - {name: backup, persistentVolumeClaim: {claimName: {{ $backup.existingClaim | default (printf "%s-backup" $name) | quote }}}}
    - {name: operator, secret: {secretName: {{ $name }}-operator, defaultMode: 0440}}
    {{- with $backup.passphraseSecret }}
    - {name: passphrase, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
    {{- end }}
{{- end }}

{{- $backup := .Values.backup | default dict }}
{{- if $backup.enabled }}
{{- $name := printf "%s-backup" (include "tidemq.name" .) }}
{{- $volume := $backup.volume | default dict }}
{{- $arguments := list "cluster" "backup" (printf "/backup/%s" ($backup.directory | default "cluster")) }}
{{- if $backup.passphraseSecret }}
{{- $arguments = concat $arguments (list "--with-secrets" "--passphrase-file=/etc/tidemq/passphrase/passphrase") }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "tidemq.metadata" (list . $name "backup") | nindent 2 }}
spec:
  schedule: {{ $backup.schedule | default "0 3 * * *" | quote }}
  suspend: {{ $backup.suspend | default false }}
  # All runs write to one directory.
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels:
        {{- include "tidemq.labels" . | nindent 8 }}
        app.kubernetes.io/component: backup
    spec:
      template:
        {{- include "tidemq.backupPod" (list . (concat $arguments ($backup.flags | default list))) | nindent 8 }}
{{- if not $backup.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- /* The backup must outlast the release. */}}
  {{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" "kustomize.toolkit.fluxcd.io/prune" "disabled" }}
  {{- include "tidemq.metadata" (list . $name "backup" $keep) | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $volume.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: {requests: {storage: {{ $volume.size | default "100Gi" }}}}
---
# Most storage classes bind a claim only for its first pod, and `helm --wait` would wait for that until the first backup.
{{- $pod := include "tidemq.backupPod" (list . (list "--version")) }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* The template of a Job cannot change, so its name does. */}}
  {{- include "tidemq.metadata" (list . (printf "%s-bind-%s" $name (sha256sum $pod | trunc 8)) "backup") | nindent 2 }}
spec:
  template:
    {{- $pod | nindent 4 }}
{{- end }}
{{- end }}
