# Chart values for ../production.yaml: an operator with a standby, and Roles instead of access to every
# namespace. docs/kubernetes/install.md#permissions lists what it may do.
replicas: 2
namespaces:
  managed: [kafka]
  applications: [shop]
# Turn this off if no CA key may leave its namespace, and back up the Secrets yourself.
secretBackup: {enabled: true}
