{{- /*
Fewer replicas or other zones make Kubernetes delete pods at once, whatever their disruption budget says. This refuses an upgrade
that would delete a ready metadata or storage pod while a second one of its role is deleted too, or is down.
A node that was removed from the cluster is not ready, so its pod may go.
*/}}
{{- if .Release.IsUpgrade }}
{{- $pods := (lookup "v1" "Pod" .Release.Namespace "").items | default list }}
{{- range $role := list "meta" "storage" }}
{{- $kept := list }}
{{- range $set := include "tidemq.sets" $ | fromYamlArray }}
{{- range until (int $set.replicas) }}{{ $kept = append $kept (printf "%s-%d" $set.name .) }}{{ end }}
{{- end }}
{{- $deleted := list }}
{{- $down := list }}
{{- range $pod := $pods }}
{{- $labels := $pod.metadata.labels | default dict }}
{{- if and (hasKey $labels "tidemq/set") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (get $labels "app.kubernetes.io/component") $role) }}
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
{{- end }}
{{- end }}
