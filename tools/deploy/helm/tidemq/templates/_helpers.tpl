{{/* What all names begin with. It leaves space for a role, a zone and the hash of a revision. */}}
{{- define "tidemq.name" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name }}
{{- if gt (len $name) 24 }}{{ fail "the release's name may have 24 characters at most: choose a shorter one, or set fullnameOverride" }}{{ end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $name) }}
{{- fail (printf "%s cannot name a Service, which begins with a letter and has no dots: choose another name, or set fullnameOverride" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{- define "tidemq.selector" -}}
app.kubernetes.io/name: tidemq
app.kubernetes.io/instance: {{ include "tidemq.name" . | quote }}
{{- end }}

{{- define "tidemq.labels" -}}
{{ include "tidemq.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "tidemq-%s" .Chart.Version | replace "+" "_" | quote }}
{{- range $key, $value := .Values.commonLabels }}
{{ quote $key }}: {{ include "tidemq.text" $value | quote }}
{{- end }}
{{- end }}

{{/* A value as text. Helm reads the numbers of a values file as floats, which would print as 1e+06. */}}
{{- define "tidemq.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* (list map...): labels or annotations, as YAML. A later map wins, and any may be absent. */}}
{{- define "tidemq.texts" -}}
{{- $all := dict }}
{{- range $map := . }}
{{- range $key, $value := $map }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $all $key (include "tidemq.text" $value) }}{{ end }}
{{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/* (list $ name component annotations...): the metadata of an object. The component may be empty. */}}
{{- define "tidemq.metadata" -}}
{{- $ := first . -}}
name: {{ index . 1 }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "tidemq.labels" $ | nindent 2 }}
  {{- with index . 2 }}
  app.kubernetes.io/component: {{ . }}
  {{- end }}
{{- with include "tidemq.texts" (prepend (slice . 3) $.Values.commonAnnotations) | fromYaml }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* (list $ component labels...) */}}
{{- define "tidemq.podLabels" -}}
{{- $ := first . }}
{{- $own := set (include "tidemq.selector" $ | fromYaml) "app.kubernetes.io/component" (index . 1) }}
{{- include "tidemq.texts" (concat (list $.Values.commonLabels $.Values.podLabels) (slice . 2) (list $own)) }}
{{- end }}

{{/* The checksum of all StatefulSets, without the annotation that carries it. */}}
{{- define "tidemq.nodesChecksum" -}}
{{- include (print .Template.BasePath "/nodes.yaml") (set (omit . "isForChecksum") "isForChecksum" true) | sha256sum }}
{{- end }}

{{/* Not empty if image.tag is a version whose programs lack the flags for the console's Secret and all that came with them. */}}
{{- define "tidemq.isOldImage" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion | trimPrefix "v" }}
{{- if and (regexMatch `^0\.(1?[0-9]|2[0-5])\.` $tag) (not (hasPrefix .Chart.AppVersion $tag)) }}true{{ end }}
{{- end }}

{{/* Not empty if the chart opens the console's port with a login. Whoever sets `https` manages that port alone. */}}
{{- define "tidemq.hasConsole" -}}
{{- $isOff := eq (toString (.Values.console | default dict).enabled) "false" }}
{{- if not (or $isOff (hasKey (.Values.meta.settings | default dict) "https") (include "tidemq.isOldImage" .)) }}true{{ end }}
{{- end }}

{{/* Not empty if a pod without a node runs tidectl, and so needs an operator's certificate. */}}
{{- define "tidemq.sharesOperator" -}}
{{- if or (.Values.bucket | default dict).url (.Values.backup | default dict).enabled }}true{{ end }}
{{- end }}

{{/* (list $ service): its names inside Kubernetes, separated by commas. */}}
{{- define "tidemq.serviceNames" -}}
{{- $ := first . }}{{ $short := printf "%s.%s" (last .) $.Release.Namespace -}}
{{ last . }},{{ $short }},{{ $short }}.svc,{{ $short }}.svc.{{ $.Values.clusterDomain }}
{{- end }}

{{/* The host:port of outside clients, or nothing. */}}
{{- define "tidemq.externalAddress" -}}
{{- $external := .Values.external | default dict }}
{{- if $external.enabled }}
{{- $external.host }}:{{ ternary $external.nodePort ($external.port | default 8081) (eq (toString $external.type) "NodePort") | int }}
{{- end }}
{{- end }}

{{/* (list $ values): what the specs of all pods have in common. `values` are those of the pod's component. */}}
{{- define "tidemq.podSpec" -}}
{{- $ := first . }}{{ $values := last . }}
{{- $secrets := list }}
{{- range $.Values.image.pullSecrets }}{{ $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}{{ end -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{ include "tidemq.podSecurity" $ }}
imagePullSecrets: {{ toJson $secrets }}
tolerations: {{ $values.tolerations | default list | toJson }}
{{- with $values.priorityClassName | default $.Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* (list $ component annotations...): the start of the template of a pod that only runs tidectl. */}}
{{- define "tidemq.toolPod" -}}
{{- $ := first . -}}
metadata:
  # The proxy of a service mesh would cut off init containers, and keep a Job from completing.
  labels:
    {{- include "tidemq.podLabels" (list $ (index . 1) (dict "sidecar.istio.io/inject" "false")) | nindent 4 }}
  annotations:
    {{- $own := dict "linkerd.io/inject" "disabled" "prometheus.io/scrape" "false" }}
    {{- include "tidemq.texts" (concat (list $.Values.commonAnnotations $.Values.podAnnotations $own) (slice . 2)) | nindent 4 }}
spec:
  {{- include "tidemq.podSpec" (list $ $.Values.meta) | nindent 2 }}
  nodeSelector: {{ toJson $.Values.meta.nodeSelector }}
  {{- with $.Values.meta.nodeAffinity }}
  affinity: {nodeAffinity: {{ toJson . }}}
  {{- end }}
{{- end }}

{{/* (list $ tag): a container of such a pod. An empty tag is that of the nodes. */}}
{{- define "tidemq.toolContainer" -}}
{{- $ := first . -}}
image: {{ printf "%s/tidectl:%s" $.Values.image.repository (last . | default $.Values.image.tag | default $.Chart.AppVersion) | quote }}
{{ include "tidemq.containerPolicy" $ }}
{{- end }}

{{/* With this and the volume `operator`, tidectl is logged in. */}}
{{- define "tidemq.operatorEnv" -}}
env:
  - {name: TIDEMQ_META, value: {{ include "tidemq.join" . | quote }}}
  - {name: TIDEMQ_TLS, value: /var/run/operator}
{{- end }}

{{/* (list name secret): a Secret of the type kubernetes.io/tls, with the file names that the nodes expect. */}}
{{- define "tidemq.tlsVolume" -}}
- name: {{ first . }}
  secret:
    secretName: {{ last . | quote }}
    defaultMode: 0440
    items: [{key: tls.crt, path: public.pem}, {key: tls.key, path: public.key}]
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
