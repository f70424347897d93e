{{/* The flags of the nodes. */}}

{{/* (list $ set): those that follow from the chart's layout and from other values. `settings` cannot replace them. */}}
{{- define "tidemq.ownFlags" -}}
{{- $ := first . }}{{ $role := (last .).role }}{{ $values := index $.Values $role }}
{{- $name := include "tidemq.name" $ }}
{{- $host := printf "$(POD).%s" (include "tidemq.domain" (list $ $role)) -}}
- --data=/var/lib/tidemq/{{ $role }}
- --name={{ if and (eq $role "compute") $.Values.autoscaling.enabled }}compute-$(ORDINAL){{ else }}$(POD){{ end }}
- --join={{ include "tidemq.join" $ }}
- --join-wait=10m
- --token-file=/var/lib/tidemq-tokens/{{ $role }}
- --http=0.0.0.0:{{ get (dict "meta" 9702 "storage" 9712 "compute" 5557) $role }}
{{- if eq $role "compute" }}
{{- $outside := include "tidemq.externalAddress" $ }}
{{- $names := concat (include "tidemq.serviceNames" (list $ $name) | splitList ",") ($values.publicNames | default list) }}
{{- if $outside }}{{ $names = append $names $.Values.external.host | uniq }}{{ end }}
{{- if gt (len $names) 15 }}{{ fail "a certificate has space for 11 names of compute.publicNames and external.host together" }}{{ end }}
- --advertise={{ $values.advertise | default $host }}
{{- if $values.advertise }}
- --listen=0.0.0.0:8081
{{- end }}
- --rpc-advertise={{ $host }}:9721
- --public-names={{ join "," $names }}
- --one-endpoint=true
{{- if or $values.remotingAdvertise $outside (not $values.advertise) }}
- --remoting-advertise={{ $values.remotingAdvertise | default $outside | default (printf "%s.%s.svc.%s:8081" $name $.Release.Namespace $.Values.clusterDomain) }}
{{- end }}
- --linger-max={{ int $values.lingerMaxSeconds }}s
{{- if ($.Values.tls | default dict).secret }}
- --public-tls=/etc/tidemq/public
{{- end }}
{{- else }}
- --advertise={{ $host }}
- --zone={{ (last .).zone | default "$(MACHINE)" }}
{{- end }}
{{- if eq $role "meta" }}
{{- include "tidemq.provisionerSettings" $ | nindent 0 }}
{{- if include "tidemq.hasConsole" $ }}
{{- include "tidemq.consoleFlags" $ | nindent 0 }}
{{- end }}
{{- if eq (toString ($.Values.console | default dict).open) "false" }}
- --console-open=false
{{- end }}
{{- end }}
{{- end }}

{{- define "tidemq.consoleFlags" -}}
{{- $sso := .Values.sso | default dict -}}
- --https=0.0.0.0:9703
- --console-password-file=/etc/tidemq/console/password
{{- if (.Values.console | default dict).tlsSecret }}
- --public-tls=/etc/tidemq/public
{{- end }}
{{- if $sso.issuer }}
{{- $roles := list }}
{{- range $group, $role := $sso.roles }}{{ $roles = append $roles (printf "%s=%s" $group $role) }}{{ end }}
{{- if gt (len (join "," $roles)) 1023 }}{{ fail "sso.roles may have 1,023 bytes in all" }}{{ end }}
- {{ printf "--oidc-issuer=%s" $sso.issuer | quote }}
- {{ printf "--oidc-audience=%s" $sso.audience | quote }}
- {{ printf "--oidc-roles=%s" (join "," $roles) | quote }}
{{- if $sso.caSecret }}
- --oidc-ca-file=/etc/tidemq/sso/ca.crt
{{- end }}
{{- end }}
{{- end }}

{{/* (list $ role): settings that the chart gives a default of its own, as YAML. */}}
{{- define "tidemq.defaultSettings" -}}
{{- $ := first . }}
{{- if eq (last .) "meta" }}
{{- if include "tidemq.hasConsole" $ }}
{{- $names := include "tidemq.serviceNames" (list $ (printf "%s-console" (include "tidemq.name" $))) }}
public-names: {{ printf "%s,localhost" $names | quote }}
{{- end }}
{{- /* An instance with more replicas than storage nodes could take no message. */}}
{{- if lt (int $.Values.storage.replicas) 3 }}
default-replicas: {{ int $.Values.storage.replicas }}
{{- end }}
{{- end }}
{{- end }}

{{/* (list $ set): all of them. */}}
{{- define "tidemq.flags" -}}
{{- $ := first . }}{{ $role := (last .).role }}
{{- $own := include "tidemq.ownFlags" . }}
{{- $settings := include "tidemq.defaultSettings" (list $ $role) | fromYaml }}
{{- range $key, $value := (index $.Values $role).settings }}
{{- if not (kindIs "invalid" $value) }}
{{- $setting := lower $key | replace "_" "-" }}
{{- if regexMatch (printf `(?m)^\s*- "?--%s=` (regexQuoteMeta $setting)) $own }}
{{- fail (printf "%s.settings.%s: the chart sets this flag itself, from its layout or from other values: see values.yaml" $role $key) }}
{{- end }}
{{- include "tidemq.checkSetting" (list $ $role $setting (include "tidemq.text" $value)) }}
{{- $_ := set $settings $setting $value }}
{{- end }}
{{- end }}
{{- $own }}
{{- range $setting, $value := $settings }}
- {{ printf "--%s=%s" $setting (include "tidemq.text" $value) | quote }}
{{- end }}
{{- end }}

{{/* (list text units): the number that a size or a duration stands for, or nothing. A duration may have parts, as in 1h30m. */}}
{{- define "tidemq.amount" -}}
{{- $text := first . | nospace }}{{ $units := last . }}{{ $sum := 0.0 }}
{{- $isGood := regexMatch `^([0-9]+(\.[0-9]+)?[A-Za-z]*)+$` $text }}
{{- range regexFindAll `[0-9.]+[A-Za-z]*` $text -1 }}
{{- $unit := regexFind `[A-Za-z]*$` . }}
{{- $factor := get $units $unit | default (ternary "" (get $units (lower $unit)) (eq $unit "M")) }}
{{- $isGood = and $isGood (or (not (empty $factor)) (eq $text "0")) }}
{{- $sum = addf $sum (mulf (regexFind `^[0-9.]+` .) ($factor | default 0)) }}
{{- end }}
{{- if $isGood }}{{ printf "%.0f" $sum }}{{ end }}
{{- end }}

{{- define "tidemq.milliseconds" -}}
{{ include "tidemq.amount" (list . (dict "ms" 1 "s" 1e3 "m" 6e4 "h" 36e5 "d" 864e5)) }}
{{- end }}

{{- define "tidemq.settingBytes" -}}
{{- $units := dict "" 1 "b" 1 "M" 1e6 "k" 1e3 "kb" 1e3 "mb" 1e6 "g" 1e9 "gb" 1e9 "t" 1e12 "tb" 1e12 }}
{{- range $unit, $factor := dict "ki" 1024 "mi" 1048576 "gi" 1073741824 "ti" 1099511627776 }}
{{- $_ := set (set $units $unit $factor) (print $unit "b") $factor }}
{{- end }}
{{- include "tidemq.amount" (list . $units) }}
{{- end }}

{{/* (list $ role setting text): fails if the node would refuse the setting, or could not work with it in a pod. */}}
{{- define "tidemq.checkSetting" -}}
{{- $ := first . }}{{ $role := index . 1 }}{{ $setting := index . 2 }}{{ $text := last . }}
{{- $what := printf "%s.settings.%s" $role $setting }}
{{- $ports := get (dict "meta" (dict "listen" 9701 "raft" 9700) "storage" (dict "listen" 9711) "compute" (dict "listen" 8081 "rpc" 9721)) $role }}
{{- if and (hasKey $ports $setting) (or (not (hasSuffix (printf ":%d" (get $ports $setting)) $text)) (regexMatch `^(127\.|localhost|\[::1\])` $text)) }}
{{- fail (printf "%s: other pods expect the node at 0.0.0.0:%d" $what (get $ports $setting)) }}
{{- end }}
{{- if and (has $setting (list "bootstrap" "enrol-only" "tls" "token" "voters")) (not (has (lower $text) (list "" "false"))) }}
{{- fail (printf "%s: the chart creates the cluster and lets the nodes join it" $what) }}
{{- end }}
{{- if and (eq $setting "insecure") (eq (lower $text) "true") (not (hasKey $.Values.compute.settings "dev-container")) }}
{{- fail (printf "%s: such a node listens only on loopback. For tests without credentials, use the image tidemq-dev" $what) }}
{{- end }}
{{- $choices := get (dict "log-level" (list "debug" "info" "warn" "error") "finalize" (list "manual" "auto")) $setting }}
{{- if and $choices (not (has (lower $text) $choices)) }}{{ fail (printf "%s must be one of: %s" $what (join ", " $choices)) }}{{ end }}
{{- if and (eq $setting "default-replicas") (gt (int $text) (int $.Values.storage.replicas)) }}
{{- fail (printf "%s is above storage.replicas, so new instances would lack storage nodes" $what) }}
{{- end }}
{{- /* settings.txt describes the chart's own version. */}}
{{- $tag := $.Values.image.tag | default $.Chart.AppVersion | trimPrefix "v" }}
{{- if and (ne $setting "config") (or (hasPrefix $.Chart.AppVersion $tag) (not (regexMatch `^[0-9]+\.[0-9]+\.` $tag))) }}
{{- $line := $.Files.Get "settings.txt" | regexFind (printf `(?m)^%s %s .*$` $role (regexQuoteMeta $setting)) }}
{{- if not $line }}{{ fail (printf "%s: tidemq-%s has no such setting: see docs/reference/config.md" $what $role) }}{{ end }}
{{- $words := splitList " " $line }}{{ $type := index $words 2 }}
{{- if and (eq $type "bool") (not (has (lower $text) (list "true" "false"))) }}{{ fail (printf "%s must be true or false" $what) }}{{ end }}
{{- if and (eq (len $words) 5) (not (and (eq $type "auto") (eq (lower $text) "auto"))) }}
{{- $isTime := eq $type "duration" }}
{{- $amount := ternary (include "tidemq.milliseconds" $text) (include "tidemq.settingBytes" $text) $isTime }}
{{- if or (not $amount) (lt (float64 $amount) (float64 (index $words 3))) (gt (float64 $amount) (float64 (last $words))) }}
{{- fail (printf "%s must be %s from %s to %s%s, not %s" $what (ternary "a duration with a unit," "a number or a size" $isTime) (index $words 3) (last $words) (ternary " ms" "" $isTime) $text) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
