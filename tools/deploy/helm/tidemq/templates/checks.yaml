{{- /* Refuses the combinations of values that values.schema.json cannot explain. It renders nothing. */}}
{{- $console := .Values.console | default dict }}
{{- $ingress := .Values.ingress | default dict }}
{{- $sso := .Values.sso | default dict }}
{{- $external := .Values.external | default dict }}
{{- $bucket := .Values.bucket | default dict }}
{{- $identity := $bucket.webIdentity | default dict }}

{{- $ofConsole := dict "ingress.enabled" $ingress.enabled "sso.issuer" $sso.issuer "console.tlsSecret" $console.tlsSecret "console.passwordSecret" $console.passwordSecret }}
{{- $recent := dict "tls.secret" (.Values.tls | default dict).secret "bucket.url" $bucket.url "backup.enabled" (.Values.backup | default dict).enabled }}
{{- range $value, $isSet := merge $recent $ofConsole }}
{{- if and $isSet (include "tidemq.isOldImage" $) }}{{ fail (printf "%s needs newer images than those of image.tag %s" $value $.Values.image.tag) }}{{ end }}
{{- end }}
{{- range $value, $isSet := $ofConsole }}
{{- if and $isSet (not (include "tidemq.hasConsole" $)) }}{{ fail (printf "%s needs console.enabled, and no meta.settings.https" $value) }}{{ end }}
{{- end }}
{{- if and $ingress.enabled (not $ingress.host) }}{{ fail "ingress.enabled needs ingress.host, the name that browsers use" }}{{ end }}

{{- if and (or $sso.issuer $sso.audience $sso.roles $sso.caSecret) (not (and $sso.issuer $sso.audience $sso.roles)) }}
{{- fail "single sign-on needs all of sso.issuer, sso.audience and sso.roles" }}
{{- end }}
{{- $settings := .Values.meta.settings | default dict }}
{{- $oidc := compact (list (get $settings "oidc-issuer") (get $settings "oidc-audience") (get $settings "oidc-roles")) }}
{{- if and $oidc (not $sso.issuer) (or (lt (len $oidc) 3) (not (or (hasKey $settings "https") (include "tidemq.hasConsole" .)))) }}
{{- fail "single sign-on needs all of oidc-issuer, oidc-audience and oidc-roles, and console.enabled: see the values of `sso`" }}
{{- end }}
{{- range $group, $role := $sso.roles }}
{{- if ne (len (regexFindAll `\*` $group -1)) (ternary 1 0 (hasPrefix "*:" $role)) }}
{{- fail (printf "sso.roles.%s: a group has one * if its role is *:owner or *:viewer, and otherwise none" $group) }}
{{- end }}
{{- if not (regexMatch `^([^,=]+|((?i:cn|ou|dc|o|c|l|st|uid)=[^,=]+(, *|$))+)$` $group) }}
{{- fail (printf "sso.roles.%s: a name with = or a comma must be in the style of LDAP" $group) }}
{{- end }}
{{- end }}

{{- if and $external.enabled (not $external.host) }}
{{- fail "external.enabled needs external.host, the name or address at which clients reach the Service" }}
{{- end }}
{{- if and $external.enabled (eq (toString $external.type) "NodePort") }}
{{- if not $external.nodePort }}{{ fail "external.type NodePort needs external.nodePort, because routes tell clients that port" }}{{ end }}
{{- if $external.loadBalancerSourceRanges }}{{ fail "external.loadBalancerSourceRanges needs external.type LoadBalancer" }}{{ end }}
{{- end }}

{{- if ne (empty $identity.roleArn) (empty $identity.stsEndpoint) }}
{{- fail "a web identity needs both bucket.webIdentity.roleArn and bucket.webIdentity.stsEndpoint" }}
{{- end }}
{{- if and $bucket.url (not $bucket.secret) (not $identity.roleArn) }}{{ fail "bucket.url needs bucket.secret or bucket.webIdentity" }}{{ end }}
{{- $within := include "tidemq.milliseconds" ($bucket.uploadWithin | default "0s") | int64 }}
{{- if and $within (lt $within 60000) }}{{ fail "bucket.uploadWithin must be at least 1m, or 0s for no limit" }}{{ end }}
{{- if and (or $bucket.privateCa $identity.privateCa) (not $bucket.secret) }}{{ fail "privateCa needs bucket.secret, with the key ca.pem" }}{{ end }}

{{- if or .Values.meta.maxReplicas .Values.compute.maxReplicas }}
{{- fail "only storage has maxReplicas: for compute pods, set autoscaling.maxReplicas" }}
{{- end }}
{{- if get (.Values.meta.settings | default dict) "max-storage" }}
{{- fail "meta.settings.max-storage would add no pods: set storage.maxReplicas" }}
{{- end }}
{{- if not (regexMatch `^([^:]*|.*:[0-9]+|\[.*\])$` (.Values.compute.remotingAdvertise | default "")) }}
{{- fail "compute.remotingAdvertise must be host:port" }}
{{- end }}

{{- if .Values.autoscaling.enabled }}
{{- if gt (int .Values.compute.replicas) (int .Values.autoscaling.maxReplicas) }}
{{- fail "autoscaling.maxReplicas must be at least compute.replicas, which is the minimum" }}
{{- end }}
{{- if semverCompare "<1.28.0-0" .Capabilities.KubeVersion.Version }}
{{- fail "autoscaling needs Kubernetes 1.28 or later, which tells a pod its ordinal" }}
{{- end }}
{{- end }}

{{- $labels := dict "commonLabels" .Values.commonLabels "podLabels" .Values.podLabels }}
{{- range $role := list "meta" "storage" "compute" }}
{{- $values := index $.Values $role }}
{{- $_ := set $labels (printf "%s.podLabels" $role) $values.podLabels }}
{{- range $values.extraVolumes }}
{{- if has .name (list "data" "tokens" "account" "bucket" "passphrase" "console" "public" "sso") }}
{{- fail (printf "%s.extraVolumes: the chart uses the name %s itself" $role .name) }}
{{- end }}
{{- end }}
{{- range $mount := $values.extraVolumeMounts }}
{{- $isKnown := false }}
{{- range $values.extraVolumes }}{{ $isKnown = or $isKnown (eq .name $mount.name) }}{{ end }}
{{- if not $isKnown }}{{ fail (printf "%s.extraVolumeMounts: %s is not in %s.extraVolumes" $role $mount.name $role) }}{{ end }}
{{- if regexMatch `^/var/lib/tidemq(-tokens)?/?$` $mount.mountPath }}
{{- fail (printf "%s.extraVolumeMounts: the chart mounts %s itself" $role $mount.mountPath) }}
{{- end }}
{{- end }}
{{- if ne $role "compute" }}
{{- $size := include "tidemq.settingBytes" (toString $values.volume.size) }}
{{- if and $size (lt (float64 $size) 134217728.0) }}
{{- fail (printf "%s.volume.size is %s bytes, and a node needs at least 128Mi. Give a unit, as in 100Gi" $role $size) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $value, $map := $labels }}
{{- range $key, $_ := $map }}
{{- if or (has $key (list "cluster" "role" "tidemq/set" "helm.sh/chart")) (regexMatch `^app\.kubernetes\.io/(name|instance|component|version|managed-by)$` $key) }}
{{- fail (printf "%s: the chart sets the label %s itself, and selectors or alerts depend on it" $value $key) }}
{{- end }}
{{- end }}
{{- end }}
