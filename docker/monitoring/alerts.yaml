# Prometheus alert rules for Martlet. Each job is one cluster. See docs/operations/monitoring.md.
groups:
  # These rules show the findings of `martlet doctor`. The label `check` names the finding.
  - name: martlet-health
    rules:
      - alert: MartletUnavailable
        expr: max by (job, check) (martlet_health_check) == 3
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Clients of cluster {{ $labels.job }} fail, or records are missing: {{ $labels.check }}."
          description: "`martlet doctor` shows the evidence and the remedies."
      - alert: MartletRecordsSetAside
        expr: max by (job, check) (martlet_health_check{check="set-aside"}) == 2
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} has set aside committed records, which may be missing from their partitions."
          description: "`martlet doctor` names the broker. Restore or discard the entries before they expire."
      - alert: MartletDegraded
        expr: max by (job, check) (martlet_health_check{check!="set-aside"}) == 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} lacks redundancy, or a failure is coming: {{ $labels.check }}."
          description: "`martlet doctor` shows the evidence and the remedies."

  # No running node can observe that a node, or the active controller, is missing from the scrapes.
  - name: martlet-availability
    rules:
      - alert: MartletNodeDown
        expr: up == 0 and on (job, instance) max_over_time(kafka_server_kafkaserver_brokerstate[1d])
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} does not respond to scrapes."
          description: "The process has stopped or is unreachable. Check its machine and its log."
      - alert: MartletNoActiveController
        expr: |
          sum by (job) (kafka_controller_kafkacontroller_activecontrollercount) != 1
          or count by (job) (kafka_server_kafkaserver_brokerstate)
          unless count by (job) (kafka_controller_kafkacontroller_activecontrollercount)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} does not have exactly one active controller."
          description: "Partitions cannot fail over and topics cannot change. Restore a majority of the controllers."
      - alert: MartletBalancerBlocked
        expr: max by (job) (martlet_balancer_blocked) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The balancer of cluster {{ $labels.job }} cannot move replicas."
          description: "`martlet cluster balancer-status` shows the cause."

  - name: martlet-data
    rules:
      - alert: MartletUncleanLeaderElection
        expr: sum by (job) (increase(kafka_controller_controllerstats_uncleanleaderelections_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} elected a leader that was not in sync."
          description: "Acknowledged records may be lost. The controller's log names the partitions."
      - alert: MartletMetadataErrors
        expr: |
          kafka_controller_kafkacontroller_metadataerrorcount > 0
          or kafka_server_brokermetadatametrics_metadata_apply_error_count > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} failed to apply a metadata record."
          description: "The node's metadata may differ from the cluster's. Its log has the cause."

  - name: martlet-tiered-storage
    rules:
      - alert: MartletRemoteUploadLag
        expr: sum by (job, instance) (kafka_server_brokertopicmetrics_remotecopylagbytes) > 10e9
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has more than 10 GB of segments that are not uploaded."
          description: "Check the copy quota and the network. Raise this threshold if topics delay their uploads."

  - name: martlet-mirrors
    rules:
      - alert: MartletMirrorBehind
        expr: max by (job, mirror) (martlet_mirror_cut_age_seconds) > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The newest cut of mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} old."
          description: "A failover would lose the later records. `martlet doctor` on {{ $labels.job }} shows the cause."

  - name: martlet-load
    rules:
      - alert: MartletEventLoopsBusy
        expr: kafka_network_socketserver_networkprocessoravgidle_percent < 0.2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The event loops of {{ $labels.instance }} are more than 80% busy."
          description: "Request latency will rise. Add processors or brokers, or check for a slow disk."
      - alert: MartletFileDescriptorsLow
        expr: process_open_fds / process_max_fds > 0.75 and on (job, instance) kafka_server_kafkaserver_brokerstate
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 75% of its file descriptors."
          description: "At the limit the node rejects connections. Raise the limit on open files."

  - name: martlet-consumers
    rules:
      - alert: MartletConsumerLag
        expr: max by (job, consumergroup, topic) (martlet_consumergroup_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}."
          description: "`martlet explain group` shows the cause. Delete the group if it is no longer used."
      - alert: MartletConsumerLagUnknown
        expr: martlet_consumergroup_lag_unknown_partitions > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot determine the lag of {{ $value }} committed offsets."
          description: "The partitions have no leader, or their leaders do not respond to this broker."
      - alert: MartletSeriesDropped
        expr: martlet_metrics_dropped_series > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} omits {{ $value }} series."
          description: "Some groups or topics are not monitored. Raise {{ $labels.limit }}."
  - name: backup
    rules:
      - alert: MartletBackupDown
        expr: up == 0 and on (job, instance) max_over_time(martlet_backup_restore_point_age_seconds[1d])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup {{ $labels.instance }} does not respond to scrapes."
          description: "The process has stopped or is unreachable, so new records may have no backup. Check its log."
      - alert: MartletBackupBehind
        expr: martlet_backup_restore_point_age_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The newest restore point of {{ $labels.instance }} is {{ $value | humanizeDuration }} old."
          description: "The log event `backupDelayed` of `martlet backup run` names the cause."
      - alert: MartletBackupUnverified
        expr: martlet_backup_verified_point_age_seconds > 900
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The newest verified restore point of {{ $labels.instance }} is {{ $value | humanizeDuration }} old."
          description: "The log events `backupDamaged` and `backupDelayed` of `martlet backup run` name the cause."
      - alert: MartletBackupDamaged
        expr: martlet_backup_damaged > 0
        labels: {severity: critical}
        annotations:
          summary: "An object of the backup {{ $labels.instance }} is missing or corrupt."
          description: "The backup is making a new full copy. Find out what has changed the object, such as a lifecycle rule."
      - alert: MartletBackupUnreadPartitions
        expr: martlet_backup_unread_partitions > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup {{ $labels.instance }} cannot read {{ $value }} partitions."
          description: "The log event `backupIncomplete` names the partitions, and `backupDelayed` names the cause."
      - alert: MartletBackupMissedRecords
        expr: increase(martlet_backup_missed_offsets_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Records were deleted before the backup {{ $labels.instance }} had copied them."
          description: "The log event `backupLogChanged` names the partition. Raise its retention or the backup's rate limit."

  # These rules need a scrape of every Connect worker. See docs/connect.md.
  - name: martlet-connect
    rules:
      - alert: MartletSinkCommitsFailing
        expr: kafka_connect_sink_table_commit_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The connector {{ $labels.connector }} cannot commit to the table {{ $labels.table }}."
          description: "`martlet connect status {{ $labels.connector }}` shows the cause. The task catches up after you correct it."
      - alert: MartletConnectTaskFailing
        # A task that fails again after each restart is running for a part of the time.
        expr: >-
          max by (job, connector) (
            kafka_connect_connector_task_metrics_status{status=~"failed|restarting"}
            or increase(kafka_connect_connector_task_metrics_failure_total[5m]) > 0
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A task of the connector {{ $labels.connector }} has failed, or keeps failing."
          description: "`martlet connect status {{ $labels.connector }}` shows the cause and the remedy."
