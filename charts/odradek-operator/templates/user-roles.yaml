{{- if (.Values.userRoles).enabled }}
{{- /* Kubernetes adds `view` to `edit`, and `edit` to `admin`. Only the operator writes a status. */}}
{{- $verbs := dict "view" "get, list, watch" "edit" "create, update, patch, delete" }}
{{- range $role, $allowed := $verbs }}
{{- $aggregation := dict (printf "rbac.authorization.k8s.io/aggregate-to-%s" $role) "true" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "operator.name" $ }}-{{ $role }}
  labels: {{- include "operator.labelsWith" (list $ $aggregation) | nindent 4 }}
rules:
  - apiGroups: [kafka.odradek.io]
    resources: [kafkaclusters, kafkaclusters/scale, kafkatopics, kafkausers, kafkamirrors, kafkaconnects, kafkaconnectors]
    verbs: [{{ $allowed }}]
{{- end }}
{{- end }}
