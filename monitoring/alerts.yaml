# Prometheus alerting rules. List this file under rule_files. Use one scrape job per cluster, with a job name that
# starts with "kserver".
#
# Severity levels:
#   critical  page someone: clients are failing, or data is at risk
#   warning   investigate today: it will get worse, or one more failure makes it critical
#   info      no notification needed; it gives context for other alerts
#
# A comment explains each threshold. docs/monitoring.md describes how to change them.
groups:
  - name: kserver
    rules:
      # A restart takes less than two minutes.
      - alert: KserverDown
        expr: up{job=~"kserver.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.instance }} is unreachable, or refuses the scrapes"
          description: >-
            Prometheus could not scrape this broker for two minutes. If the target's error is status 401 or 403, the broker runs,
            and Prometheus needs a user with Describe on the cluster; kserver cluster health names refused scrapes. Otherwise other
            brokers now lead its replicated partitions: check whether the process is running, read the end of its log, and start it.

      # An election takes less than two seconds.
      - alert: KserverNoController
        expr: sum by (job) (kserver_controller_active) < 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} has no active controller"
          description: >-
            Topics cannot be created or changed, and no new leaders are elected when a broker fails. A majority of the voters
            must be running and connected: start those that are down, and check for a network partition.

      - alert: KserverOfflinePartitions
        expr: max by (job) (kserver_controller_unhealthy_partitions{problem="offline"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} are offline"
          description: >-
            Clients cannot produce to or consume from these partitions. All brokers that hold their records are down or have
            failed disks. Start these brokers. kserver_topic_unhealthy_partitions shows the topics.

      - alert: KserverUncleanElection
        expr: sum by (job) (increase(kserver_controller_unclean_elections_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "An unclean election in {{ $labels.job }} may have lost records"
          description: >-
            A replica that was not in sync has become a leader, and the records that it lacks are lost. The controller's log names
            the partitions: search for "unclean leader election". Consumers of these partitions may have been reset.

      # Shorter than the default delivery.timeout.ms of producers (2 minutes), after which sends fail.
      - alert: KserverTooFewReplicas
        expr: max by (job) (kserver_controller_unhealthy_partitions{problem="under_min_isr"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} are under min ISR"
          description: >-
            The ISR is smaller than min.insync.replicas, so producers with acks=all fail. Start the brokers that are down.
            If all are running, look for a broker with a slow disk or network.

      - alert: KserverLogDirFailed
        expr: kserver_log_dir_online == 0
        labels: {severity: critical}
        annotations:
          summary: "Log directory {{ $labels.dir }} of broker {{ $labels.instance }} is offline"
          description: >-
            A write or fsync failed, and the directory stays offline until the broker restarts. See the broker log and the
            kernel log for the cause. Replace the disk, or restart the broker once the cause is fixed.

      # The broker has already waited for log.dir.stall.timeout.ms.
      - alert: KserverDiskStalled
        expr: kserver_log_dir_stalled == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} is stalled"
          description: >-
            Writes do not complete. Other brokers now lead its partitions, except those with no other in-sync replica. Check
            the kernel log, the volume, and whether the file system is frozen. The broker recovers when the disk does.

      - alert: KserverSlowBroker
        expr: kserver_replica_slow == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} is far slower than the other brokers"
          description: >-
            It has given up leadership and left the ISRs that have enough other members, so those partitions have one in-sync
            replica less. kserver cluster health says whether its disk, its link or its CPU is the cause. It returns by itself once it
            keeps up.

      - alert: KserverJournalFailed
        expr: kserver_log_journal_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "The disk of the commit journal of {{ $labels.dir }} on {{ $labels.instance }} has failed"
          description: >-
            No record is lost, but commits now sync each segment and are slower. Replace the disk of log.journal.dir, or delete
            that key, and restart the broker.

      - alert: KserverDiskFull
        expr: kserver_log_dir_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} is full"
          description: >-
            Less than log.dir.reserve.bytes is free, so produce requests are rejected. Reads and deletions still work. Lower
            retention.ms or retention.bytes of large topics (kserver_topic_size_bytes), delete topics, or add space.

      # A day leaves time to act during working hours. Less than 25% must be free, so that a new cluster does not alert
      # while it grows to its retention limit.
      - alert: KserverDiskFillsUp
        expr: >-
          predict_linear(kserver_log_dir_free_bytes[6h], 24 * 3600) < 0
          and kserver_log_dir_free_bytes / kserver_log_dir_total_bytes < 0.25
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} will be full within a day"
          description: >-
            The forecast is based on the last six hours. Find the growing topics (kserver_topic_size_bytes) and lower their
            retention, or add space. When the disk is full, produce requests are rejected.

      # A restart, including the catch-up, usually takes less than 15 minutes.
      - alert: KserverUnderReplicated
        expr: max by (job) (kserver_controller_unhealthy_partitions{problem="under_replicated"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} are under-replicated"
          description: >-
            Some replicas are not in the ISR, so another failure may stop writes. Look for a broker that is down
            (kserver_controller_fenced_brokers), or that lags because of its disk or network.

      # A rolling restart also shrinks and expands the ISRs, but is over sooner.
      - alert: KserverISRUnstable
        expr: >-
          sum by (job) (increase(kserver_controller_isr_shrinks_total[15m])) > 0
          and sum by (job) (increase(kserver_controller_isr_expansions_total[15m])) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "Replicas of {{ $labels.job }} keep leaving and joining their ISRs"
          description: >-
            Producers with acks=all wait each time a follower falls behind. Look for a broker with a slow or full disk, an overloaded
            network, or repeated restarts.

      - alert: KserverCommittedRecordsTruncated
        expr: kserver_replica_truncated_files > 0
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.instance }} has truncated committed records"
          description: >-
            A partition's leader lacked them, and the files named *.truncated may be the last copy. Search the broker's log for
            "truncating committed records", save what you need, and delete the files.

      # A broker deletes most stray logs within seconds.
      - alert: KserverStrayLogs
        expr: kserver_replica_stray_bytes > 2^30
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} keeps logs that are not its replicas"
          description: >-
            These directories, named *-stray, use disk space and may hold records that the cluster has lost. Search the broker's
            log for "keeping a stray log", save what you need, and delete them.

      # An hour is enough to add replicas after a single node has grown into a cluster.
      - alert: KserverSingleReplicas
        expr: max by (job) (kserver_controller_single_replica_partitions) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have a single replica"
          description: >-
            They go offline when their broker is down, and are lost if its disk fails. kserver topic list --internal shows the topics.
            Add replicas: kserver topic alter --all --replicas 3.

      - alert: KserverBrokerFenced
        expr: max by (job) (kserver_controller_fenced_brokers) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers of {{ $labels.job }} are fenced"
          description: >-
            Start them, or find out why they cannot reach the controller. If a broker is permanently gone, run
            kserver cluster decommission.

      # A restart takes less than two minutes.
      - alert: KserverVoterUnavailable
        expr: max by (job, status) (kserver_controller_voters{status!="up"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} voters of {{ $labels.job }} are {{ $labels.status }}"
          description: >-
            The quorum tolerates fewer failures, and without a majority there is no active controller. kserver cluster health
            names the voters. Start them, or replace them if they are permanently gone.

      # Longer than a usual maintenance window.
      - alert: KserverLongMaintenance
        expr: max by (job) (kserver_controller_nodes{state="maintenance"}) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} have been in maintenance for six hours"
          description: >-
            Such a node leads no partitions, and its replicas are not re-created while it is down. kserver cluster shows the
            nodes. If the work is done, run kserver cluster maintenance NODE off.

      # The topics whose lag raises no alert. The group has not read them for five minutes, and has not run for a total of 20 minutes
      # within the last day. So a test or a one-off command raises nothing, and a group that stops raises its alerts for a day.
      # While a group runs, each topic in which it has offsets counts.
      - record: group_topic:kserver:unused
        expr: >-
          min by (job, group, topic) (kserver_group_idle_seconds) > 300
          unless on (job, group) count_over_time((min by (job, group) (kserver_group_idle_seconds) <= 300)[1d:5m]) >= 4

      # Ten minutes suits consumers that run continuously. Use a separate rule for batch consumers.
      - alert: KserverGroupBehind
        expr: max by (job, group) (kserver_group_lag_seconds unless on (job, group, topic) group_topic:kserver:unused) > 600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has a lag of {{ $value | humanizeDuration }}"
          description: >-
            This is the age of the oldest record that the group has not consumed. If the group is consuming, it is too slow:
            add members, up to the number of partitions. If it has stopped, KserverGroupStopped also fires.

      # Without commits, the age grows by 900 s in 15 minutes. The threshold is 840 s.
      - alert: KserverGroupStopped
        expr: max by (job, group) (delta(kserver_group_lag_seconds[15m]) unless on (job, group, topic) group_topic:kserver:unused) > 840
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has consumed nothing for 15 minutes"
          description: >-
            At least one partition has lag, and the group commits no offsets for it. Its consumers are down, or a consumer
            keeps failing on the same record. kserver group describe shows the partition; see the consumer's log for the cause.

      # A healthy consumer that started at the end commits soon after the next record arrives.
      - alert: KserverGroupNeverCommitted
        expr: max by (job, group) (delta(kserver_group_uncommitted_records[15m]) > 0 and kserver_group_uncommitted_records > 0)
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has never committed an offset for a partition that receives records"
          description: >-
            A consumer holds the partition, but hangs or fails before its first commit. kserver group describe shows the partition
            and the consumer. Exclude groups that store their offsets outside Kafka.

      # The broker cannot tell a consumer that hangs from one that has started at the end of an idle topic.
      - alert: KserverGroupWithoutOffsets
        expr: max by (job, group) (kserver_group_uncommitted_records == kserver_group_lag_records > 0)
        for: 20m
        labels: {severity: info}
        annotations:
          summary: "Group {{ $labels.group }} holds a topic with records, and has committed no offset for it"
          description: >-
            Its consumers hang before their first commit, or have started at the end and wait for new records.

      # The gauge returns to 0 with the next commit, so the alert stays for an hour.
      - alert: KserverRecordsExpiredUnread
        expr: max by (job, group, topic) (max_over_time(kserver_group_expired_records[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} records of {{ $labels.topic }} were deleted before group {{ $labels.group }} consumed them"
          description: >-
            Retention or DeleteRecords passed the group's committed offset. The count includes aborted records. Raise the topic's
            retention or speed up the group. If the group is no longer used, delete it.

      - alert: KserverConsumerOvertaken
        expr: sum by (job) (increase(kserver_request_fetches_expired_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A running consumer of {{ $labels.job }} has asked for records that were already deleted"
          description: >-
            Retention or DeleteRecords has overtaken it, and it has skipped records, perhaps only aborted ones, or stopped.
            kserver top --sort errors shows the client at that moment. Raise the topic's retention or speed up the group.

      - alert: KserverGroupsRefused
        expr: increase(kserver_group_memory_refusals_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} refuses new groups"
          description: >-
            Its groups and offsets have used up their memory. Look for a client that takes a new group id each time, and delete the
            unused groups, or raise group.coordinator.max.bytes.

      # kserver cluster health warns from the same fraction.
      - alert: KserverLimitNear
        expr: kserver_broker_limit_used_ratio >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its limit on {{ $labels.limit }}"
          description: >-
            At the limit, it accepts no new ones. kserver cluster health says what to delete or to raise.

      # The notice is a twelfth of the lifetime, and at most 14 days.
      - alert: KserverCertificateExpires
        expr: kserver_network_tls_expiry_time_seconds < time() + kserver_network_tls_expiry_notice_seconds
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.subject }} on {{ $labels.instance }} is valid only until {{ $value | humanizeTimestamp }}"
          description: >-
            Renew it, and replace the file of listener {{ $labels.listener }}; that needs no restart. Remove a CA that is no longer used.

      - alert: KserverCertificateExpired
        expr: kserver_network_tls_expiry_time_seconds{required="true"} < time()
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.subject }} on {{ $labels.instance }} has expired"
          description: >-
            New connections of listener {{ $labels.listener }} fail. Renew the certificate, and replace its file; that needs no restart.

      # A CPU limit often holds a broker up in bursts, so a quarter of the time is enough.
      - alert: KserverShortOfCPU
        expr: avg_over_time(kserver_broker_saturated{resource="cpu"}[5m]) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} is short of CPU"
          description: >-
            Clients wait, and its disks and threads look slow too. kserver cluster health says whether a CPU limit or busy cores are
            the cause. Raise or remove the limit, add cores, or look for small batches with kserver top --batches.

      - alert: KserverSaturated
        expr: kserver_broker_saturated{resource!="cpu"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} is saturated: {{ $labels.resource }}"
          description: >-
            disk: syncs are slow and run back to back. request_memory: raise queued.max.request.bytes.
            workers: raise num.io.threads. event_loops: raise num.network.threads, or add brokers.

      # SSDs and disks with a battery-backed cache sync within a few ms, spinning disks within 30 ms. A lack of CPU lengthens syncs
      # too, and raises KserverShortOfCPU instead.
      - alert: KserverSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, dir, le) (rate(kserver_log_commit_duration_seconds_bucket[5m]))) > 0.2
          unless on (job, instance) avg_over_time(kserver_broker_saturated{resource="cpu"}[5m]) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Syncing {{ $labels.dir }} on {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          description: >-
            This is the p99 sync latency, and producers wait for syncs. Look for other programs that use the disk, and for
            disk errors in the kernel log.

      # Setting up a new client causes less than one failure per second.
      - alert: KserverClientsRefused
        expr: sum by (job, cause) (rate(kserver_request_failures_total{cause=~"authentication|authorization"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.job }} are rejected: {{ $labels.cause }}"
          description: >-
            Clients use a wrong password or certificate, or are denied by ACLs. The broker log and the audit log (audit.log)
            show the users and their requests.

      - alert: KserverFaults
        expr: sum by (job, instance) (increase(kserver_request_failures_total{cause="server"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} had internal errors while handling requests"
          description: >-
            This is a bug in kserver. The broker log has an ERROR line for each occurrence; please report it.

      - alert: KserverDamagedRecords
        expr: increase(kserver_log_scrub_damaged_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} has found corrupt records on its disk"
          description: >-
            The log names the partition and the file. The broker fetches the replica again by itself, if another replica has the
            records. Check the disk.

      - alert: KserverDeadLettersDropped
        expr: increase(kserver_share_dead_letters_dropped_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} has archived records of a share group without dead letters"
          description: >-
            The group's dead-letter topic was unset while they waited. The log names the group and the offsets.

      # A failover of the dead-letter topic's leader ends sooner.
      - alert: KserverDeadLettersStalled
        expr: kserver_share_dead_letters_stalled > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} cannot write the dead letters of a share group"
          description: >-
            The group stops on a partition when the waiting records use up its record locks. The log names the group and the reason.
            Check that the dead-letter topic exists, is available and sets errors.deadletterqueue.group.enable=true.

      # A broker with an object store, but without tiered partitions, still needs the store for backups.
      - alert: KserverStoreUnusable
        expr: kserver_tier_store_writable == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} cannot write to the object store"
          description: >-
            Nothing is uploaded or backed up, and tiered topics grow on the local disks. The broker log and kserver doctor
            give the reason.

      - alert: KserverUploadsFail
        expr: kserver_tier_failing_partitions > 0 and kserver_tier_store_writable == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} cannot upload or delete the segments of {{ $value }} partitions"
          description: >-
            The broker log names a partition and the reason. Records that are not uploaded stay on the local disks.

      - alert: KserverUploadsLag
        expr: kserver_tier_upload_lag_seconds > kserver_tier_upload_max_delay_seconds + 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} has records that are overdue for upload"
          description: >-
            A restore would lose them, and they stay on the local disks. Check the upload quota, the bandwidth to the object
            store, and whether a transaction has been open for long.

      - alert: KserverBackupFails
        expr: increase(kserver_tier_backup_errors_total[15m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} keeps failing to back up to, or restore from, the object store"
          description: >-
            A restore may bring back outdated settings or group offsets. The broker log has the reason.

      # The brokers name an obstacle before the point is three intervals old.
      - alert: KserverRecoveryPointOverdue
        expr: max by (job) (kserver_tier_recovery_point_age_seconds{held_back_by!=""})
        labels: {severity: warning}
        annotations:
          summary: "The recovery point of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: >-
            A restore of the cluster would lose all changes since then. kserver cluster health says what holds the next point back.

      # The lag of the offsets includes the time for which the recovery point has been held back.
      - alert: KserverBackupOld
        expr: >-
          max by (job, kind) (kserver_tier_backup_lag_seconds{kind=~"snapshots|offsets"}) > on (job) group_left ()
          (max by (job) (kserver_tier_upload_max_delay_seconds) + 3600)
          or min by (job, kind) (kserver_tier_backup_lag_seconds{kind="metadata"}) > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The backup of the {{ $labels.kind }} of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: >-
            A restore would lose the changes since then. kserver cluster health and the broker logs give the reason.

      - alert: KserverTopicsNotBackedUp
        expr: max by (job) (kserver_tier_unprotected_topics{reason="unset"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The bucket of {{ $labels.job }} does not get the records of {{ $value }} topics"
          description: >-
            kserver cluster health names them. Set log.remote.storage.enable=true on the brokers, or set remote.storage.enable
            on each topic: to true, or to false if it needs no backup.

      - alert: KserverRemoteDataDamaged
        expr: >-
          sum by (job, instance) (increase(kserver_tier_download_errors_total{cause="damaged"}[1h])) > 0
          or sum by (job, instance) (increase(kserver_tier_manifest_repairs_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} has found missing, damaged or diverged objects in the object store"
          description: >-
            The broker log names the partition. Damaged records are not served. Check that no lifecycle rule or other program
            changes the bucket, and whether there was an unclean election.

      - alert: KserverRemoteCacheFails
        expr: increase(kserver_tier_download_errors_total{cause="disk"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} cannot write to its cache of remote records"
          description: >-
            Consumers cannot read remote records from it. Free space on the disk of remote.log.cache.dir, or check that disk.

      - alert: KserverReplicaNotRepaired
        expr: kserver_replica_damaged > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} has damaged replicas that it cannot repair"
          description: >-
            Run kserver cluster to see why each repair waits. Until then, the partition has one good copy less.

      # Timestamps and retention depend on the clock. NTP is accurate to milliseconds, and a scrape takes less than a second.
      - alert: KserverClockWrong
        expr: abs(kserver_broker_time_seconds - timestamp(kserver_broker_time_seconds)) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          description: >-
            Records get wrong timestamps and may be deleted at the wrong time. Check time synchronization (chronyc tracking,
            timedatectl) on this machine and on the Prometheus server.

      # A rolling change of a setting takes a few minutes.
      - alert: KserverSettingsDiffer
        expr: max by (job, broker, key, value, others) (kserver_controller_differing_setting) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            Broker {{ $labels.broker }} of {{ $labels.job }} has {{ $labels.key }}="{{ $labels.value }}",
            but the others have "{{ $labels.others }}"
          description: >-
            It may ignore the ACLs, hold the backup back, or keep more records than it should. Correct its settings file and restart it.

      - alert: KserverSchemasUnreadable
        expr: kserver_schema_read_failing_seconds > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} cannot read the topic _schemas"
          description: >-
            Schemas cannot be registered through it, and validated topics accept only the schemas that it knows. The broker log
            has the reason.

      - alert: KserverLinkProblem
        expr: max by (job, link) (kserver_link_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The link {{ $labels.link }} of {{ $labels.job }} needs attention"
          description: >-
            It does not copy all that it should, or producers still write to its source after a promotion. kserver link status
            has the reason.

      # At the limit, connections are refused and log segments cannot be opened.
      - alert: KserverFilesRunOut
        expr: process_open_fds{job=~"kserver.*"} / process_max_fds > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open file limit"
          description: >-
            Connections and log segments use file descriptors. Raise the limit (LimitNOFILE of the service) and restart the broker.

      # The controller moves leaders back within five minutes (leader.imbalance.check.interval.seconds).
      - alert: KserverLeadersMoved
        expr: max by (job) (kserver_controller_unhealthy_partitions{problem="not_preferred_leader"}) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} are not led by their preferred replica"
          description: >-
            The load may be uneven. kserver partition elect --all moves leadership back to the preferred
            replicas, if their brokers are running.
