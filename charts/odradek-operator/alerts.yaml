# alerts.yaml and outages.yaml in tests/e2e/scenarios/chart test these rules.
# docs/operations/monitoring.md names the labels that they need.
groups:
  - name: odradek
    rules:
      - alert: OdradekClusterStalled
        expr: max by (namespace, name) (odradek_operator_cluster_condition{condition="Stalled"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "KafkaCluster {{ $labels.namespace }}/{{ $labels.name }} needs manual action. Its status says why."
      - alert: OdradekClusterNotReady
        expr: max by (namespace, name) (odradek_operator_cluster_condition{condition="Ready"}) == 0
        for: 60m
        labels: {severity: warning}
        annotations:
          summary: "KafkaCluster {{ $labels.namespace }}/{{ $labels.name }} has not been ready for an hour."
      - alert: OdradekBrokersShareNode
        expr: max by (namespace, name) (odradek_operator_cluster_condition{condition="Spread"}) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "KafkaCluster {{ $labels.namespace }}/{{ $labels.name }} has two brokers on one node."
      - alert: OdradekRecordsLost
        expr: max by (namespace) (odradek_lost_records{container="broker"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "A cluster in {{ $labels.namespace }} has lost acknowledged records: run odradek lost-records."
      - alert: OdradekRecordsMayBeLost
        expr: max by (namespace) (odradek_loss_reports{container="broker"}) > 0 unless max by (namespace) (odradek_lost_records{container="broker"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A cluster in {{ $labels.namespace }} may have lost acknowledged records: run odradek lost-records."
      - alert: OdradekLogCorrupt
        expr: max by (namespace, pod) (odradek_log_corrupt_replicas{container="broker"}) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has corrupt records that no replica has repaired."
      - alert: OdradekDiskTooSlow
        expr: max by (namespace, pod) (odradek_storage_disk_slow{container="broker"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Producers wait for the disk of {{ $labels.namespace }}/{{ $labels.pod }}. Use a faster volume, or add brokers."
      - alert: OdradekClockInDoubt
        expr: max by (namespace, pod) (odradek_deletion_by_age_suspended{container="broker"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} deletes nothing by age. Check the clock of its node."
      - alert: OdradekBackupTooOld
        expr: max by (namespace, pod) (odradek_backup_age_seconds{container="broker"}) > clamp_min(6 * max by (namespace, pod) (odradek_backup_interval_seconds{container="broker"}), 30)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup lacks the newest data of {{ $labels.namespace }}/{{ $labels.pod }}. A disaster would lose that data."
      - alert: OdradekBucketProblem
        expr: max by (namespace, pod) (odradek_tier_problem{container="broker"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} cannot use its bucket. The condition BucketUsable says why."
      - alert: OdradekUploadsBehind
        expr: max by (namespace, pod) (odradek_tier_upload_lag_bytes{container="broker"}) > clamp_min(600 * max by (namespace, pod) (rate(kafka_server_brokertopicmetrics_bytesin_total{container="broker", topic=""}[10m])), 2 ^ 30)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The uploads of {{ $labels.namespace }}/{{ $labels.pod }} are far behind. Its disk keeps the records meanwhile."
      - alert: OdradekRelayFallsBack
        # The "or" joins the series, because a broker may have no series of transfers.
        expr: |
          sum by (namespace, pod) (rate(odradek_relay_direct_bytes_total{container="broker", reason!~"low_traffic|catching_up|hand_over"}[5m]))
          / sum by (namespace, pod) (
            rate(odradek_relay_direct_bytes_total{container="broker"}[5m])
            or rate(odradek_relay_bytes_total{container="broker"}[5m])
          ) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} replicates relayed topics directly, which costs traffic between zones. The console's page Zones says why."
      - alert: OdradekReconciliationFails
        expr: max by (kind) (odradek_operator_failing_resources) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The operator cannot reconcile a {{ $labels.kind }}. Its log says why."
      # No operator is expected if all clusters run outside Kubernetes.
      - alert: OdradekOperatorDown
        expr: absent(odradek_operator_watched_namespace) unless (count(up{job="odradek-standalone"}) unless count(up{job!="odradek-standalone", kafka_odradek_io_cluster!=""}))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No operator is working. Brokers serve clients, but nothing is repaired."
      - alert: OdradekTopicsStalled
        expr: max by (namespace, name) (odradek_operator_stalled_topics) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "KafkaTopics of {{ $labels.namespace }}/{{ $labels.name }} need manual action."
      - alert: OdradekPartitionsUnderReplicated
        expr: max by (namespace, pod) (kafka_server_replicamanager_underreplicatedpartitions{container="broker"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} leads partitions with replicas outside of the ISR."
      - alert: OdradekDiskFilling
        expr: min by (namespace, pod) (predict_linear(odradek_storage_free_bytes{container="broker"}[1h], 6 * 3600)) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.namespace }}/{{ $labels.pod }} will be full within 6 hours."
      - alert: OdradekCertificateExpires
        expr: min by (namespace, pod, listener) (odradek_certificate_expiry_seconds{container="broker"}) - time() < 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of the listener {{ $labels.listener }} of {{ $labels.namespace }}/{{ $labels.pod }} expires within 7 days."
      - alert: OdradekAuditEventsLost
        expr: sum by (namespace, pod) (increase(odradek_audit_events_lost_total{container="broker"}[15m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has lost audit events."
      - alert: OdradekAuditLogStuck
        expr: max by (namespace, pod) (odradek_audit_queue_bytes{container="broker"}) > 0 and sum by (namespace, pod) (increase(odradek_audit_events_total{container="broker"}[5m])) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} cannot write its audit log."
      - alert: OdradekCrlNotLoaded
        expr: max by (namespace, pod, listener) (odradek_tls_crl_reload_failed{container="broker"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The listener {{ $labels.listener }} of {{ $labels.namespace }}/{{ $labels.pod }} cannot load its CRL file, so it misses new revocations."
      - alert: OdradekCrlExpires
        expr: min by (namespace, pod, listener) (odradek_tls_crl_expiry_timestamp_seconds{container="broker"}) - time() < 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A CRL of the listener {{ $labels.listener }} of {{ $labels.namespace }}/{{ $labels.pod }} expires within a day."
      - alert: OdradekCrlExpired
        expr: min by (namespace, pod, listener) (odradek_tls_crl_expiry_timestamp_seconds{container="broker"}) < time()
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A CRL of the listener {{ $labels.listener }} of {{ $labels.namespace }}/{{ $labels.pod }} is missing or has expired, so its clients are refused."
      - alert: OdradekBrokerRestarts
        expr: max by (namespace, pod) (resets(process_cpu_seconds_total{container="broker"}[1h]) and on (namespace, pod) last_over_time(odradek_build_info{container="broker"}[1h])) > 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has restarted at least three times within an hour."
      - alert: OdradekConsumerLagGrows
        expr: sum by (namespace, kafka_odradek_io_cluster, group, topic) (delta(odradek_consumer_group_lag{container="broker"}[15m])) > 1000
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The lag of the group {{ $labels.group }} in {{ $labels.topic }} keeps growing."
      - alert: OdradekShareRecordsGivenUp
        expr: sum by (namespace, kafka_odradek_io_cluster, group, topic) (increase(odradek_share_group_given_up_records_total{container="broker"}[15m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The share group {{ $labels.group }} has given up records of {{ $labels.topic }}."
      - alert: OdradekBrokerMetricsMissing
        expr: max by (namespace) (odradek_operator_cluster_condition{condition="Ready"}) == 1 unless (max by (namespace) (odradek_build_info{container="broker"}) unless min by (namespace) (up{container="broker"}) == 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus lacks the metrics of brokers in {{ $labels.namespace }}, so their alerts cannot fire."
      # A task that fails soon after each restart is Ready in between.
      - alert: OdradekConnectNotReady
        expr: max by (kind, namespace, name) (avg_over_time(odradek_operator_connect_ready[10m])) < 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is not ready. Its status has the cause."
      - alert: OdradekMirrorsStalled
        expr: max by (namespace, name) (odradek_operator_stalled_mirrors) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "KafkaMirrors of {{ $labels.namespace }}/{{ $labels.name }} need manual action."
      - alert: OdradekMirrorProblems
        expr: max by (namespace, kafka_odradek_io_cluster, mirror) (odradek_mirror_problems{container="broker"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.mirror }} of {{ $labels.namespace }}/{{ $labels.kafka_odradek_io_cluster }} has a problem. Its status names the remedy."
      - alert: OdradekMirrorFailed
        expr: max by (namespace, kafka_odradek_io_cluster, mirror) (odradek_mirror_failed_partitions{container="broker"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The mirror {{ $labels.mirror }} of {{ $labels.namespace }}/{{ $labels.kafka_odradek_io_cluster }} has partitions that it cannot copy any further."
      - alert: OdradekMirrorLags
        expr: max by (namespace, kafka_odradek_io_cluster, mirror) (odradek_mirror_lag_seconds{container="broker"}) > 300
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.mirror }} of {{ $labels.namespace }}/{{ $labels.kafka_odradek_io_cluster }} is more than five minutes behind its source."
      - alert: OdradekMirrorLateWrites
        expr: max by (namespace, kafka_odradek_io_cluster, mirror) (odradek_mirror_late_records{container="broker"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The source of the mirror {{ $labels.mirror }} of {{ $labels.namespace }}/{{ $labels.kafka_odradek_io_cluster }} has got records after the promotion."
      - alert: OdradekNodeDown
        expr: max by (namespace, pod) (up{container="broker", kafka_odradek_io_cluster!=""}) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} does not answer Prometheus."
  # The states in which clients cannot write. Each fires within two minutes: 30 s for the brokers to notice, 30 s until
  # the next scrape, 15 s until the next evaluation, and 45 s in which a second scrape confirms it.
  - name: odradek-outages
    interval: 15s
    rules:
      # A pod that is pending or gone is no target. So a cluster without targets counts as down for a day, unless the
      # operator of its namespace shows that it was deleted.
      - alert: OdradekClusterDown
        expr: |
          (
            max by (namespace, kafka_odradek_io_cluster) (up{container="broker", kafka_odradek_io_cluster!=""})
            or max by (namespace, kafka_odradek_io_cluster) (last_over_time(up{container="broker", kafka_odradek_io_cluster!=""}[1d]))
              and max by (namespace, kafka_odradek_io_cluster) (label_replace(odradek_operator_cluster_condition, "kafka_odradek_io_cluster", "$1", "name", "(.*)"))
            or max by (namespace, kafka_odradek_io_cluster) (last_over_time(up{container="broker", kafka_odradek_io_cluster!=""}[1d]))
              unless on (namespace) odradek_operator_watched_namespace
              unless on () odradek_operator_watched_namespace{namespace="*"}
          )
          unless max by (namespace, kafka_odradek_io_cluster) (up{container="broker", kafka_odradek_io_cluster!=""}) == 1
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.namespace }}/{{ $labels.kafka_odradek_io_cluster }} answers Prometheus."
      - alert: OdradekNoActiveController
        expr: max by (namespace, kafka_odradek_io_cluster) (kafka_controller_kafkacontroller_activecontrollercount{container="broker"}) == 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.kafka_odradek_io_cluster }} has no active controller, so no leader or ISR can change."
      - alert: OdradekNoActiveBroker
        expr: max by (namespace, kafka_odradek_io_cluster) (kafka_controller_kafkacontroller_activebrokercount{container="broker"}) == 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "All brokers of {{ $labels.namespace }}/{{ $labels.kafka_odradek_io_cluster }} are fenced."
      - alert: OdradekMetadataStale
        expr: max by (namespace, pod) (odradek_metadata_current{container="broker"}) == 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} has no contact with an active controller, so the state of its partitions is unknown."
      - alert: OdradekDiskFailed
        expr: max by (namespace, pod) (kafka_log_logmanager_offlinelogdirectorycount{container="broker"}) > 0 or max by (namespace, pod) (odradek_metadata_log_failed{container="broker"}) > 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.namespace }}/{{ $labels.pod }} has failed."
      - alert: OdradekCertificateExpired
        expr: min by (namespace, pod, listener) (odradek_certificate_expiry_seconds{container="broker"}) < time()
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "The certificate of the listener {{ $labels.listener }} of {{ $labels.namespace }}/{{ $labels.pod }} has expired."
      - alert: OdradekPartitionsOffline
        expr: max by (namespace, pod) (kafka_controller_kafkacontroller_offlinepartitionscount{container="broker"}) > 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} reports partitions without a leader."
      - alert: OdradekPartitionsUnderMinIsr
        expr: max by (namespace, pod) (kafka_server_replicamanager_underminisrpartitioncount{container="broker"}) > 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} leads partitions that refuse acks=all, and by default acks=1."
      - alert: OdradekConnectionsRefused
        expr: max by (namespace, pod, reason) (changes(odradek_connections_refused_total{container="broker", reason!="connection_creation_rate"}[3m])) > 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.pod }} refuses new connections: {{ $labels.reason }}."
      - alert: OdradekOAuthKeysMissing
        expr: min by (namespace, pod, listener) (odradek_oauth_keys{container="broker"}) == 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "The listener {{ $labels.listener }} of {{ $labels.namespace }}/{{ $labels.pod }} has no keys of its identity provider, and refuses all tokens."
      - alert: OdradekRequestsStalled
        expr: max by (namespace, pod) (odradek_requests_stalled{container="broker"}) > 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "Requests to {{ $labels.namespace }}/{{ $labels.pod }} make no progress. The condition RequestsProgressing says why."
      - alert: OdradekDiskFull
        expr: max by (namespace, pod) (odradek_storage_produces_refused{container="broker"}) > 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.namespace }}/{{ $labels.pod }} is full. Raise spec.storage.size."
      - alert: OdradekPartitionsWaitForBucket
        expr: max by (namespace, pod) (odradek_tier_restoring_partitions{container="broker"}) > 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "Partitions of {{ $labels.namespace }}/{{ $labels.pod }} do not serve until they have their records from the bucket."
      - alert: OdradekMirrorPromotionBlocked
        expr: max by (namespace, kafka_odradek_io_cluster, mirror) (odradek_mirror_promotion_blockers{container="broker"}) > 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "A promotion in the mirror {{ $labels.mirror }} of {{ $labels.namespace }}/{{ $labels.kafka_odradek_io_cluster }} is blocked, and producers wait."
