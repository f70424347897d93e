{{- $monitor := .Values.podMonitor | default dict }}
{{- if $monitor.enabled }}
# For the Prometheus Operator. It gives each target the labels that the alerts and the board use.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- $metadata := include "tidemq.metadata" (list . (include "tidemq.name" .) "") | fromYaml }}
  {{- set $metadata "labels" (include "tidemq.texts" (list $monitor.labels $metadata.labels) | fromYaml) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "tidemq.selector" . | nindent 6 }}
  jobLabel: app.kubernetes.io/name
  podTargetLabels: [cluster, role]
  podMetricsEndpoints:
    - port: http
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
