# promtool test rules monitoring/jmx_names_test.yaml
rule_files: [jmx_names.yaml]
evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - {series: 'kserver_topic_received_bytes_total{job="kserver", instance="a", topic="t"}', values: '5x10'}
      - {series: 'kserver_topic_received_bytes_total{job="kserver", instance="a"}', values: '2x10'}
      - {series: 'kserver_topic_sent_bytes_total{job="kserver", instance="a", topic="t"}', values: '6x10'}
      - {series: 'kserver_topic_received_messages_total{job="kserver", instance="a", topic="t"}', values: '3x10'}
      - {series: 'kserver_replica_partitions{job="kserver", instance="a"}', values: '12x10'}
      - {series: 'kserver_replica_leaders{job="kserver", instance="a"}', values: '4x10'}
      - {series: 'kserver_replica_under_replicated_partitions{job="kserver", instance="a"}', values: '2x10'}
      - {series: 'kserver_replica_under_min_isr_partitions{job="kserver", instance="a"}', values: '1x10'}
      - {series: 'kserver_controller_isr_shrinks_total{job="kserver", instance="a"}', values: '8x10'}
      - {series: 'kserver_controller_isr_expansions_total{job="kserver", instance="a"}', values: '9x10'}
      - {series: 'kserver_controller_active{job="kserver", instance="a"}', values: '1x10'}
      - {series: 'kserver_controller_active{job="kserver", instance="b"}', values: '0x10'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="offline"}', values: '2x10'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="b", problem="offline"}', values: '2x10'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="not_preferred_leader"}', values: '3x10'}
      - {series: 'kserver_controller_topics{job="kserver", instance="a"}', values: '10x10'}
      - {series: 'kserver_controller_fenced_brokers{job="kserver", instance="a"}', values: '1x10'}
      - {series: 'kserver_controller_brokers{job="kserver", instance="a"}', values: '3x10'}
      - {series: 'kserver_controller_unclean_elections_total{job="kserver", instance="a"}', values: '1x10'}
      - {series: 'kserver_request_duration_seconds_count{job="kserver", instance="a", api="Produce"}', values: '500x10'}
      - {series: 'kserver_request_errors_total{job="kserver", instance="a", api="Produce", error="NOT_LEADER_OR_FOLLOWER"}', values: '4x10'}
      - {series: 'kserver_request_duration_seconds_bucket{job="kserver", instance="a", api="Produce", le="1"}', values: '0+60x10'}
      - {series: 'kserver_request_duration_seconds_bucket{job="kserver", instance="a", api="Produce", le="+Inf"}', values: '0+60x10'}
      - {series: 'kserver_request_purgatory_size{job="kserver", instance="a", api="Fetch"}', values: '11x10'}
      - {series: 'kserver_network_loop_busy_seconds_total{job="kserver", instance="a", loop="0"}', values: '0+30x10'}
      - {series: 'kserver_network_loop_busy_seconds_total{job="kserver", instance="a", loop="1"}', values: '0x10'}
      - {series: 'kserver_topic_size_bytes{job="kserver", instance="a", topic="t"}', values: '1000x10'}
    promql_expr_test:
      - expr: '{__name__=~"kafka_.+"}'
        eval_time: 10m
        exp_samples:
          - {labels: 'kafka_server_brokertopicmetrics_bytesin_total{job="kserver", instance="a", topic="t"}', value: 5}
          - {labels: 'kafka_server_brokertopicmetrics_bytesin_total{job="kserver", instance="a"}', value: 7}
          - {labels: 'kafka_server_brokertopicmetrics_bytesout_total{job="kserver", instance="a", topic="t"}', value: 6}
          - {labels: 'kafka_server_brokertopicmetrics_bytesout_total{job="kserver", instance="a"}', value: 6}
          - {labels: 'kafka_server_brokertopicmetrics_messagesin_total{job="kserver", instance="a", topic="t"}', value: 3}
          - {labels: 'kafka_server_brokertopicmetrics_messagesin_total{job="kserver", instance="a"}', value: 3}
          - {labels: 'kafka_server_replicamanager_partitioncount{job="kserver", instance="a"}', value: 12}
          - {labels: 'kafka_server_replicamanager_leadercount{job="kserver", instance="a"}', value: 4}
          - {labels: 'kafka_server_replicamanager_underreplicatedpartitions{job="kserver", instance="a"}', value: 2}
          - {labels: 'kafka_server_replicamanager_underminisrpartitioncount{job="kserver", instance="a"}', value: 1}
          - {labels: 'kafka_server_replicamanager_isrshrinks_total{job="kserver", instance="a"}', value: 8}
          - {labels: 'kafka_server_replicamanager_isrexpands_total{job="kserver", instance="a"}', value: 9}
          - {labels: 'kafka_controller_kafkacontroller_activecontrollercount{job="kserver", instance="a"}', value: 1}
          - {labels: 'kafka_controller_kafkacontroller_activecontrollercount{job="kserver", instance="b"}', value: 0}
          - {labels: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="kserver", instance="a"}', value: 2}
          - {labels: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="kserver", instance="b"}', value: 0}
          - {labels: 'kafka_controller_kafkacontroller_preferredreplicaimbalancecount{job="kserver", instance="a"}', value: 3}
          - {labels: 'kafka_controller_kafkacontroller_globaltopiccount{job="kserver", instance="a"}', value: 10}
          - {labels: 'kafka_controller_kafkacontroller_fencedbrokercount{job="kserver", instance="a"}', value: 1}
          - {labels: 'kafka_controller_kafkacontroller_activebrokercount{job="kserver", instance="a"}', value: 2}
          - {labels: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="kserver", instance="a"}', value: 1}
          - {labels: 'kafka_network_requestmetrics_requests_total{job="kserver", instance="a", request="Produce"}', value: 500}
          - labels: 'kafka_network_requestmetrics_errors_total{job="kserver", instance="a", request="Produce", error="NOT_LEADER_OR_FOLLOWER"}'
            value: 4
          - labels: 'kafka_network_requestmetrics_totaltimems{job="kserver", instance="a", request="Produce", quantile="0.50"}'
            value: 500
          - labels: 'kafka_network_requestmetrics_totaltimems{job="kserver", instance="a", request="Produce", quantile="0.95"}'
            value: 950
          - labels: 'kafka_network_requestmetrics_totaltimems{job="kserver", instance="a", request="Produce", quantile="0.99"}'
            value: 990
          - labels: 'kafka_server_delayedoperationpurgatory_purgatorysize{job="kserver", instance="a", delayedoperation="Fetch"}'
            value: 11
          - {labels: 'kafka_network_socketserver_networkprocessoravgidlepercent{job="kserver", instance="a"}', value: 0.75}
          - {labels: 'kafka_log_log_size{job="kserver", instance="a", topic="t"}', value: 1000}
