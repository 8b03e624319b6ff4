# For `promtool test rules`. Each series is healthy for 90 minutes, and then it is not.
rule_files: [../../../../charts/odradek-operator/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - series: odradek_requests_stalled{namespace="kafka",pod="demo-broker-0",container="broker",reason="ProduceStalled"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekRequestsStalled, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekRequestsStalled
        eval_time: 91m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: Requests to kafka/demo-broker-0 make no progress. The condition RequestsProgressing says why.
  - interval: 1m
    input_series:
      - series: odradek_operator_cluster_condition{namespace="kafka",name="demo",condition="Stalled"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekClusterStalled, eval_time: 94m, exp_alerts: []}
      - alertname: OdradekClusterStalled
        eval_time: 95m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, name: demo}
            exp_annotations:
              summary: KafkaCluster kafka/demo needs manual action. Its status says why.
  - interval: 1m
    input_series:
      - series: odradek_operator_cluster_condition{namespace="kafka",name="demo",condition="Ready"}
        values: 1+0x89 0+0x90
    alert_rule_test:
      - {alertname: OdradekClusterNotReady, eval_time: 149m, exp_alerts: []}
      - alertname: OdradekClusterNotReady
        eval_time: 150m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, name: demo}
            exp_annotations:
              summary: KafkaCluster kafka/demo has not been ready for an hour.
  - interval: 1m
    input_series:
      - series: odradek_operator_cluster_condition{namespace="kafka",name="demo",condition="Spread"}
        values: 1+0x89 0+0x90
    alert_rule_test:
      - {alertname: OdradekBrokersShareNode, eval_time: 119m, exp_alerts: []}
      - alertname: OdradekBrokersShareNode
        eval_time: 120m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, name: demo}
            exp_annotations:
              summary: KafkaCluster kafka/demo has two brokers on one node.
  - interval: 1m
    input_series:
      - series: kafka_controller_kafkacontroller_offlinepartitionscount{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekPartitionsOffline, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekPartitionsOffline
        eval_time: 91m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: kafka/demo-broker-0 reports partitions without a leader.
  - interval: 1m
    input_series:
      - series: kafka_server_replicamanager_underminisrpartitioncount{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekPartitionsUnderMinIsr, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekPartitionsUnderMinIsr
        eval_time: 91m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: kafka/demo-broker-0 leads partitions that refuse acks=all, and by default acks=1.
  - interval: 1m
    input_series:
      - series: odradek_storage_produces_refused{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekDiskFull, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekDiskFull
        eval_time: 91m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: The disk of kafka/demo-broker-0 is full. Raise spec.storage.size.
  - interval: 1m
    input_series:
      - series: odradek_storage_disk_slow{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekDiskTooSlow, eval_time: 94m, exp_alerts: []}
      - alertname: OdradekDiskTooSlow
        eval_time: 95m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: Producers wait for the disk of kafka/demo-broker-0. Use a faster volume, or add brokers.
  - interval: 1m
    input_series:
      - series: odradek_deletion_by_age_suspended{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekClockInDoubt, eval_time: 99m, exp_alerts: []}
      - alertname: OdradekClockInDoubt
        eval_time: 100m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: kafka/demo-broker-0 deletes nothing by age. Check the clock of its node.
  - interval: 1m
    input_series:
      - series: odradek_operator_failing_resources{kind="KafkaTopic"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekReconciliationFails, eval_time: 104m, exp_alerts: []}
      - alertname: OdradekReconciliationFails
        eval_time: 105m
        exp_alerts:
          - exp_labels: {severity: warning, kind: KafkaTopic}
            exp_annotations:
              summary: The operator cannot reconcile a KafkaTopic. Its log says why.
  - interval: 1m
    input_series:
      - series: up{job="odradek-operator"}
        values: 1+0x180
      - series: odradek_operator_watched_namespace{namespace="*"}
        values: 1+0x89 stale
    alert_rule_test:
      - {alertname: OdradekOperatorDown, eval_time: 99m, exp_alerts: []}
      - alertname: OdradekOperatorDown
        eval_time: 100m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: No operator is working. Brokers serve clients, but nothing is repaired.
  - interval: 1m
    input_series:
      - series: odradek_operator_stalled_topics{namespace="kafka",name="demo"}
        values: _x90 2+0x90
    alert_rule_test:
      - {alertname: OdradekTopicsStalled, eval_time: 104m, exp_alerts: []}
      - alertname: OdradekTopicsStalled
        eval_time: 105m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, name: demo}
            exp_annotations:
              summary: KafkaTopics of kafka/demo need manual action.
  - interval: 1m
    input_series:
      - series: odradek_backup_age_seconds{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 60+0x89 61+0x90
      - series: odradek_backup_interval_seconds{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 10+0x180
      # The limit follows the interval, but is at least 30 seconds.
      - series: odradek_backup_age_seconds{namespace="kafka",pod="slow-broker-0",container="broker"}
        values: 600+0x180
      - series: odradek_backup_interval_seconds{namespace="kafka",pod="slow-broker-0",container="broker"}
        values: 300+0x180
      - series: odradek_backup_age_seconds{namespace="kafka",pod="quick-broker-0",container="broker"}
        values: 20+0x180
      - series: odradek_backup_interval_seconds{namespace="kafka",pod="quick-broker-0",container="broker"}
        values: 1+0x180
    alert_rule_test:
      - {alertname: OdradekBackupTooOld, eval_time: 94m, exp_alerts: []}
      - alertname: OdradekBackupTooOld
        eval_time: 95m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: The backup lacks the newest data of kafka/demo-broker-0. A disaster would lose that data.
  - interval: 1m
    input_series:
      - series: odradek_tier_problem{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekBucketProblem, eval_time: 94m, exp_alerts: []}
      - alertname: OdradekBucketProblem
        eval_time: 95m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: kafka/demo-broker-0 cannot use its bucket. The condition BucketUsable says why.
  - interval: 1m
    input_series:
      - series: odradek_tier_upload_lag_bytes{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 1000000000+0x89 2000000000+0x90
      - series: kafka_server_brokertopicmetrics_bytesin_total{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+0x180
      # At 200 MB/s, the same lag is only ten seconds.
      - series: odradek_tier_upload_lag_bytes{namespace="kafka",pod="busy-broker-0",container="broker"}
        values: 2000000000+0x180
      - series: kafka_server_brokertopicmetrics_bytesin_total{namespace="kafka",pod="busy-broker-0",container="broker"}
        values: 0+12000000000x180
    alert_rule_test:
      - {alertname: OdradekUploadsBehind, eval_time: 104m, exp_alerts: []}
      - alertname: OdradekUploadsBehind
        eval_time: 105m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: The uploads of kafka/demo-broker-0 are far behind. Its disk keeps the records meanwhile.
  - interval: 1m
    input_series:
      - series: odradek_tier_restoring_partitions{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+0x89 3+0x90
    alert_rule_test:
      - {alertname: OdradekPartitionsWaitForBucket, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekPartitionsWaitForBucket
        eval_time: 91m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: Partitions of kafka/demo-broker-0 do not serve until they have their records from the bucket.
  - interval: 1m
    input_series:
      - series: kafka_server_replicamanager_underreplicatedpartitions{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekPartitionsUnderReplicated, eval_time: 104m, exp_alerts: []}
      - alertname: OdradekPartitionsUnderReplicated
        eval_time: 105m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: kafka/demo-broker-0 leads partitions with replicas outside of the ISR.
  - interval: 1m
    input_series:
      - series: odradek_storage_free_bytes{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 3000-1x89 2910-20x90
    alert_rule_test:
      - {alertname: OdradekDiskFilling, eval_time: 120m, exp_alerts: []}
      - alertname: OdradekDiskFilling
        eval_time: 170m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: The disk of kafka/demo-broker-0 will be full within 6 hours.
  - interval: 1m
    input_series:
      - series: odradek_certificate_expiry_seconds{namespace="kafka",pod="demo-broker-0",container="broker",listener="TLS"}
        values: 610170+0x180
    alert_rule_test:
      - {alertname: OdradekCertificateExpires, eval_time: 104m, exp_alerts: []}
      - alertname: OdradekCertificateExpires
        eval_time: 105m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0, listener: TLS}
            exp_annotations:
              summary: The certificate of the listener TLS of kafka/demo-broker-0 expires within 7 days.
  - interval: 1m
    input_series:
      - series: process_cpu_seconds_total{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 0+1x89 0+1x9 0+1x9 0+1x70
      - series: odradek_build_info{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 1+0x180
    alert_rule_test:
      - {alertname: OdradekBrokerRestarts, eval_time: 110m, exp_alerts: []}
      - alertname: OdradekBrokerRestarts
        eval_time: 111m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: kafka/demo-broker-0 has restarted at least three times within an hour.
  - interval: 1m
    input_series:
      - series: odradek_consumer_group_lag{namespace="kafka",pod="demo-broker-0",container="broker",kafka_odradek_io_cluster="demo",group="billing",topic="orders"}
        values: 5000+0x89 7000+2000x90
    alert_rule_test:
      - {alertname: OdradekConsumerLagGrows, eval_time: 119m, exp_alerts: []}
      - alertname: OdradekConsumerLagGrows
        eval_time: 120m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, kafka_odradek_io_cluster: demo, group: billing, topic: orders}
            exp_annotations:
              summary: The lag of the group billing in orders keeps growing.
  - interval: 1m
    input_series:
      - series: odradek_share_group_given_up_records_total{namespace="kafka",pod="demo-broker-0",container="broker",kafka_odradek_io_cluster="demo",group="workers",topic="jobs"}
        values: 7+0x89 8+0x90
    alert_rule_test:
      - {alertname: OdradekShareRecordsGivenUp, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekShareRecordsGivenUp
        eval_time: 91m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, kafka_odradek_io_cluster: demo, group: workers, topic: jobs}
            exp_annotations:
              summary: The share group workers has given up records of jobs.
  - interval: 1m
    input_series:
      - series: odradek_operator_cluster_condition{namespace="kafka",name="demo",condition="Ready"}
        values: 1+0x180
      - series: odradek_build_info{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 1+0x89 stale
    alert_rule_test:
      - {alertname: OdradekBrokerMetricsMissing, eval_time: 104m, exp_alerts: []}
      - alertname: OdradekBrokerMetricsMissing
        eval_time: 105m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka}
            exp_annotations:
              summary: Prometheus lacks the metrics of brokers in kafka, so their alerts cannot fire.
  - interval: 1m
    input_series:
      - series: odradek_operator_connect_ready{kind="KafkaConnector",namespace="kafka",name="rolled"}
        values: 1+0x19 0+0x2 1+0x20
      - series: odradek_operator_connect_ready{kind="KafkaConnector",namespace="kafka",name="flapping"}
        values: 1+0x19 0 0 1 0 0 0 1 0 0 0 0 1 0 0 0 0 0 1 0 0 0
    alert_rule_test:
      - {alertname: OdradekConnectNotReady, eval_time: 28m, exp_alerts: []}
      - alertname: OdradekConnectNotReady
        eval_time: 37m
        exp_alerts:
          - exp_labels: {severity: warning, kind: KafkaConnector, namespace: kafka, name: flapping}
            exp_annotations:
              summary: The KafkaConnector kafka/flapping is not ready. Its status has the cause.
  - interval: 1m
    input_series:
      - series: odradek_operator_stalled_mirrors{namespace="kafka",name="demo"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekMirrorsStalled, eval_time: 99m, exp_alerts: []}
      - alertname: OdradekMirrorsStalled
        eval_time: 100m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, name: demo}
            exp_annotations:
              summary: KafkaMirrors of kafka/demo need manual action.
  - interval: 1m
    input_series:
      - series: odradek_mirror_problems{namespace="kafka",pod="demo-broker-0",container="broker",kafka_odradek_io_cluster="demo",mirror="move"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekMirrorProblems, eval_time: 99m, exp_alerts: []}
      - alertname: OdradekMirrorProblems
        eval_time: 100m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, kafka_odradek_io_cluster: demo, mirror: move}
            exp_annotations:
              summary: The mirror move of kafka/demo has a problem. Its status names the remedy.
  - interval: 1m
    input_series:
      - series: odradek_mirror_failed_partitions{namespace="kafka",pod="demo-broker-0",container="broker",kafka_odradek_io_cluster="demo",mirror="move"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekMirrorFailed, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekMirrorFailed
        eval_time: 91m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, kafka_odradek_io_cluster: demo, mirror: move}
            exp_annotations:
              summary: The mirror move of kafka/demo has partitions that it cannot copy any further.
  - interval: 1m
    input_series:
      - series: odradek_mirror_lag_seconds{namespace="kafka",pod="demo-broker-0",container="broker",kafka_odradek_io_cluster="demo",mirror="move",topic="orders"}
        values: 300+0x89 301+0x90
    alert_rule_test:
      - {alertname: OdradekMirrorLags, eval_time: 104m, exp_alerts: []}
      - alertname: OdradekMirrorLags
        eval_time: 105m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, kafka_odradek_io_cluster: demo, mirror: move}
            exp_annotations:
              summary: The mirror move of kafka/demo is more than five minutes behind its source.
  - interval: 1m
    input_series:
      - series: odradek_mirror_promotion_blockers{namespace="kafka",pod="demo-broker-0",container="broker",kafka_odradek_io_cluster="demo",mirror="move"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekMirrorPromotionBlocked, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekMirrorPromotionBlocked
        eval_time: 91m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, kafka_odradek_io_cluster: demo, mirror: move}
            exp_annotations:
              summary: A promotion in the mirror move of kafka/demo is blocked, and producers wait.
  - interval: 1m
    input_series:
      - series: odradek_mirror_late_records{namespace="kafka",pod="demo-broker-0",container="broker",kafka_odradek_io_cluster="demo",mirror="move"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekMirrorLateWrites, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekMirrorLateWrites
        eval_time: 91m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, kafka_odradek_io_cluster: demo, mirror: move}
            exp_annotations:
              summary: The source of the mirror move of kafka/demo has got records after the promotion.
  - interval: 1m
    input_series:
      - series: odradek_audit_events_lost_total{namespace="kafka",pod="demo-broker-0",container="broker",kind="change"}
        values: 0+0x89 5+0x90
    alert_rule_test:
      - {alertname: OdradekAuditEventsLost, eval_time: 89m, exp_alerts: []}
      - alertname: OdradekAuditEventsLost
        eval_time: 92m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: kafka/demo-broker-0 has lost audit events.
  - interval: 1m
    input_series:
      - series: odradek_tls_crl_expiry_timestamp_seconds{namespace="kafka",pod="demo-broker-0",container="broker",listener="APPS"}
        values: 91800+0x180
    alert_rule_test:
      - {alertname: OdradekCrlExpires, eval_time: 100m, exp_alerts: []}
      - alertname: OdradekCrlExpires
        eval_time: 110m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0, listener: APPS}
            exp_annotations:
              summary: A CRL of the listener APPS of kafka/demo-broker-0 expires within a day.
  - interval: 1m
    input_series:
      - series: odradek_tls_crl_expiry_timestamp_seconds{namespace="kafka",pod="demo-broker-0",container="broker",listener="APPS"}
        values: 5400+0x180
    alert_rule_test:
      - {alertname: OdradekCrlExpired, eval_time: 90m, exp_alerts: []}
      - alertname: OdradekCrlExpired
        eval_time: 93m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: kafka, pod: demo-broker-0, listener: APPS}
            exp_annotations:
              summary: A CRL of the listener APPS of kafka/demo-broker-0 is missing or has expired, so its clients are refused.
  - interval: 1m
    input_series:
      - series: odradek_audit_queue_bytes{namespace="kafka",pod="demo-broker-0",container="broker"}
        values: 500+0x180
      - series: odradek_audit_events_total{namespace="kafka",pod="demo-broker-0",container="broker",kind="change"}
        values: 0+1x89 89+0x90
      - series: odradek_tls_crl_reload_failed{namespace="kafka",pod="demo-broker-0",container="broker",listener="APPS"}
        values: 0+0x89 1+0x90
    alert_rule_test:
      - {alertname: OdradekAuditLogStuck, eval_time: 89m, exp_alerts: []}
      - alertname: OdradekAuditLogStuck
        eval_time: 105m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0}
            exp_annotations:
              summary: kafka/demo-broker-0 cannot write its audit log.
      - {alertname: OdradekCrlNotLoaded, eval_time: 100m, exp_alerts: []}
      - alertname: OdradekCrlNotLoaded
        eval_time: 110m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: demo-broker-0, listener: APPS}
            exp_annotations:
              summary: The listener APPS of kafka/demo-broker-0 cannot load its CRL file, so it misses new revocations.
  - interval: 1m
    input_series:
      - series: odradek_relay_direct_bytes_total{namespace="kafka",pod="no-uploads",container="broker",reason="no_bucket"}
        values: 0+0x89 1000+1000x90
      - series: odradek_relay_direct_bytes_total{namespace="kafka",pod="intermittent",container="broker",reason="upload"}
        values: 0+0x89 1000+0x3 2000+0x3 3000+0x3 4000+0x3 5000+0x3 6000+0x3 7000+0x3 8000+0x3 9000+0x3 10000+0x3 11000+0x3
      - series: odradek_relay_bytes_total{namespace="kafka",pod="intermittent",container="broker",direction="upload"}
        values: 0+1000x180
      - series: odradek_relay_direct_bytes_total{namespace="kafka",pod="rare",container="broker",reason="download"}
        values: 0+0x89 10+10x90
      - series: odradek_relay_bytes_total{namespace="kafka",pod="rare",container="broker",direction="upload"}
        values: 0+1000x180
      - series: odradek_relay_direct_bytes_total{namespace="kafka",pod="brief",container="broker",reason="upload"}
        values: 0+0x89 2000+2000x4 10000+0x85
      - series: odradek_relay_bytes_total{namespace="kafka",pod="brief",container="broker",direction="upload"}
        values: 0+1000x180
      - series: odradek_relay_direct_bytes_total{namespace="kafka",pod="idle",container="broker",reason="upload"}
        values: 5+0x180
      - series: odradek_relay_direct_bytes_total{namespace="kafka",pod="harmless",container="broker",reason="low_traffic"}
        values: 0+1000x180
      - series: odradek_relay_direct_bytes_total{namespace="kafka",pod="harmless",container="broker",reason="catching_up"}
        values: 0+1000x180
      - series: odradek_relay_direct_bytes_total{namespace="kafka",pod="harmless",container="broker",reason="hand_over"}
        values: 0+1000x180
    alert_rule_test:
      - {alertname: OdradekRelayFallsBack, eval_time: 104m, exp_alerts: []}
      - alertname: OdradekRelayFallsBack
        eval_time: 106m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: kafka, pod: no-uploads}
            exp_annotations:
              summary: kafka/no-uploads replicates relayed topics directly, which costs traffic between zones. The console's page Zones says why.
          - exp_labels: {severity: warning, namespace: kafka, pod: intermittent}
            exp_annotations:
              summary: kafka/intermittent replicates relayed topics directly, which costs traffic between zones. The console's page Zones says why.
