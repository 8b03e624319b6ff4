{{/*
The operator's permissions. operator/tests/operator/least_privilege.rs fails on a verb that is unused.

Each kind that gets an owner has `delete`: with OwnerReferencesPermissionEnforcement, as on OpenShift,
changing an object's owner needs it. No owner reference sets blockOwnerDeletion, which would need
`update` on the owner's finalizers.
*/}}

{{/* In a namespace with KafkaClusters. */}}
{{- define "operator.rules.managed" }}
- apiGroups: [kafka.odradek.io]
  resources: [kafkaclusters]
  verbs: [get, list, watch]
- apiGroups: [kafka.odradek.io]
  resources: [kafkatopics, kafkausers, kafkamirrors, kafkaconnects, kafkaconnectors]
  verbs: [get, list, watch]
# A KafkaConnect has a KafkaUser and KafkaTopics.
- apiGroups: [kafka.odradek.io]
  resources: [kafkatopics, kafkausers]
  verbs: [create, patch, delete]
- apiGroups: [kafka.odradek.io]
  resources: [kafkaconnects/status, kafkaconnectors/status]
  verbs: [patch]
- apiGroups: [kafka.odradek.io]
  resources: [kafkaclusters/status, kafkatopics/status, kafkausers/status, kafkamirrors/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [configmaps, serviceaccounts]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
# Only the log of a Connect worker shows that a source waits for a missing topic.
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [list, watch, patch{{ if and .Values.nodes.read .Values.volumes.replace }}, delete{{ end }}]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
{{- if (.Values.listeners).ingress }}
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [get, list, create, patch, delete]
{{- end }}
{{- if (.Values.listeners).tlsRoute }}
- apiGroups: [gateway.networking.k8s.io]
  resources: [tlsroutes]
  verbs: [get, list, create, patch, delete]
{{- end }}
{{- if (.Values.listeners).route }}
- apiGroups: [route.openshift.io]
  resources: [routes]
  verbs: [get, list, create, patch, delete]
# OpenShift asks for this permission when a host is set or changed.
- apiGroups: [route.openshift.io]
  resources: [routes/custom-host]
  verbs: [create, update]
{{- end }}
{{- if (.Values.listeners).certManager }}
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, list, create, patch, delete]
{{- end }}
- apiGroups: [monitoring.coreos.com]
  resources: [podmonitors]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [events]
  verbs: [list]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end }}

{{/* In a namespace with only KafkaTopics and KafkaUsers. */}}
{{- define "operator.rules.applications" }}
- apiGroups: [kafka.odradek.io]
  resources: [kafkatopics, kafkausers]
  verbs: [get, list, watch]
- apiGroups: [kafka.odradek.io]
  resources: [kafkatopics/status, kafkausers/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, patch, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end }}

{{/* In the operator's namespace, for the copies of CAs and passwords. */}}
{{- define "operator.rules.backup" }}
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, patch, delete]
{{- end }}

{{/* In the operator's namespace, for the copies of CA certificates and of the lists of users. */}}
{{- define "operator.rules.publicBackup" }}
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create, patch, delete]
{{- end }}

{{/* In the operator's namespace. */}}
{{- define "operator.rules.election" }}
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [odradek-operator]
  verbs: [get, update]
{{- end }}

{{/* Cluster-wide, to notice a deleted CRD. */}}
{{- define "operator.rules.definitions" }}
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [kafkaclusters.kafka.odradek.io, kafkatopics.kafka.odradek.io, kafkausers.kafka.odradek.io, kafkaconnectors.kafka.odradek.io]
  verbs: [get]
{{- end }}

{{/* Cluster-wide, so that a cluster's NetworkPolicy opens nothing that one of these closes. */}}
{{- define "operator.rules.policies" }}
- apiGroups: [cilium.io]
  resources: [ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies]
  verbs: [list]
- apiGroups: [crd.projectcalico.org, projectcalico.org]
  resources: [networkpolicies, globalnetworkpolicies, tiers]
  verbs: [list]
- apiGroups: [crd.antrea.io]
  resources: [networkpolicies, clusternetworkpolicies]
  verbs: [list]
- apiGroups: [policy.networking.k8s.io]
  resources: [baselineadminnetworkpolicies, clusternetworkpolicies]
  verbs: [list]
{{- end }}

{{/* Cluster-wide, with nodes.read. */}}
{{- define "operator.rules.nodes" }}
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [list]
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get{{ if .Values.volumes.replace }}, list, watch, patch{{ end }}]
{{- end }}

{{/* Cluster-wide, to save the PVs and revoke the users of a deleted namespace, whose Role is gone. */}}
{{- define "operator.rules.lockout" }}
{{- if (.Values.namespaces).managed }}
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
{{- end }}
{{- end }}
