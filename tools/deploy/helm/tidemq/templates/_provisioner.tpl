{{/* The parts of the StatefulSets that the provisioner reads or changes. `set` is an entry of tidemq.sets. */}}

{{/* (list $ set), as JSON. */}}
{{- define "tidemq.setAnnotations" -}}
{}
{{- end }}

{{/* (list $ set) */}}
{{- define "tidemq.setReplicas" -}}
{{ int (last .).replicas }}
{{- end }}

{{/* (list $ set) */}}
{{- define "tidemq.claimSize" -}}
{{ (index (first .).Values (last .).role).volume.size }}
{{- end }}

{{/* Flags of the metadata nodes. */}}
{{- define "tidemq.provisionerSettings" -}}
{{- if $.Values.autoscaling.enabled }}
- --provisioner=kubernetes
- --min-compute={{ int $.Values.compute.replicas }}
- --max-compute={{ int $.Values.autoscaling.maxReplicas }}
- --node-start={{ int $.Values.autoscaling.startSeconds }}s
{{- end }}
{{- end }}

{{- define "tidemq.provisionerContainer" -}}
{{- if $.Values.autoscaling.enabled }}
# Beside each metadata node, so that one is left when a machine fails. All do the same.
- name: provisioner
  {{- include "tidemq.container" (list $ "tidemq-provisioner") | nindent 10 }}
    - {name: account, mountPath: /var/run/account, readOnly: true}
  resources: {{ toJson $.Values.tidectl.resources }}
  args:
    - --with=kubernetes
    - --statefulset={{ $.Release.Namespace }}/{{ $name }}-compute
    - --meta=127.0.0.1:9701
    - --tls=/var/lib/tidemq/meta/operator
    - --tls-wait=true
    - --api=https://{{ $.Values.apiServer }}
    - --api-ca=/var/run/account/ca.crt
    - --api-token-file=/var/run/account/token
{{- end }}
{{- end }}
