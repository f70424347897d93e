# The endpoint of clients: any compute node that is ready tells them the routes.
apiVersion: v1
kind: Service
metadata:
  {{- include "tidemq.metadata" (list . (include "tidemq.name" .) "" (.Values.service | default dict).annotations) | nindent 2 }}
spec:
  selector:
    {{- include "tidemq.selector" . | nindent 4 }}
    app.kubernetes.io/component: compute
  # Without appProtocol, a service mesh takes a port named grpc for HTTP/2 without TLS.
  ports:
    - {name: grpc, port: 8081, appProtocol: tcp}
    - {name: namesrv, port: 9876, appProtocol: tcp}
    - {name: remoting, port: 8080, appProtocol: tcp}
    - {name: vip, port: 8079, appProtocol: tcp}
{{- $external := .Values.external | default dict }}
{{- if $external.enabled }}
---
# For clients outside Kubernetes. The one port serves both protocols.
apiVersion: v1
kind: Service
metadata:
  {{- include "tidemq.metadata" (list . (printf "%s-external" (include "tidemq.name" .)) "" $external.annotations) | nindent 2 }}
spec:
  type: {{ $external.type | default "LoadBalancer" }}
  externalTrafficPolicy: {{ $external.externalTrafficPolicy | default "Cluster" }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "tidemq.selector" . | nindent 4 }}
    app.kubernetes.io/component: compute
  ports:
    - name: clients
      port: {{ $external.port | default 8081 | int }}
      targetPort: 8081
      appProtocol: tcp
      {{- with $external.nodePort }}
      nodePort: {{ int . }}
      {{- end }}
    {{- if ne ($external.type | default "LoadBalancer") "NodePort" }}
    - name: vip # Old Java clients connect two below the broker's port.
      port: {{ sub ($external.port | default 8081 | int) 2 }}
      targetPort: 8079
      appProtocol: tcp
    {{- end }}
{{- end }}
