{{/* The parts of the StatefulSets that the provisioner reads or changes. `set` is an entry of tidemq.sets. */}}

{{/* (list $ set): the StatefulSet as it is now, as JSON. It is empty at the installation and under `helm template`. */}}
{{- define "tidemq.liveSet" -}}
{{ lookup "apps/v1" "StatefulSet" (first .).Release.Namespace (last .).name | toJson }}
{{- end }}

{{/* The bytes of a size such as 100Gi, or nothing if it is no size. */}}
{{- define "tidemq.bytes" -}}
{{- $number := regexFind `^\+?([0-9]+\.?[0-9]*|\.[0-9]+)([eE]\+?[0-9]+)?` (toString .) }}
{{- $factors := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 }}
{{- with and $number (get $factors (trimPrefix $number (toString .))) }}{{ mulf $number . | int64 }}{{ end }}
{{- end }}

{{/* (list $ set), as JSON. The provisioner reads these in every look, so a change needs no restart. */}}
{{- define "tidemq.setAnnotations" -}}
{{- $ := first . }}{{ $set := last . }}{{ $annotations := dict }}
{{- if ne $set.role "compute" }}
{{- $_ := set $annotations "tidemq/volume-size" (index $.Values $set.role).volume.size }}
{{- end }}
{{- if eq $set.role "storage" }}
{{- $zones := $.Values.zones | default (list "") }}
{{- range $place, $zone := $zones }}
{{- if eq $zone $set.zone }}
{{- $share := div (sub (add ($.Values.storage.maxReplicas | default 0) (len $zones)) (add1 $place)) (len $zones) }}
{{- $_ := set $annotations "tidemq/min-replicas" (toString (int $set.replicas)) }}
{{- $_ := set $annotations "tidemq/max-replicas" (toString $share) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $annotations }}
{{- end }}

{{/*
(list $ set). Only the provisioner lowers the replicas of storage, after a drain. The field cannot be left out instead, because Helm
and `kubectl apply` would then reset it to 1.
*/}}
{{- define "tidemq.setReplicas" -}}
{{- $replicas := int (last .).replicas }}
{{- if and (eq (last .).role "storage") (not (include "tidemq.isOldImage" (first .))) }}
{{- $live := include "tidemq.liveSet" . | fromJson }}
{{- $replicas = max $replicas (dig "spec" "replicas" 0 $live) }}
{{- /* Once the provisioner has scaled, Helm 4 fails with a conflict on any other number. The provisioner then raises it too. */}}
{{- range dig "metadata" "managedFields" list $live }}
{{- if eq (get . "subresource") "scale" }}{{ $replicas = int $live.spec.replicas }}{{ end }}
{{- end }}
{{- end }}
{{- $replicas }}
{{- end }}

{{/* (list $ set). A claim template cannot change, so it keeps the size of the installation, and the provisioner expands the claims. */}}
{{- define "tidemq.claimSize" -}}
{{- $volume := (index (first .).Values (last .).role).volume }}
{{- $size := $volume.initialSize | default $volume.size }}
{{- range include "tidemq.liveSet" . | fromJson | dig "spec" "volumeClaimTemplates" list }}
{{- $size = .spec.resources.requests.storage }}
{{- end }}
{{- quote $size }}
{{- end }}

{{/* Flags of the metadata nodes. */}}
{{- define "tidemq.provisionerSettings" -}}
{{- if $.Values.autoscaling.enabled }}
- --provisioner=kubernetes
- --min-compute={{ int $.Values.compute.replicas }}
- --max-compute={{ int $.Values.autoscaling.maxReplicas }}
- --node-start={{ int $.Values.autoscaling.startSeconds }}s
{{- end }}
{{- if $.Values.storage.maxReplicas }}
- --max-storage={{ int $.Values.storage.maxReplicas }}
{{- if $.Values.zones }}
- --storage-zones={{ len $.Values.zones }}
{{- end }}
{{- end }}
{{- end }}

{{- define "tidemq.provisionerContainer" -}}
{{- $name := include "tidemq.name" $ }}
{{- $managesStorage := not (include "tidemq.isOldImage" $) }}
{{- if or $managesStorage $.Values.autoscaling.enabled }}
# Beside each metadata node, so that one is left when a machine fails. All do the same.
- name: provisioner
  {{- include "tidemq.container" (list $ "tidemq-provisioner") | nindent 2 }}
    - {name: account, mountPath: /var/run/account, readOnly: true}
  resources: {{ toJson $.Values.tidectl.resources }}
  args:
    - --with=kubernetes
    {{- if $.Values.autoscaling.enabled }}
    - --statefulset={{ $.Release.Namespace }}/{{ $name }}-compute
    {{- end }}
    {{- if $managesStorage }}
    - --release={{ $.Release.Namespace }}/{{ $name }}
    {{- range $role := list "storage" "meta" }}
    {{- $sets := list }}
    {{- range include "tidemq.sets" $ | fromYamlArray }}{{ if eq .role $role }}{{ $sets = append $sets .name }}{{ end }}{{ end }}
    - {{ ternary "--meta-sets" "--storage-sets" (eq $role "meta") }}={{ join "," $sets }}
    {{- end }}
    {{- end }}
    - --meta=127.0.0.1:9701
    - --tls=/var/lib/tidemq/meta/operator
    - --tls-wait=true
    - --api=https://{{ $.Values.apiServer }}
    - --api-ca=/var/run/account/ca.crt
    - --api-token-file=/var/run/account/token
{{- end }}
{{- end }}
