# A cluster with little traffic between its zones. First create the bucket, without versioning, and
# the Secret relay-keys with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaCluster
metadata: {name: demo}
spec:
  replicas: 3
  storage: {size: 100Gi}
  zones: [eu-west-1a, eu-west-1b, eu-west-1c]
  # This bucket is no backup. Add `bucket` for one.
  relayBucket:
    url: s3://relay/demo
    region: eu-west-1
    credentials: {secret: relay-keys}
  # Each consumer must set client.rack to its zone.
  rackAwareReads: true
---
apiVersion: kafka.odradek.io/v1alpha1
kind: KafkaTopic
metadata: {name: clicks}
spec:
  cluster: demo
  partitions: 12
  replicationPath: bucket
  # The producers run in the first of these zones.
  leaderRacks: [eu-west-1a, eu-west-1b]
