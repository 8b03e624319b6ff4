{{/*
`helm upgrade --reuse-values` renders these templates without the defaults of values.yaml. This
adds the defaults that the values of an earlier chart lack. A template that needs one includes it.

A missing key may also be the user's null, so earlier values are recognised by two other keys.
*/}}
{{- define "operator.defaults" -}}
{{- if not (and (hasKey .Values "priorityClassName") (hasKey .Values "extraContainers")) }}
{{- range $key, $default := include "operator.laterDefaults" . | fromYaml }}
{{- $_ := set $.Values $key (mergeOverwrite $default (get $.Values $key | default dict)) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "operator.laterDefaults" -}}
dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}
podSecurityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
serviceAccount: {create: true}
service: {enabled: false}
{{- end }}
