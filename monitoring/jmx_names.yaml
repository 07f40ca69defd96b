# Recording rules that give kserver's metrics the names that Prometheus' JMX exporter gives to Kafka's, with its
# example rules for Kafka and lowercase names. Existing dashboards then keep their main panels. See docs/monitoring.md.
groups:
  - name: kserver-jmx-names
    rules:
      # As in Kafka, the series without a topic label is the broker's total.
      - record: kafka_server_brokertopicmetrics_bytesin_total
        expr: >-
          kserver_topic_received_bytes_total{topic!=""}
          or sum without (topic) (kserver_topic_received_bytes_total)
      - record: kafka_server_brokertopicmetrics_bytesout_total
        expr: >-
          kserver_topic_sent_bytes_total{topic!=""}
          or sum without (topic) (kserver_topic_sent_bytes_total)
      - record: kafka_server_brokertopicmetrics_messagesin_total
        expr: >-
          kserver_topic_received_messages_total{topic!=""}
          or sum without (topic) (kserver_topic_received_messages_total)

      # Replication.
      - record: kafka_server_replicamanager_partitioncount
        expr: kserver_replica_partitions
      - record: kafka_server_replicamanager_leadercount
        expr: kserver_replica_leaders
      - record: kafka_server_replicamanager_underreplicatedpartitions
        expr: kserver_replica_under_replicated_partitions
      - record: kafka_server_replicamanager_underminisrpartitioncount
        expr: kserver_replica_under_min_isr_partitions

      # In kserver the controller counts these, not the leader.
      - record: kafka_server_replicamanager_isrshrinks_total
        expr: kserver_controller_isr_shrinks_total
      - record: kafka_server_replicamanager_isrexpands_total
        expr: kserver_controller_isr_expansions_total

      # Dashboards add up the controller's gauges, so only the active controller has a value above 0.
      - record: kafka_controller_kafkacontroller_activecontrollercount
        expr: kserver_controller_active
      - record: kafka_controller_kafkacontroller_offlinepartitionscount
        expr: >-
          kserver_controller_unhealthy_partitions{problem="offline"}
          * ignoring (problem) kserver_controller_active
      - record: kafka_controller_kafkacontroller_preferredreplicaimbalancecount
        expr: >-
          kserver_controller_unhealthy_partitions{problem="not_preferred_leader"}
          * ignoring (problem) kserver_controller_active
      - record: kafka_controller_kafkacontroller_globaltopiccount
        expr: >-
          kserver_controller_topics
          * kserver_controller_active
      - record: kafka_controller_kafkacontroller_fencedbrokercount
        expr: >-
          kserver_controller_fenced_brokers
          * kserver_controller_active
      - record: kafka_controller_kafkacontroller_activebrokercount
        expr: >-
          (kserver_controller_brokers - kserver_controller_fenced_brokers)
          * kserver_controller_active
      - record: kafka_controller_controllerstats_uncleanleaderelections_total
        expr: kserver_controller_unclean_elections_total

      # Requests. Fetch is not divided into FetchConsumer and FetchFollower.
      - record: kafka_network_requestmetrics_requests_total
        expr: >-
          sum without (api) (label_replace(
            kserver_request_duration_seconds_count,
            "request", "$1", "api", "(.+)"))
      - record: kafka_network_requestmetrics_errors_total
        expr: >-
          sum without (api) (label_replace(
            kserver_request_errors_total,
            "request", "$1", "api", "(.+)"))
      - record: kafka_network_requestmetrics_totaltimems
        expr: >-
          sum without (api) (label_replace(
            1000 * histogram_quantile(0.50, rate(kserver_request_duration_seconds_bucket[5m])),
            "request", "$1", "api", "(.+)"))
        labels: {quantile: "0.50"}
      - record: kafka_network_requestmetrics_totaltimems
        expr: >-
          sum without (api) (label_replace(
            1000 * histogram_quantile(0.95, rate(kserver_request_duration_seconds_bucket[5m])),
            "request", "$1", "api", "(.+)"))
        labels: {quantile: "0.95"}
      - record: kafka_network_requestmetrics_totaltimems
        expr: >-
          sum without (api) (label_replace(
            1000 * histogram_quantile(0.99, rate(kserver_request_duration_seconds_bucket[5m])),
            "request", "$1", "api", "(.+)"))
        labels: {quantile: "0.99"}
      - record: kafka_server_delayedoperationpurgatory_purgatorysize
        expr: >-
          sum without (api) (label_replace(
            kserver_request_purgatory_size,
            "delayedoperation", "$1", "api", "(.+)"))
      - record: kafka_network_socketserver_networkprocessoravgidlepercent
        expr: 1 - avg without (loop) (rate(kserver_network_loop_busy_seconds_total[5m]))

      # By topic. With metrics.partitions=true, kserver_partition_size_bytes has the partitions.
      - record: kafka_log_log_size
        expr: kserver_topic_size_bytes
