{{/* The watched namespaces, as YAML. An empty list `managed` stands for all namespaces. */}}
{{- define "operator.namespaces" -}}
{{- $managed := (.Values.namespaces).managed | default list | uniq }}
{{- $applications := (.Values.namespaces).applications | default list | uniq }}
{{- if and $applications (not $managed) }}
{{- fail "namespaces.applications needs namespaces.managed: list the namespaces of the KafkaClusters there." }}
{{- end }}
{{- if ne .Values.scope "Cluster" }}
{{- if $managed }}
{{- fail "scope: Namespace allows only the operator's own namespace. Set scope to Cluster to use namespaces.managed." }}
{{- end }}
{{- $managed = list .Release.Namespace }}
{{- end }}
{{- range $managed }}
{{- $applications = without $applications . }}
{{- end }}
{{- dict "managed" $managed "applications" $applications | toYaml }}
{{- end }}

{{/* Empty if the backup is off. The values of an earlier chart lack the key, and have the backup. */}}
{{- define "operator.backsUpSecrets" -}}
{{- if dig "enabled" true (.Values.secretBackup | default dict) }}true{{ end }}
{{- end }}

{{/*
A role and its binding. Takes the context, the name, the namespace or "" for a ClusterRole, and the
names of rules in _rules.tpl.
*/}}
{{- define "operator.role" -}}
{{- $root := index . 0 }}
{{- $name := index . 1 }}
{{- $namespace := index . 2 }}
{{- $kind := ternary "ClusterRole" "Role" (empty $namespace) }}
{{- $rules := "" }}
{{- range slice . 3 }}
{{- $rules = print $rules (include (print "operator.rules." .) $root) }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ . | quote }}
  {{- end }}
  labels: {{- include "operator.labels" $root | nindent 4 }}
rules: {{- trim $rules | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ . | quote }}
  {{- end }}
  labels: {{- include "operator.labels" $root | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "operator.serviceAccount" $root | quote }}
    namespace: {{ $root.Release.Namespace | quote }}
{{- end }}
