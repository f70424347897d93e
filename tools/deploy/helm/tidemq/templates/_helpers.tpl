{{/* What all names begin with. It leaves space for a role, a zone and the hash of a revision. */}}
{{- define "tidemq.name" -}}
{{- if gt (len .Release.Name) 24 }}{{ fail "the release's name may have 24 characters at most" }}{{ end }}
{{- .Release.Name }}
{{- end }}

{{- define "tidemq.selector" -}}
app.kubernetes.io/name: tidemq
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "tidemq.labels" -}}
{{ include "tidemq.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* (list $ role): what follows a pod's name in its address. */}}
{{- define "tidemq.domain" -}}
{{- $ := first . -}}
{{ include "tidemq.name" $ }}-{{ last . }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}
{{- end }}

{{/* (list $ k): the address of the k-th metadata node. Nodes are dealt out to the zones in turn. */}}
{{- define "tidemq.metaHost" -}}
{{- $ := first . }}{{ $k := last . }}{{ $zones := $.Values.zones -}}
{{ include "tidemq.name" $ }}-meta-
{{- if $zones }}{{ index $zones (mod $k (len $zones)) }}-{{ div $k (len $zones) }}{{ else }}{{ $k }}{{ end -}}
.{{ include "tidemq.domain" (list $ "meta") }}
{{- end }}

{{/* Always three, so that more metadata nodes restart no pod. One that answers is enough. */}}
{{- define "tidemq.join" -}}
{{- range $k := until 3 }}{{ if $k }},{{ end }}{{ include "tidemq.metaHost" (list $ $k) }}:9701{{ end }}
{{- end }}

{{/* (list $ program): what all containers have in common. */}}
{{- define "tidemq.container" -}}
{{- $ := first . -}}
image: {{ printf "%s/%s:%s" $.Values.image.repository (last .) ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $.Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  {{- if $.Values.autoscaling.enabled }}
  - {name: ORDINAL, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
  {{- end }}
  - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
volumeMounts:
  - {name: data, mountPath: /var/lib/tidemq}
  - {name: tokens, mountPath: /var/lib/tidemq-tokens, readOnly: true}
{{- end }}
