{{- /* `tidectl mirror run`, which copies another cluster into this one. */}}
{{- /* `helm upgrade --reuse-values` leaves out the defaults of values.yaml, so they are here too. */}}
{{- define "tidemq.mirrorContainer" -}}
image: {{ printf "%s/tidectl:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{ include "tidemq.containerPolicy" . }}
resources: {{ .Values.mirror.resources | default (fromYaml "{requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 512Mi}}") | toJson }}
volumeMounts:
  - {name: keys, mountPath: /var/lib/tidemq}
  - {name: secret, mountPath: /var/run/mirror, readOnly: true}
{{- end }}

{{- $mirror := .Values.mirror | default dict }}
{{- if $mirror.enabled }}
{{- $name := printf "%s-mirror" (include "tidemq.name" .) }}
{{- $apache := $mirror.apache | default dict }}
{{- $tidemq := $mirror.tidemq | default dict }}
{{- $volume := $mirror.volume | default dict }}
{{- if eq (empty $apache.nameServers) (empty $tidemq.meta) }}
{{- fail "a mirror needs exactly one source: set either mirror.apache.nameServers or mirror.tidemq.meta" }}
{{- end }}
{{- if not $mirror.secret }}{{ fail "mirror.secret must name a Secret with the key target-token" }}{{ end }}
{{- if and $tidemq.meta $apache.accessKey }}{{ fail "mirror.apache.accessKey needs mirror.apache.nameServers" }}{{ end }}
{{- if and $apache.nameServers $tidemq.instance }}{{ fail "mirror.tidemq.instance needs mirror.tidemq.meta" }}{{ end }}
{{- $logins := dict "target" (include "tidemq.join" .) }}
{{- if $tidemq.meta }}{{ $_ := set $logins "source" $tidemq.meta }}{{ end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tidemq.metadata" (list . $name "mirror") | nindent 2 }}
spec:
  # A second mirror of the same topics would be refused, so the old pod ends before the new one starts.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "tidemq.selector" . | nindent 6 }}
      app.kubernetes.io/component: mirror
  template:
    metadata:
      labels:
        {{- include "tidemq.podLabels" (list . "mirror") | nindent 8 }}
      annotations:
        {{- /* The compute nodes export the mirror's metrics. */}}
        {{- include "tidemq.texts" (list .Values.commonAnnotations .Values.podAnnotations (dict "prometheus.io/scrape" "false")) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "tidemq.name" . }}-node
      {{- include "tidemq.podSpec" (list . $mirror) | nindent 6 }}
      nodeSelector: {{ $mirror.nodeSelector | default dict | toJson }}
      # Only the first pod needs the tokens to be valid. Later pods find the certificates in the volume.
      initContainers:
        {{- range $context, $nodes := $logins }}
        - name: login-{{ $context }}
          {{- include "tidemq.mirrorContainer" $ | nindent 10 }}
          args: [login, {{ quote $nodes }}, --name={{ $context }}, --token-file=/var/run/mirror/{{ $context }}-token, --if-needed]
        {{- end }}
      containers:
        - name: mirror
          {{- include "tidemq.mirrorContainer" . | nindent 10 }}
          args:
            - mirror
            - run
            - --context=target
            - {{ printf "--instance=%s" ($mirror.instance | default "default") | quote }}
            {{- if $tidemq.meta }}
            - --from-context=source
            {{- with $tidemq.instance }}
            - {{ printf "--from-instance=%s" . | quote }}
            {{- end }}
            {{- else }}
            - {{ printf "--from=%s" $apache.nameServers | quote }}
            {{- with $apache.accessKey }}
            - {{ printf "--from-access-key=%s" . | quote }}
            - --from-secret-file=/var/run/mirror/secret-key
            {{- end }}
            {{- end }}
            {{- range $mirror.topics }}
            - {{ printf "--topic=%s" . | quote }}
            {{- end }}
            {{- range $mirror.flags }}
            - {{ quote . }}
            {{- end }}
      volumes:
        - {name: keys, persistentVolumeClaim: {claimName: {{ $name }}}}
        - {name: secret, secret: {secretName: {{ quote $mirror.secret }}, defaultMode: 0440}}
---
# The mirror's operator certificates. They last 30 days, and the mirror renews them here. Its progress is stored in the cluster.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "tidemq.metadata" (list . $name "mirror") | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $volume.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: {requests: {storage: {{ $volume.size | default "1Gi" }}}}
{{- end }}
