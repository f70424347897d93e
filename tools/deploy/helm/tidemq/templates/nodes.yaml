{{- /* A StatefulSet for each role; for metadata and storage one in each zone. */}}
{{- $name := include "tidemq.name" . }}
{{- $console := .Values.console | default dict }}
{{- $hasConsole := include "tidemq.hasConsole" . }}
{{- $ssoSecret := (.Values.sso | default dict).caSecret }}
{{- $bucketVolume := include "tidemq.bucketVolume" . }}
{{- $passphraseSecret := (.Values.bucket | default dict).passphraseSecret }}
{{- $stamp := dict }}
{{- if not .isForChecksum }}{{ $stamp = dict "tidemq/checksum" (include "tidemq.nodesChecksum" .) }}{{ end }}
{{- $ports := dict "meta" (dict "raft" 9700 "rpc" 9701 "http" 9702) "storage" (dict "rpc" 9711 "http" 9712) "compute" (dict "grpc" 8081 "namesrv" 9876 "remoting" 8080 "vip" 8079 "rpc" 9721 "http" 5557) }}
{{- range $role := list "meta" "storage" "compute" }}
{{- $values := index $.Values $role }}
{{- $isCompute := eq $role "compute" }}
{{- $publicSecret := get (dict "meta" $console.tlsSecret "compute" ($.Values.tls | default dict).secret) $role }}
{{- $host := printf "$(POD).%s" (include "tidemq.domain" (list $ $role)) }}
{{- $http := index $ports $role "http" }}
{{- range $one := include "tidemq.sets" $ | fromYamlArray }}
{{- if eq $one.role $role }}
{{- $set := $one.name }}
{{- $zone := $one.zone }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "tidemq.metadata" (list $ $set $role (include "tidemq.setAnnotations" (list $ $one) | fromYaml) $stamp) | nindent 2 }}
spec:
  serviceName: {{ $name }}-{{ $role }}
  {{- if and $isCompute $.Values.autoscaling.enabled }}
  # The provisioner sets the replicas. Pod N is the node compute-N.
  ordinals: {start: 1}
  {{- else }}
  replicas: {{ include "tidemq.setReplicas" (list $ $one) }}
  {{- end }}
  # No voter is ready before a second one runs, and compute nodes come and go several at once.
  podManagementPolicy: Parallel
  # The pod of upgrade.yaml reads its pause after each pod from here.
  minReadySeconds: {{ $values.minReadySeconds | default (ternary 60 35 $isCompute) | int }}
  # That pod restarts the others. A rolling update would go on while another pod is down, and in all zones at once.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      {{- include "tidemq.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
      tidemq/set: {{ $set }}
  template:
    metadata:
      labels:
        {{- /* Prometheus copies `cluster` and `role` to the metrics, and the alerts and the board use them. */}}
        {{- $own := dict "tidemq/set" $set "role" $role "cluster" (printf "%s.%s" $name $.Release.Namespace | trunc 63 | trimAll "-") }}
        {{- include "tidemq.podLabels" (list $ $role $values.podLabels $own) | nindent 8 }}
      annotations:
        {{- $hasMonitor := ($.Values.podMonitor | default dict).enabled }}
        {{- $annotations := dict "prometheus.io/scrape" (toString (not $hasMonitor)) "prometheus.io/port" (toString $http) "kubectl.kubernetes.io/default-container" $role }}
        {{- include "tidemq.texts" (list $annotations $.Values.commonAnnotations $.Values.podAnnotations $values.podAnnotations) | nindent 8 }}
    spec:
      # On SIGTERM a compute node leaves all routes, hands its shards over, and forwards for its clients.
      terminationGracePeriodSeconds: {{ if $isCompute }}{{ add $values.lingerMaxSeconds 60 }}{{ else }}60{{ end }}
      serviceAccountName: {{ $name }}-{{ if eq $role "meta" }}meta{{ else }}node{{ end }}
      {{- include "tidemq.podSpec" (list $ $values) | nindent 6 }}
      nodeSelector: {{ merge (ternary (dict) (dict "topology.kubernetes.io/zone" $zone) (empty $zone)) $values.nodeSelector | toJson }}
      {{- $alike := dict "matchLabels" (set (include "tidemq.selector" $ | fromYaml) "app.kubernetes.io/component" $role) }}
      affinity:
        {{- with $values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        podAntiAffinity:
          {{- if and (not $isCompute) (eq $.Values.antiAffinity "required") }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {{ toJson $alike }}}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {{ toJson $alike }}}}
          {{- end }}
      topologySpreadConstraints:
        - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {{ toJson $alike }}}
      {{- if eq $role "meta" }}
      initContainers:
        # Makes the cluster: in the first pod, and only while there are no tokens of one.
        - name: prepare
          {{- include "tidemq.container" (list $ "tidectl") | nindent 10 }}
            - {name: account, mountPath: /var/run/account, readOnly: true}
          resources: {{ toJson $.Values.tidectl.resources }}
          args:
            - cluster
            - prepare
            - --data=/var/lib/tidemq/meta
            - --tokens=/var/lib/tidemq-tokens
            - --join={{ include "tidemq.join" $ }}
            - --node=$(POD)
            - --advertise={{ $host }}
            - --zone={{ $zone | default "$(MACHINE)" }}
            {{- if not (include "tidemq.isOldImage" $) }}
            - --kubernetes={{ $.Values.apiServer }}
            - --account=/var/run/account
            - --release={{ $name }}
            {{- end }}
      {{- end }}
      containers:
        - name: {{ $role }}
          {{- include "tidemq.container" (list $ (printf "tidemq-%s" $role)) | nindent 10 }}
            {{- /* With a subPath, the pod would never see a changed Secret. */}}
            {{- if and (eq $role "storage") $bucketVolume }}
            - {name: bucket, mountPath: /etc/tidemq/bucket, readOnly: true}
            {{- end }}
            {{- if $publicSecret }}
            - {name: public, mountPath: /etc/tidemq/public, readOnly: true}
            {{- end }}
            {{- if and (eq $role "meta") $hasConsole }}
            - {name: console, mountPath: /etc/tidemq/console, readOnly: true}
            {{- end }}
            {{- if and (eq $role "meta") $ssoSecret }}
            - {name: sso, mountPath: /etc/tidemq/sso, readOnly: true}
            {{- end }}
            {{- range $values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
          resources: {{ toJson $values.resources }}
          args:
            {{- include "tidemq.flags" (list $ $one) | nindent 12 }}
          ports:
            {{- range $port, $number := index $ports $role }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
            {{- if and (eq $role "meta") $hasConsole }}
            - {name: https, containerPort: 9703}
            {{- end }}
          # A node that joins waits for the cluster before it opens this port.
          startupProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 900}
          livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}
        {{- if eq $role "meta" }}
        # Keeps the tokens fresh. It is also where an operator runs tidectl, and so where a restore reads its files.
        - name: tidectl
          {{- include "tidemq.container" (list $ "tidectl") | nindent 10 }}
            - {name: account, mountPath: /var/run/account, readOnly: true}
            {{- if $bucketVolume }}
            - {name: bucket, mountPath: /etc/tidemq/bucket, readOnly: true}
            {{- end }}
            {{- if $passphraseSecret }}
            - {name: passphrase, mountPath: /etc/tidemq/passphrase, readOnly: true}
            {{- end }}
            {{- range $values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
          resources: {{ toJson $.Values.tidectl.resources }}
          args:
            - token
            - keep
            - --tokens=/var/lib/tidemq-tokens
            - --secret={{ $name }}-tokens
            - --kubernetes={{ $.Values.apiServer }}
            - --account=/var/run/account
            {{- if and $hasConsole (not $console.passwordSecret) }}
            - --password-secret={{ $name }}-console
            {{- end }}
            {{- if include "tidemq.sharesOperator" $ }}
            - --operator-secret={{ $name }}-operator
            {{- end }}
        {{- include "tidemq.provisionerContainer" $ | nindent 8 }}
        {{- end }}
      volumes:
        - name: tokens
          secret:
            secretName: {{ $name }}-tokens
            defaultMode: 0440
            {{- if ne $role "meta" }}
            # Its own role's alone. A compute pod begins once that is there.
            items: [{key: {{ $role }}, path: {{ $role }}}]
            {{- end }}
            {{- if eq $role "storage" }}
            # A node that has joined needs no token. After a reinstall, the voters may need its report before they can issue one.
            optional: true
            {{- end }}
        {{- if and $bucketVolume (not $isCompute) }}
        {{- $bucketVolume | nindent 8 }}
        {{- end }}
        {{- with $publicSecret }}
        {{- include "tidemq.tlsVolume" (list "public" .) | nindent 8 }}
        {{- end }}
        {{- range $values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
        {{- if $isCompute }}
        # It keeps only its certificates. The next pod joins anew, and takes over the name.
        - {name: data, emptyDir: {sizeLimit: 16Mi}}
        {{- end }}
        {{- if eq $role "meta" }}
        {{- include "tidemq.accountVolume" $ | nindent 8 }}
        {{- /* These are optional, because a voter must not wait for what only the console or a restore needs. */}}
        {{- if $hasConsole }}
        - name: console
          secret: {secretName: {{ $console.passwordSecret | default (printf "%s-console" $name) | quote }}, defaultMode: 0440, optional: true}
        {{- end }}
        {{- with $ssoSecret }}
        - {name: sso, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}], optional: true}}
        {{- end }}
        {{- with $passphraseSecret }}
        - {name: passphrase, secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}}
        {{- end }}
        {{- end }}
  {{- if not $isCompute }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.volume.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ include "tidemq.claimSize" (list $ $one) }}}}
  {{- end }}
{{- end }}
{{- end }}
---
# The pods' names. They must resolve while a node starts, and while it leaves.
apiVersion: v1
kind: Service
metadata:
  {{- include "tidemq.metadata" (list $ (printf "%s-%s" $name $role) "") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "tidemq.selector" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $role }}
  ports:
    {{- range $port, $number := index $ports $role }}
    - {name: {{ $port }}, port: {{ $number }}, appProtocol: {{ ternary "http" "tcp" (eq $port "http") }}}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "tidemq.metadata" (list $ (printf "%s-%s" $name $role) "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "tidemq.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
{{- end }}
