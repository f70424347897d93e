{{- /* This refuses values that would cost data or a quorum. What needs `lookup` is not checked under `helm template`. */}}
{{- $name := include "tidemq.name" . }}
{{- $sets := include "tidemq.sets" . | fromYamlArray }}
{{- $isOldImage := include "tidemq.isOldImage" . }}

{{- $limit := int (.Values.storage.maxReplicas | default 0) }}
{{- if and $limit $isOldImage }}
{{- fail (printf "storage.maxReplicas needs newer images than %s" .Values.image.tag) }}
{{- end }}
{{- if and $limit (lt $limit (int .Values.storage.replicas)) }}
{{- fail "storage.maxReplicas must be at least storage.replicas, or 0 to add no pods" }}
{{- end }}

{{- /* A size may go back if no claim has grown, as with a storage class that cannot expand. */}}
{{- range $set := $sets }}
{{- if ne $set.role "compute" }}
{{- $size := (index $.Values $set.role).volume.size }}
{{- $bytes := include "tidemq.bytes" $size | int64 }}
{{- $initial := include "tidemq.claimSize" (list $ $set) | trimAll "\"" }}
{{- if not (and $bytes (include "tidemq.bytes" $initial | int64)) }}
{{- fail (printf "%s.volume.size and initialSize must be sizes such as 100Gi" $set.role) }}
{{- end }}
{{- $class := (index $.Values $set.role).volume.storageClass | default "" }}
{{- range include "tidemq.liveSet" (list $ $set) | fromJson | dig "spec" "volumeClaimTemplates" list }}
{{- if ne $class (.spec.storageClassName | default "") }}
{{- fail (printf "%s.volume.storageClass cannot change while the StatefulSet %s exists: see \"Add or remove nodes\" in docs/operating/kubernetes.md" $set.role $set.name) }}
{{- end }}
{{- end }}
{{- $present := list $initial }}
{{- $last := include "tidemq.liveSet" (list $ $set) | fromJson | dig "metadata" "annotations" "tidemq/volume-size" $size }}
{{- if lt $bytes (include "tidemq.bytes" $last | int64) }}
{{- range (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace "").items }}
{{- if eq (dig "metadata" "labels" "tidemq/set" "" .) $set.name }}{{ $present = prepend $present .spec.resources.requests.storage }}{{ end }}
{{- end }}
{{- end }}
{{- range $present }}
{{- if lt $bytes (include "tidemq.bytes" . | int64) }}
{{- fail (printf "%s.volume.size is %s, but the volumes of %s have %s, and Kubernetes cannot shrink a volume" $set.role $size $set.name .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- if .Release.IsUpgrade }}
{{- $needed := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-provisioner" $name) | dig "data" "neededStorageNodes" "0" | int }}
{{- $live := 0 }}
{{- range $set := $sets }}
{{- if eq $set.role "storage" }}{{ $live = add $live (include "tidemq.setReplicas" (list $ $set)) }}{{ end }}
{{- end }}
{{- if lt (int .Values.storage.replicas) (min $needed $live) }}
{{- fail (printf "storage.replicas must be at least %d, because an instance keeps %d replicas of its messages: see `tidectl instance list`" $needed $needed) }}
{{- end }}

{{- /*
Fewer metadata replicas or other zones make Kubernetes delete pods at once, whatever their disruption budget says. That is refused for
a ready storage pod, which is not drained, and for a ready pod while a second one of its role is deleted too, or is down.
A node that was removed from the cluster is not ready, so its pod may go.
*/}}
{{- $pods := (lookup "v1" "Pod" .Release.Namespace "").items | default list }}
{{- range $role := list "meta" "storage" }}
{{- $kept := list }}
{{- range $set := $sets }}
{{- range until (include "tidemq.setReplicas" (list $ $set) | int) }}{{ $kept = append $kept (printf "%s-%d" $set.name .) }}{{ end }}
{{- end }}
{{- $deleted := list }}
{{- $down := list }}
{{- range $pod := $pods }}
{{- $labels := $pod.metadata.labels | default dict }}
{{- if and (hasKey $labels "tidemq/set") (eq (get $labels "app.kubernetes.io/instance") $name) (eq (get $labels "app.kubernetes.io/component") $role) }}
{{- $isReady := false }}
{{- range $pod.status.conditions }}
{{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}{{ $isReady = true }}{{ end }}
{{- end }}
{{- $isKept := has $pod.metadata.name $kept }}
{{- if and $isReady (not $isKept) }}{{ $deleted = append $deleted $pod.metadata.name }}{{ end }}
{{- if and $isKept (not $isReady) }}{{ $down = append $down $pod.metadata.name }}{{ end }}
{{- end }}
{{- end }}
{{- if and $deleted (gt (len (concat $deleted $down)) 1) }}
{{- fail (printf "these values could cost a quorum, because %s would be down together. Keep zones as they were installed. Before you lower %s.replicas, take the nodes out with `tidectl %s remove`" (concat $deleted $down | join ", ") $role $role) }}
{{- end }}
{{- if and $deleted (eq $role "storage") }}
{{- fail (printf "these values would stop %s before it is drained. Keep zones as they were installed, or first run `tidectl storage drain` and `tidectl storage remove`" (first $deleted)) }}
{{- end }}
{{- end }}
{{- end }}
