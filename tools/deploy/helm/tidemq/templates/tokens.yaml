{{- $name := include "tidemq.name" . -}}
# Empty here: the cluster fills it with a join token for each role. Who can read it can join as a voter, and so learn every secret.
apiVersion: v1
kind: Secret
metadata:
  {{- include "tidemq.metadata" (list . (printf "%s-tokens" $name) "") | nindent 2 }}
type: Opaque
{{- if include "tidemq.sharesOperator" . }}
---
# Empty here: the metadata pods keep an operator's certificate in it, with which other pods set the bucket and take backups.
apiVersion: v1
kind: Secret
metadata:
  {{- include "tidemq.metadata" (list . (printf "%s-operator" $name) "") | nindent 2 }}
type: Opaque
{{- end }}
{{- range list "meta" "node" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "tidemq.metadata" (list $ (printf "%s-%s" $name .) "" ($.Values.serviceAccount | default dict).annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "tidemq.metadata" (list . (printf "%s-tokens" $name) "") | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-tokens], verbs: [patch]}
  {{- if include "tidemq.sharesOperator" . }}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-operator], verbs: [patch]}
  {{- end }}
  {{- if and (include "tidemq.hasConsole" .) (not (.Values.console | default dict).passwordSecret) }}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-console], verbs: [get, patch]}
  {{- end }}
  {{- if .Values.autoscaling.enabled }}
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ $name }}-compute], verbs: [get, patch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "tidemq.metadata" (list . (printf "%s-tokens" $name) "") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-tokens}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-meta, namespace: {{ .Release.Namespace | quote }}}
