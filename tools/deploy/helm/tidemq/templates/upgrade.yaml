{{- /*
The pod that restarts outdated pods, and its rights. Helm, Argo CD and Flux take a StatefulSet with the strategy OnDelete for ready
at once, but they all wait for a Deployment. This one is ready when its init container has found every pod up to date and ready.

A Job would not do: a revert from `helm template` would find its earlier Job completed. Nor would a hook, for which Helm waits
even without --wait.
*/}}
{{- $name := printf "%s-upgrade" (include "tidemq.name" .) }}
{{- $bucket := .Values.bucket | default dict }}
{{- $setNames := list }}
{{- $podNames := list }}
{{- range $set := include "tidemq.sets" . | fromYamlArray }}
{{- $setNames = append $setNames $set.name }}
{{- /* Pods beyond the values exist while they are drained, and where the provisioner has added them. */}}
{{- $most := get (dict "meta" 5 "storage" (max 32 $.Values.storage.maxReplicas) "compute" $.Values.autoscaling.maxReplicas) $set.role }}
{{- range until (max $set.replicas $most | add1 | int) }}{{ $podNames = append $podNames (printf "%s-%d" $set.name .) }}{{ end }}
{{- end }}

{{- /* (list $ tag) */}}
{{- define "tidemq.upgradeContainer" -}}
{{- $ := first . -}}
{{ include "tidemq.toolContainer" . }}
resources: {{ toJson $.Values.tidectl.resources }}
volumeMounts:
  - {name: account, mountPath: /var/run/account, readOnly: true}
args:
  - upgrade
  - pods
  - --kubernetes={{ $.Values.apiServer }}
  - --account=/var/run/account
  {{- range include "tidemq.sets" $ | fromYamlArray }}
  - --statefulset={{ .name }}
  {{- end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tidemq.metadata" (list . $name "upgrade") | nindent 2 }}
spec:
  replicas: 1
  # With a rolling update, the ready pod of the previous change would make the release look ready.
  strategy: {type: Recreate}
  # A compute pod alone can take ten minutes to stop.
  progressDeadlineSeconds: 86400
  revisionHistoryLimit: 2
  selector:
    matchLabels:
      {{- include "tidemq.selector" . | nindent 6 }}
      app.kubernetes.io/component: upgrade
  template:
    {{- $nodes := include "tidemq.nodesChecksum" . }}
    {{- include "tidemq.toolPod" (list . "upgrade" (dict "checksum/nodes" $nodes "kubectl.kubernetes.io/default-container" "upgrade")) | nindent 4 }}
      serviceAccountName: {{ $name }}
      initContainers:
        - name: upgrade
          {{- /* An image from before 0.13.0 lacks the command. */}}
          {{- $lacksCommand := regexMatch `^v?0\.([0-9]|1[0-2])\.` (.Values.image.tag | default "") }}
          {{- include "tidemq.upgradeContainer" (list . (ternary .Chart.AppVersion "" $lacksCommand)) | nindent 10 }}
            {{- /* Helm and Argo CD apply this Deployment before the StatefulSets, so its pod can start before they have changed. */}}
            {{- if not (include "tidemq.isOldImage" .) }}
            - --checksum={{ $nodes }}
            {{- end }}
        {{- if $bucket.url }}
        # Every storage node tests the bucket, so this runs when all of them have the credentials.
        - name: bucket
          {{- include "tidemq.toolContainer" (list . "") | nindent 10 }}
          {{- include "tidemq.operatorEnv" . | nindent 10 }}
          resources: {{ toJson .Values.tidectl.resources }}
          volumeMounts:
            - {name: operator, mountPath: /var/run/operator, readOnly: true}
            {{- if $bucket.passphraseSecret }}
            - {name: passphrase, mountPath: /etc/tidemq/passphrase, readOnly: true}
            {{- end }}
          args:
            {{- include "tidemq.bucketArguments" . | nindent 12 }}
        {{- end }}
      containers:
        # For changes that give this Deployment no new pod, such as `kubectl rollout restart`.
        - name: follow
          {{- include "tidemq.upgradeContainer" (list . (ternary "" .Chart.AppVersion (empty (include "tidemq.isOldImage" .)))) | nindent 10 }}
            - --follow
      volumes:
        {{- include "tidemq.accountVolume" . | nindent 8 }}
        {{- if $bucket.url }}
        - {name: operator, secret: {secretName: {{ include "tidemq.name" . }}-operator, defaultMode: 0440}}
        {{- with $bucket.passphraseSecret }}
        - {name: passphrase, secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}}
        {{- end }}
        {{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "tidemq.metadata" (list . $name "") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "tidemq.metadata" (list . $name "") | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: {{ toJson $setNames }}, verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $podNames }}, verbs: [delete]}
  - {apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $podNames }}, verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "tidemq.metadata" (list . $name "") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
