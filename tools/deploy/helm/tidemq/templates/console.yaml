{{- if include "tidemq.hasConsole" . }}
{{- $name := printf "%s-console" (include "tidemq.name" .) }}
{{- $console := .Values.console | default dict }}
{{- $service := $console.service | default dict }}
{{- $ingress := .Values.ingress | default dict }}
# It leads only to the port that needs a login.
apiVersion: v1
kind: Service
metadata:
  {{- include "tidemq.metadata" (list . $name "console" $service.annotations) | nindent 2 }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  {{- with $service.loadBalancerSourceRanges }}
  {{- if ne (toString $service.type) "LoadBalancer" }}{{ fail "console.service.loadBalancerSourceRanges needs the type LoadBalancer" }}{{ end }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "tidemq.selector" . | nindent 4 }}
    app.kubernetes.io/component: meta
  ports:
    - {name: https, port: 9703, targetPort: https, appProtocol: https}
{{- if not $console.passwordSecret }}
---
# Empty here: the cluster adds the key `password`. One from a template would change with each `helm template`.
apiVersion: v1
kind: Secret
metadata:
  {{- include "tidemq.metadata" (list . $name "console") | nindent 2 }}
type: Opaque
{{- end }}
{{- if $ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- $https := dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS" "alb.ingress.kubernetes.io/backend-protocol" "HTTPS" }}
  {{- include "tidemq.metadata" (list . $name "console" $https $ingress.annotations) | nindent 2 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  # The console refuses the changes of a page that was loaded without TLS.
  tls:
    - hosts: [{{ quote $ingress.host }}]
      {{- with $ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: {{ $name }}, port: {name: https}}}}
{{- end }}
{{- end }}
