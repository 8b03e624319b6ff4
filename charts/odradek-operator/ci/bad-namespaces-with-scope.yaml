# Refused with: Set scope to Cluster
scope: Namespace
namespaces: {managed: [kafka]}
