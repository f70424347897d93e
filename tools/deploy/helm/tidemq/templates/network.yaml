{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- $name := include "tidemq.name" . }}
{{- $own := dict "podSelector" (dict "matchLabels" (include "tidemq.selector" . | fromYaml)) }}
{{- $anyPod := list (dict "namespaceSelector" (dict)) }}
{{- $external := .Values.external | default dict }}
{{- $consoleService := (.Values.console | default dict).service | default dict }}
# For all pods of the release. They reach each other, and others reach only what the next policies add.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tidemq.metadata" (list . $name "") | nindent 2 }}
spec:
  podSelector: {{ toJson $own.podSelector }}
  policyTypes: [Ingress{{ if $policy.egress }}, Egress{{ end }}]
  ingress:
    - from: [{{ toJson $own }}]
    - from: {{ $policy.metrics | default $anyPod | toJson }}
      ports: [{port: 9702}, {port: 9712}, {port: 5557}]
    {{- with $policy.operators }}
    - from: {{ toJson . }}
      ports: [{port: 9700}, {port: 9701}, {port: 9711}, {port: 9721}]
    {{- end }}
  {{- if $policy.egress }}
  egress:
    - to: [{{ toJson $own }}]
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    {{- range $policy.egress }}
    - {{ toJson . }}
    {{- end }}
  {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tidemq.metadata" (list . (printf "%s-clients" $name) "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tidemq.selector" . | nindent 6 }}
      app.kubernetes.io/component: compute
  policyTypes: [Ingress]
  ingress:
    - from: {{ $policy.clients | default $anyPod | toJson }}
      ports: [{port: 8081}, {port: 9876}, {port: 8080}, {port: 8079}]
    {{- if and $external.enabled (not $policy.clients) }}
    # Outside clients arrive with their own address or a machine's, which the chart cannot know.
    - ports: [{port: 8081}]
    {{- end }}
{{- if include "tidemq.hasConsole" . }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tidemq.metadata" (list . (printf "%s-console" $name) "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tidemq.selector" . | nindent 6 }}
      app.kubernetes.io/component: meta
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9703}]
      {{- $isOutside := or (.Values.ingress | default dict).enabled (ne ($consoleService.type | default "ClusterIP") "ClusterIP") }}
      {{- if or $policy.console (not $isOutside) }}
      from: {{ $policy.console | default $anyPod | toJson }}
      {{- end }}
{{- end }}
{{- end }}
