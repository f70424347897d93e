# The endpoint of clients: any compute node that is ready tells them the routes.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tidemq.name" . }}
  labels:
    {{- include "tidemq.labels" . | nindent 4 }}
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
