{{/* The volume at /etc/tidemq/bucket, or nothing. Its Secret is optional, because sends need the storage pods but not the bucket. */}}
{{- define "tidemq.bucketVolume" -}}
{{- $bucket := .Values.bucket | default dict }}
{{- $identity := $bucket.webIdentity | default dict }}
{{- if $identity.roleArn -}}
- name: bucket
  projected:
    defaultMode: 0440
    sources:
      - configMap: {name: {{ include "tidemq.name" . }}-bucket}
      - serviceAccountToken: {path: token, audience: {{ $identity.audience | default "sts.amazonaws.com" | quote }}, expirationSeconds: 3600}
      {{- with $bucket.secret }}
      - secret: {name: {{ quote . }}, items: [{key: ca.pem, path: ca.pem}], optional: true}
      {{- end }}
{{- else if $bucket.secret -}}
- {name: bucket, secret: {secretName: {{ quote $bucket.secret }}, defaultMode: 0440, optional: true}}
{{- end }}
{{- end }}

{{/* The arguments of `tidectl bucket set`. An omitted flag would keep its earlier value, so each value is always passed. */}}
{{- define "tidemq.bucketArguments" -}}
{{- $bucket := .Values.bucket }}
{{- $flags := dict "credentials-file" "/etc/tidemq/bucket/credentials" "ca-file" (ternary "/etc/tidemq/bucket/ca.pem" "" (not (empty $bucket.privateCa))) }}
{{- $_ := set $flags "region" ($bucket.region | default "us-east-1") }}
{{- $_ := set $flags "style" ($bucket.style | default "path") }}
{{- $_ := set $flags "keep-local" ($bucket.keepLocal | default "6h") }}
{{- $_ := set $flags "upload-within" ($bucket.uploadWithin | default "0s") -}}
- bucket
- set
- {{ quote $bucket.url }}
{{- range $flag, $value := $flags }}
- {{ printf "--%s=%s" $flag $value | quote }}
{{- end }}
- {{ if $bucket.passphraseSecret }}--passphrase-file=/etc/tidemq/passphrase/passphrase{{ else }}--without-secrets{{ end }}
{{- range $bucket.flags }}
{{- $flag := splitList "=" . | first | trimPrefix "--" }}
{{- if or (hasKey $flags $flag) (has $flag (list "passphrase-file" "without-secrets")) }}
{{- fail (printf "bucket.flags: the chart sets --%s itself, from the other values of `bucket`" $flag) }}
{{- end }}
- {{ quote . }}
{{- end }}
{{- end }}
