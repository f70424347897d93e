{{- $name := include "tidemq.name" . -}}
# Empty here: the cluster fills it with a join token for each role. Who can read it can join as a voter, and so learn every secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-tokens
  labels:
    {{- include "tidemq.labels" . | nindent 4 }}
type: Opaque
{{- range list "meta" "node" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-{{ . }}
  labels:
    {{- include "tidemq.labels" $ | nindent 4 }}
automountServiceAccountToken: false
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-tokens
  labels:
    {{- include "tidemq.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-tokens], verbs: [patch]}
  {{- if .Values.autoscaling.enabled }}
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ $name }}-compute], verbs: [get, patch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-tokens
  labels:
    {{- include "tidemq.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-tokens}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-meta, namespace: {{ .Release.Namespace | quote }}}
