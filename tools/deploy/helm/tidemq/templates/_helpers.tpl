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

{{/* A zone as a part of a name. */}}
{{- define "tidemq.zoneName" -}}
{{ . | lower | replace "_" "-" | replace "." "-" }}
{{- end }}

{{/* The StatefulSets, as a list in YAML: one for each role, and for metadata and storage one in each zone. */}}
{{- define "tidemq.sets" -}}
{{- $names := list }}
{{- range $role := list "meta" "storage" "compute" }}
{{- $zones := ternary (list "") $.Values.zones (or (eq $role "compute") (empty $.Values.zones)) }}
{{- range $place, $zone := $zones }}
{{- $set := printf "%s-%s-%s" (include "tidemq.name" $) $role (include "tidemq.zoneName" $zone) | trimSuffix "-" }}
{{- if gt (len $set) 52 }}{{ fail (printf "%s is too long a name for a StatefulSet: choose a shorter release name" $set) }}{{ end }}
{{- if has $set $names }}{{ fail (printf "two zones would both get the StatefulSet %s" $set) }}{{ end }}
{{- $names = append $names $set }}
{{- $replicas := div (sub (add (index $.Values $role).replicas (len $zones)) (add1 $place)) (len $zones) }}
- {{ dict "name" $set "role" $role "zone" $zone "replicas" $replicas | toJson }}
{{- end }}
{{- end }}
{{- end }}

{{/* (list $ k): the address of the k-th metadata node. Nodes are dealt out to the zones in turn. */}}
{{- define "tidemq.metaHost" -}}
{{- $ := first . }}{{ $k := last . }}{{ $zones := $.Values.zones -}}
{{ include "tidemq.name" $ }}-meta-
{{- if $zones }}{{ include "tidemq.zoneName" (index $zones (mod $k (len $zones))) }}-{{ div $k (len $zones) }}{{ else }}{{ $k }}{{ end -}}
.{{ include "tidemq.domain" (list $ "meta") }}
{{- end }}

{{/* Always three, so that more metadata nodes restart no pod. One that answers is enough. */}}
{{- define "tidemq.join" -}}
{{- range $k := until 3 }}{{ if $k }},{{ end }}{{ include "tidemq.metaHost" (list $ $k) }}:9701{{ end }}
{{- end }}

{{/* `helm upgrade --reuse-values` leaves out the defaults of values.yaml, so newer values have theirs in the templates too. */}}
{{- define "tidemq.podSecurity" -}}
{{- $user := .Values.userId | default 9700 }}
{{- $group := ternary 9700 .Values.groupId (kindIs "invalid" .Values.groupId) -}}
securityContext:
  runAsNonRoot: true
  {{- if ne (toString $user) "auto" }}
  runAsUser: {{ int64 $user }}
  {{- end }}
  {{- if ne (toString $group) "auto" }}
  runAsGroup: {{ int64 $group }}
  fsGroup: {{ int64 $group }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "tidemq.accountVolume" -}}
- name: account
  projected:
    sources:
      - serviceAccountToken: {path: token, expirationSeconds: 3600}
      - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
      - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
{{- end }}

{{- define "tidemq.containerPolicy" -}}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* (list $ program): what the containers of all nodes' pods have in common. */}}
{{- define "tidemq.container" -}}
{{- $ := first . -}}
image: {{ printf "%s/%s:%s" $.Values.image.repository (last .) ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
{{ include "tidemq.containerPolicy" $ }}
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
