{{- /* The provisioner's rights. It may not change a StatefulSet itself, because a pod template can mount any Secret. */}}
{{- $name := include "tidemq.name" . }}
{{- $sets := list }}{{ $claims := list }}
{{- $storageSets := list }}{{ $storageClaims := list }}{{ $storagePods := list }}
{{- range $set := include "tidemq.sets" . | fromYamlArray }}
{{- if eq $set.role "meta" }}
{{- $sets = append $sets $set.name }}
{{- range until 5 }}{{ $claims = append $claims (printf "data-%s-%d" $set.name .) }}{{ end }}
{{- else if eq $set.role "storage" }}
{{- $storageSets = append $storageSets $set.name }}
{{- /* The names reach beyond these values, because the pods of earlier values have yet to be removed. */}}
{{- range until (max 32 $set.replicas ($.Values.storage.maxReplicas | default 0) (include "tidemq.setReplicas" (list $ $set) | int) | int) }}
{{- $storagePods = append $storagePods (printf "%s-%d" $set.name .) }}
{{- $storageClaims = append $storageClaims (printf "data-%s-%d" $set.name .) }}
{{- end }}
{{- end }}
{{- end }}
{{- $metadata := include "tidemq.metadata" (list . (printf "%s-provisioner" $name) "provisioner") | fromYaml }}
{{- /* A rollback to a chart without this file lowers the replicas at once. With these rights, the provisioner brings the pods back. */}}
{{- $kept := include "tidemq.metadata" (list . (printf "%s-scale" $name) "provisioner" (dict "helm.sh/resource-policy" "keep")) | fromYaml }}
# Empty here: the provisioner writes how many storage nodes the instances need, and the next `helm upgrade` checks that.
apiVersion: v1
kind: ConfigMap
metadata: {{ toJson $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $kept }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: {{ concat $sets $storageSets | toJson }}, verbs: [get]}
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: {{ toJson $storageSets }}, verbs: [patch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $metadata }}
rules:
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ toJson $claims }}, verbs: [patch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ toJson $storageClaims }}, verbs: [patch, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $storagePods }}, verbs: [delete]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ quote $metadata.name }}], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
{{- range list $kept $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote .name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-meta, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
