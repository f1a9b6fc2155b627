# Prometheus alert rules for Martlet. Each job is one cluster. See docs/operations/monitoring.md.
groups:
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
      - alert: MartletOfflinePartitions
        expr: |
          max by (job) (
            kafka_controller_kafkacontroller_offlinepartitionscount
            and on (job, instance) kafka_controller_kafkacontroller_activecontrollercount == 1
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} has {{ $value }} partitions without a leader."
          description: "Clients can neither read nor write them. `martlet doctor` names the brokers to restart."
      - alert: MartletUnderMinISR
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} has {{ $value }} partitions below min.insync.replicas."
          description: "They reject writes with acks=all. `martlet doctor` names the missing replicas."
      - alert: MartletUnderReplicated
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} has {{ $value }} under-replicated partitions."
          description: "A broker is down or cannot keep up. `martlet doctor` names the missing replicas."
      - alert: MartletBrokerFenced
        expr: |
          max by (job) (
            kafka_controller_kafkacontroller_fencedbrokercount
            and on (job, instance) kafka_controller_kafkacontroller_activecontrollercount == 1
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} has {{ $value }} fenced brokers."
          description: "Restart each of them, or remove it with `martlet cluster decommission`."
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
      - alert: MartletLogDirectoryUnavailable
        expr: |
          kafka_log_logmanager_offlinelogdirectorycount
          + martlet_full_log_directories + martlet_stalled_log_directories > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A log directory of {{ $labels.instance }} has failed, is full or is stalled."
          description: "Its replicas accept no writes. The node's log names the directory and the cause."
      - alert: MartletSlowReplica
        expr: martlet_slow_replicas > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.broker }} has a slow {{ $labels.cause }} {{ $labels.directory }}"
          description: "Its replicas have left the ISRs that do not need them. Check the disk or the network path."
      - alert: MartletDiskNearlyFull
        expr: |
          martlet_log_directory_free_bytes / martlet_log_directory_total_bytes < 0.15
          or martlet_log_directory_free_inodes / martlet_log_directory_total_inodes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} has less than 15% of its space or inodes left."
          description: "Enlarge the disk, shorten the retention, or move replicas with `martlet cluster rebalance`."
      - alert: MartletCorruptSegments
        expr: martlet_log_damaged_segments > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has corrupt segments that no replica could repair."
          description: "Consumers cannot read the affected records. The node's log names the segments."
      - alert: MartletRecordsSetAside
        expr: martlet_set_aside_entries{impact="committed"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has set aside committed records, which may be missing from their partitions."
          description: "Run `martlet set-aside list` on the node, and restore or discard the entries before they expire."
      - alert: MartletRecordsLost
        expr: martlet_set_aside_entries{impact="lost"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} leads partitions whose log files were missing at startup."
          description: "Run `martlet set-aside list` on the node. Restore the records from a backup, and discard the entries."
      - alert: MartletUnusableLeaderLogs
        expr: martlet_unusable_leader_logs > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} should lead partitions for which it has no usable log."
          description: "These partitions are unavailable. `martlet status` names them and the cause."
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
      - alert: MartletRemoteUploadsFailing
        expr: sum by (job, instance) (increase(kafka_server_brokertopicmetrics_remotecopyerrors_total[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot upload segments to tiered storage."
          description: "The segments stay on its disk, which may fill up. `martlet doctor` names the cause."
      - alert: MartletRemoteReadsFailing
        expr: sum by (job, instance) (increase(kafka_server_brokertopicmetrics_remotefetcherrors_total[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read segments from tiered storage."
          description: "Consumers of older records are waiting. `martlet doctor` names the cause."
      - alert: MartletRemoteDeletionsFailing
        expr: sum by (job, instance) (increase(kafka_server_brokertopicmetrics_remotedeleteerrors_total[5m])) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot delete segments from tiered storage."
          description: "The bucket keeps expired records. `martlet doctor` names the cause."
      - alert: MartletRemoteUploadLag
        expr: sum by (job, instance) (kafka_server_brokertopicmetrics_remotecopylagbytes) > 10e9
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has more than 10 GB of segments that are not uploaded."
          description: "Check the copy quota and the network. Raise this threshold if topics delay their uploads."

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
