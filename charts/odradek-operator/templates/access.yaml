{{- $name := include "operator.name" . }}
{{- $account := include "operator.serviceAccount" . }}
{{- $own := .Release.Namespace }}
{{- $namespaces := include "operator.namespaces" . | fromYaml }}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "operator.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- range $namespaces.managed }}
{{- include "operator.role" (list $ $name . "managed") }}
{{- else }}
{{- include "operator.role" (list $ $name "" "managed" "definitions" "policies") }}
{{- end }}
{{- range $namespaces.applications }}
{{- include "operator.role" (list $ $name . "applications") }}
{{- end }}
{{- include "operator.role" (list . (print $name "-election") $own "election") }}
{{- /* The PVs own the backups, so an operator that cannot label PVs makes none. */}}
{{- $backsUp := and .Values.nodes.read .Values.volumes.replace }}
{{- if and $backsUp $namespaces.managed (not (has $own $namespaces.managed)) }}
{{- if include "operator.backsUpSecrets" . }}
{{- include "operator.role" (list . (print $name "-backup") $own "backup" "publicBackup") }}
{{- else }}
{{- include "operator.role" (list . (print $name "-backup") $own "publicBackup") }}
{{- end }}
{{- end }}
{{- if .Values.nodes.read }}
{{- include "operator.role" (list . (print $own "-" $name "-nodes") "" "nodes" "definitions" "policies" "lockout") }}
{{- end }}
