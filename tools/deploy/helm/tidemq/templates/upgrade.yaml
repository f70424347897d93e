{{- /* The Job that restarts outdated pods, and its rights. It is not a hook, so Helm does not wait for it while a node is down. */}}
{{- $name := include "tidemq.name" . }}
{{- $sets := include "tidemq.sets" . | fromYamlArray }}
{{- $setNames := list }}
{{- $podNames := list }}
{{- range $set := $sets }}
{{- $setNames = append $setNames $set.name }}
{{- $count := ternary (add1 (max $set.replicas $.Values.autoscaling.maxReplicas)) $set.replicas (eq $set.role "compute") }}
{{- range until (int $count) }}{{ $podNames = append $podNames (printf "%s-%d" $set.name .) }}{{ end }}
{{- end }}

{{- define "tidemq.upgradeSpec" -}}
{{- $name := include "tidemq.name" . }}
{{- /* An image from before 0.13.0 lacks the command. */}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion }}
{{- if regexMatch `^v?0\.([0-9]|1[0-2])\.` $tag }}{{ $tag = .Chart.AppVersion }}{{ end -}}
# However often its pod is lost, the upgrade has to go on.
backoffLimit: 1000000
template:
  metadata:
    labels:
      {{- include "tidemq.selector" . | nindent 6 }}
      app.kubernetes.io/component: upgrade
      # The proxy of a service mesh would keep the Job from completing.
      sidecar.istio.io/inject: "false"
    annotations: {linkerd.io/inject: disabled}
  spec:
    restartPolicy: OnFailure
    automountServiceAccountToken: false
    enableServiceLinks: false
    serviceAccountName: {{ $name }}-upgrade
    {{- include "tidemq.podSecurity" . | nindent 4 }}
    imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
    tolerations: {{ toJson .Values.meta.tolerations }}
    nodeSelector: {{ toJson .Values.meta.nodeSelector }}
    containers:
      - name: upgrade
        image: {{ printf "%s/tidectl:%s" .Values.image.repository $tag | quote }}
        {{- include "tidemq.containerPolicy" . | nindent 8 }}
        resources: {{ toJson .Values.tidectl.resources }}
        volumeMounts:
          - {name: account, mountPath: /var/run/account, readOnly: true}
        args:
          - upgrade
          - pods
          - --kubernetes={{ .Values.apiServer }}
          - --account=/var/run/account
          {{- range include "tidemq.sets" . | fromYamlArray }}
          - --statefulset={{ .name }}
          {{- end }}
    volumes:
      {{- include "tidemq.accountVolume" . | nindent 6 }}
{{- end }}

{{- $spec := include "tidemq.upgradeSpec" . }}
{{- $nodes := include (print .Template.BasePath "/nodes.yaml") . }}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job runs once, so each change needs a new name. The hash is for `helm template`, whose revision is always 1.
  name: {{ $name }}-upgrade-{{ .Release.Revision }}-{{ print $spec $nodes | sha256sum | trunc 8 }}
  labels:
    {{- include "tidemq.labels" . | nindent 4 }}
    app.kubernetes.io/component: upgrade
spec:
  {{- $spec | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-upgrade
  labels:
    {{- include "tidemq.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-upgrade
  labels:
    {{- include "tidemq.labels" . | nindent 4 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: {{ toJson $setNames }}, verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $podNames }}, verbs: [delete]}
  - {apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $podNames }}, verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-upgrade
  labels:
    {{- include "tidemq.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-upgrade}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-upgrade, namespace: {{ .Release.Namespace | quote }}}
