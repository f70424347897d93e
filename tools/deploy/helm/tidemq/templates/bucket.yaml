{{- $bucket := .Values.bucket | default dict }}
{{- $identity := $bucket.webIdentity | default dict }}
{{- if $identity.roleArn }}
# The credentials file of a web identity holds no secret.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tidemq.metadata" (list . (printf "%s-bucket" (include "tidemq.name" .)) "") | nindent 2 }}
data:
  credentials: |
    [default]
    web_identity_token_file = /etc/tidemq/bucket/token
    role_arn = {{ $identity.roleArn }}
    sts_endpoint = {{ $identity.stsEndpoint }}
    {{- if $identity.privateCa }}
    ca_bundle = /etc/tidemq/bucket/ca.pem
    {{- end }}
{{- end }}
