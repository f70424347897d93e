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
  ports:
    - {name: grpc, port: 8081}
    - {name: namesrv, port: 9876}
    - {name: remoting, port: 8080}
