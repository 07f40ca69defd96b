# Alerts for Prometheus. Name this file under rule_files, and give the job that scrapes kserver a name that begins with
# "kserver", one job for each cluster.
#
# severity says who has to hear of it:
#   critical  wake somebody: clients fail now, or records are in danger
#   warning   look at it today: it becomes worse, or one more fault makes it critical
#   info      nobody need be told; it explains other alerts
#
# Each threshold has its reason in a comment. docs/monitoring.md says how to change them.
groups:
  - name: kserver
    rules:
      # Two minutes are longer than a restart takes.
      - alert: KserverDown
        expr: up{job=~"kserver.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.instance }} does not answer"
          description: >-
            Prometheus has had no metrics of this broker for two minutes. Other brokers lead its partitions, if these have
            replicas there. Look whether the process runs and what its log ends with, then start it.

      # An election takes less than two seconds.
      - alert: KserverNoController
        expr: sum by (job) (kserver_controller_active) < 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} has no active controller"
          description: >-
            No topic can be created or changed, and no new leader is chosen when a broker fails. Most controllers must run
            and reach each other: start those that are down, and look for a network that is cut.

      - alert: KserverOfflinePartitions
        expr: max by (job) (kserver_controller_unhealthy_partitions{problem="offline"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} are offline"
          description: >-
            Clients can neither write to these partitions nor read them. All brokers that hold their records are down, or
            their disks failed. Start these brokers. kserver_topic_unhealthy_partitions names the topics.

      # Shorter than the delivery.timeout.ms of producers, after which they give records up: 2 minutes by default.
      - alert: KserverTooFewReplicas
        expr: max by (job) (kserver_controller_unhealthy_partitions{problem="under_min_isr"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} refuse writes"
          description: >-
            Fewer replicas are in sync than min.insync.replicas, so producers with acks=all fail. Start the brokers that are
            down. If all run, look for one whose disk or network is slow.

      - alert: KserverLogDirFailed
        expr: kserver_log_dir_online == 0
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.instance }} has lost the log directory {{ $labels.dir }}"
          description: >-
            A write or sync failed, and the broker does not use the directory until it starts again. The log of the broker
            and that of the kernel say why. Replace the disk, or start the broker again if the cause is gone.

      # The broker has waited for log.dir.stall.timeout.ms already.
      - alert: KserverDiskStalled
        expr: kserver_log_dir_stalled == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} hangs"
          description: >-
            Writes do not finish. Other brokers lead its partitions, except those that have no other in-sync replica. Look at
            the kernel's log, the volume and frozen file systems. The broker comes back by itself when the disk does.

      - alert: KserverDiskFull
        expr: kserver_log_dir_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} is full"
          description: >-
            Less than log.dir.reserve.bytes is free, so records of clients are refused. Reading and deleting go on. Shorten
            retention.ms or retention.bytes of large topics (kserver_topic_size_bytes), delete topics, or add space.

      # A day leaves time to act in working hours. Below a quarter free, so that a new cluster that fills its retention is
      # no alert.
      - alert: KserverDiskFillsUp
        expr: >-
          predict_linear(kserver_log_dir_free_bytes[6h], 24 * 3600) < 0
          and kserver_log_dir_free_bytes / kserver_log_dir_total_bytes < 0.25
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} will be full within a day"
          description: >-
            It fills as fast as in the last six hours. Find the topics that grow (kserver_topic_size_bytes), shorten their
            retention, or add space. When it is full, records are refused.

      # A restart, with what the broker has to copy afterwards, is mostly done in a quarter of an hour.
      - alert: KserverUnderReplicated
        expr: max by (job) (kserver_controller_unhealthy_partitions{problem="under_replicated"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} miss a replica"
          description: >-
            Records are there, but on fewer brokers than they should be: the next fault may stop writes. Look for a broker
            that is down (kserver_controller_fenced_brokers), or one that cannot follow because of its disk or network.

      # An hour is enough to add replicas after a single node has grown into a cluster.
      - alert: KserverSingleReplicas
        expr: max by (job) (kserver_controller_single_replica_partitions) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have a single replica"
          description: >-
            They are offline while their broker is down, and lost with its disk. kserver topic list --internal shows the topics.
            Add replicas (kserver topic alter --all --replicas 3), and set default.replication.factor for new topics.

      - alert: KserverBrokerFenced
        expr: max by (job) (kserver_controller_fenced_brokers) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers of {{ $labels.job }} are registered but do not serve"
          description: >-
            Start them, or look why they do not reach the controller. If a broker is gone for good, move its partitions away
            (kserver cluster drain) and take it out of the cluster (kafka-cluster.sh unregister).

      # Ten minutes suit consumers that work all the time. Give groups that work in batches a rule of their own.
      - alert: KserverGroupBehind
        expr: max by (job, group) (kserver_group_lag_seconds) > 600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind"
          description: >-
            The oldest record that the group has not consumed is that old. If it consumes, it is too slow: add members, up to
            the number of partitions. If it does not, KserverGroupStopped says so, too.

      # The age grows by a second in each second when nothing is committed: 840 of the 900 in a quarter of an hour.
      - alert: KserverGroupStopped
        expr: max by (job, group) (delta(kserver_group_lag_seconds[15m])) > 840
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has consumed nothing for a quarter of an hour"
          description: >-
            Records wait in at least one partition, and the group commits no offset there. Its consumers are down, or one
            fails at the same record again and again. kserver group describe shows the partition; the consumer's log says why.

      - alert: KserverSaturated
        expr: kserver_broker_saturated == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} wait for its {{ $labels.resource }}"
          description: >-
            disk: commits take long and follow each other without a pause. request_memory: raise queued.max.request.bytes.
            workers: raise num.io.threads. event_loops: raise num.network.threads, or add brokers.

      # Disks with a battery or flash answer within a few milliseconds, turning ones within 30.
      - alert: KserverSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, dir, le) (rate(kserver_log_commit_duration_seconds_bucket[5m]))) > 0.2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Syncing {{ $labels.dir }} on {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          description: >-
            One sync in a hundred takes longer than that, and producers wait for it. Look for other programs that use the
            disk, and for its errors in the kernel's log.

      # One a second is more than a client that is being set up makes.
      - alert: KserverClientsRefused
        expr: sum by (job, cause) (rate(kserver_request_failures_total{cause=~"authentication|authorization"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.job }} are refused: {{ $labels.cause }}"
          description: >-
            Clients have a wrong password or certificate, or lack a right. The broker's log and the audit log (audit.log) name
            the users and what they asked for.

      - alert: KserverFaults
        expr: sum by (job, instance) (increase(kserver_request_failures_total{cause="server"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} failed at requests of clients"
          description: >-
            This is a fault of kserver. Its log has a line of level ERROR for each; please report it.

      - alert: KserverDamagedRecords
        expr: increase(kserver_log_scrub_damaged_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} has found damaged records on its disk"
          description: >-
            The log names the partition and the file. Other replicas have the records: move the partition away from this disk,
            and check the disk.

      # Timestamps and retention go by the clock. NTP keeps it right within milliseconds; a scrape takes less than a second.
      - alert: KserverClockWrong
        expr: abs(kserver_broker_time_seconds - timestamp(kserver_broker_time_seconds)) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          description: >-
            Records get wrong times, and are deleted too early or too late. Look at the time service (chronyc tracking,
            timedatectl) of that machine, and of the one that runs Prometheus.

      # At the limit, connections are refused and log segments cannot be opened.
      - alert: KserverFilesRunOut
        expr: process_open_fds{job=~"kserver.*"} / process_max_fds > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.instance }} has {{ $value | humanizePercentage }} of its files open"
          description: >-
            Connections and log segments need one each. Raise the limit (LimitNOFILE of the service) and start the broker again.

      # The controller moves leaders back every five minutes (leader.imbalance.check.interval.seconds).
      - alert: KserverLeadersMoved
        expr: max by (job) (kserver_controller_unhealthy_partitions{problem="not_preferred_leader"}) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} are not led by their preferred broker"
          description: >-
            Some brokers may have more work than others. kafka-leader-election.sh --election-type preferred moves the leaders
            back, if the preferred brokers run.
