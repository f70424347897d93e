{{- /* A StatefulSet for each role; for metadata and storage one in each zone. */}}
{{- $name := include "tidemq.name" . }}
{{- $ports := dict "meta" (dict "raft" 9700 "rpc" 9701 "http" 9702) "storage" (dict "rpc" 9711 "http" 9712) "compute" (dict "grpc" 8081 "namesrv" 9876 "remoting" 8080 "vip" 8079 "rpc" 9721 "http" 5557) }}
{{- range $role := list "meta" "storage" "compute" }}
{{- $values := index $.Values $role }}
{{- $isCompute := eq $role "compute" }}
{{- $bucketSecret := and (eq $role "storage") ($.Values.bucket | default dict).secret }}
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
  name: {{ $set }}
  labels:
    {{- include "tidemq.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $role }}
  annotations: {{ include "tidemq.setAnnotations" (list $ $one) }}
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
  # The Job of upgrade.yaml reads its pause after each pod from here.
  minReadySeconds: {{ $values.minReadySeconds | default (ternary 60 35 $isCompute) | int }}
  # That Job restarts the pods. A rolling update would go on while another pod is down, and in all zones at once.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      {{- include "tidemq.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
      tidemq/set: {{ $set }}
  template:
    metadata:
      labels:
        {{- include "tidemq.selector" $ | nindent 8 }}
        app.kubernetes.io/component: {{ $role }}
        tidemq/set: {{ $set }}
        # Prometheus copies these to the metrics, and the alerts and the board use them.
        cluster: {{ printf "%s.%s" $name $.Release.Namespace | trunc 63 | trimAll "-" | quote }}
        role: {{ $role }}
      annotations:
        {{- $hasMonitor := ($.Values.podMonitor | default dict).enabled }}
        {{- $annotations := dict "prometheus.io/scrape" (toString (not $hasMonitor)) "prometheus.io/port" (toString $http) "kubectl.kubernetes.io/default-container" $role }}
        {{- mergeOverwrite $annotations $.Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      # On SIGTERM a compute node leaves all routes, hands its shards over, and forwards for its clients.
      terminationGracePeriodSeconds: {{ if $isCompute }}{{ add $values.lingerMaxSeconds 60 }}{{ else }}60{{ end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      serviceAccountName: {{ $name }}-{{ if eq $role "meta" }}meta{{ else }}node{{ end }}
      {{- include "tidemq.podSecurity" $ | nindent 6 }}
      imagePullSecrets: {{ toJson $.Values.image.pullSecrets }}
      tolerations: {{ toJson $values.tolerations }}
      nodeSelector: {{ merge (ternary (dict) (dict "topology.kubernetes.io/zone" $zone) (empty $zone)) $values.nodeSelector | toJson }}
      {{- $alike := dict "matchLabels" (set (include "tidemq.selector" $ | fromYaml) "app.kubernetes.io/component" $role) }}
      affinity:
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
      {{- end }}
      containers:
        - name: {{ $role }}
          {{- include "tidemq.container" (list $ (printf "tidemq-%s" $role)) | nindent 10 }}
            {{- if $bucketSecret }}
            # With a subPath, the pod would never see a changed Secret.
            - {name: bucket, mountPath: /etc/tidemq/bucket, readOnly: true}
            {{- end }}
          resources: {{ toJson $values.resources }}
          args:
            - --data=/var/lib/tidemq/{{ $role }}
            - --name={{ if and $isCompute $.Values.autoscaling.enabled }}compute-$(ORDINAL){{ else }}$(POD){{ end }}
            - --join={{ include "tidemq.join" $ }}
            - --join-wait=10m
            - --token-file=/var/lib/tidemq-tokens/{{ $role }}
            - --http=0.0.0.0:{{ $http }}
            {{- if $isCompute }}
            - --advertise={{ $values.advertise | default $host }}
            {{- if $values.advertise }}
            - --listen=0.0.0.0:8081
            {{- end }}
            - --rpc-advertise={{ $host }}:9721
            - --public-names={{ concat (list $name (printf "%s.%s" $name $.Release.Namespace) (printf "%s.%s.svc" $name $.Release.Namespace) (printf "%s.%s.svc.%s" $name $.Release.Namespace $.Values.clusterDomain)) $values.publicNames | join "," }}
            - --one-endpoint=true
            {{- if or $values.remotingAdvertise (not $values.advertise) }}
            - --remoting-advertise={{ $values.remotingAdvertise | default (printf "%s.%s.svc.%s:8081" $name $.Release.Namespace $.Values.clusterDomain) }}
            {{- end }}
            - --linger-max={{ int $values.lingerMaxSeconds }}s
            {{- else }}
            - --advertise={{ $host }}
            - --zone={{ $zone | default "$(MACHINE)" }}
            {{- end }}
            {{- if eq $role "meta" }}
            {{- include "tidemq.provisionerSettings" $ | nindent 12 }}
            {{- end }}
            {{- range $setting, $value := $values.settings }}
            - {{ printf "--%s=%s" $setting (toJson $value | trimAll "\"") | quote }}
            {{- end }}
          ports:
            {{- range $port, $number := index $ports $role }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
          # A node that joins waits for the cluster before it opens this port.
          startupProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 900}
          livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}
        {{- if eq $role "meta" }}
        # Keeps the tokens fresh. It is also where an operator runs tidectl.
        - name: tidectl
          {{- include "tidemq.container" (list $ "tidectl") | nindent 10 }}
            - {name: account, mountPath: /var/run/account, readOnly: true}
          resources: {{ toJson $.Values.tidectl.resources }}
          args:
            - token
            - keep
            - --tokens=/var/lib/tidemq-tokens
            - --secret={{ $name }}-tokens
            - --kubernetes={{ $.Values.apiServer }}
            - --account=/var/run/account
        {{- include "tidemq.provisionerContainer" $ | nindent 8 }}
        {{- end }}
      volumes:
        - name: tokens
          secret:
            secretName: {{ $name }}-tokens
            defaultMode: 0440
            {{- if ne $role "meta" }}
            # Its own role's alone. The pod begins once that is there.
            items: [{key: {{ $role }}, path: {{ $role }}}]
            {{- end }}
        {{- with $bucketSecret }}
        # It is optional, because sends need the storage pods but not the bucket.
        - {name: bucket, secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}}
        {{- end }}
        {{- if $isCompute }}
        # It keeps only its certificates. The next pod joins anew, and takes over the name.
        - {name: data, emptyDir: {sizeLimit: 16Mi}}
        {{- end }}
        {{- if eq $role "meta" }}
        {{- include "tidemq.accountVolume" $ | nindent 8 }}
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
  name: {{ $name }}-{{ $role }}
  labels:
    {{- include "tidemq.labels" $ | nindent 4 }}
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
  name: {{ $name }}-{{ $role }}
  labels:
    {{- include "tidemq.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "tidemq.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
{{- end }}
