# promtool test rules monitoring/alerts_test.yaml
#
# Every alert fires for the broken cluster, and none for the healthy cluster.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: all is well
    interval: 1m
    input_series:
      - {series: 'up{job="kserver", instance="a"}', values: '1x480'}
      - {series: 'kserver_controller_active{job="kserver", instance="a"}', values: '1x480'}
      - {series: 'kserver_controller_active{job="kserver", instance="b"}', values: '0x480'}
      - {series: 'kserver_controller_fenced_brokers{job="kserver", instance="a"}', values: '0x480'}
      - {series: 'kserver_controller_voters{job="kserver", instance="a", status="up"}', values: '2x480'}
      - {series: 'kserver_controller_voters{job="kserver", instance="a", status="down"}', values: '0x300 1x5 0x175'}
      - {series: 'kserver_controller_nodes{job="kserver", instance="a", state="maintenance"}', values: '0x300 1x60 0x120'}
      - {series: 'kserver_controller_single_replica_partitions{job="kserver", instance="a"}', values: '0x480'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="offline"}', values: '0x480'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="under_min_isr"}', values: '0x480'}
      # A broker restarts, and its replicas take ten minutes to catch up.
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="under_replicated"}', values: '0x400 7x10 0x70'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="not_preferred_leader"}', values: '0x400 7x10 0x70'}
      - {series: 'kserver_log_dir_online{job="kserver", instance="a", dir="/d"}', values: '1x480'}
      - {series: 'kserver_log_dir_full{job="kserver", instance="a", dir="/d"}', values: '0x480'}
      - {series: 'kserver_log_dir_stalled{job="kserver", instance="a", dir="/d"}', values: '0x480'}
      - {series: 'kserver_log_journal_failed{job="kserver", instance="a", dir="/d"}', values: '0x480'}
      - {series: 'kserver_replica_slow{job="kserver", instance="a"}', values: '0x480'}
      # The disk fills quickly, but is nearly empty.
      - {series: 'kserver_log_dir_free_bytes{job="kserver", instance="a", dir="/d"}', values: '900-1x480'}
      - {series: 'kserver_log_dir_total_bytes{job="kserver", instance="a", dir="/d"}', values: '1000x480'}
      # A batch consumer: it waits for five minutes, then consumes everything.
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="g", topic="t"}', values: '0 60 120 180 240 0 60 120 180 240 0x100'}
      # A consumer starts at the end of an idle topic, and commits five minutes after the next record.
      - {series: 'kserver_group_uncommitted_records{job="kserver", instance="a", group="g", topic="t"}', values: '900x200 901+1x4 0x274'}
      - {series: 'kserver_group_expired_records{job="kserver", instance="a", group="g", topic="t"}', values: '0x480'}
      - {series: 'kserver_broker_saturated{job="kserver", instance="a", resource="disk"}', values: '0x480'}
      - {series: 'kserver_log_commit_duration_seconds_bucket{job="kserver", instance="a", dir="/d", le="0.008192"}', values: '0+100x480'}
      - {series: 'kserver_log_commit_duration_seconds_bucket{job="kserver", instance="a", dir="/d", le="+Inf"}', values: '0+100x480'}
      # Someone tries passwords by hand.
      - {series: 'kserver_request_failures_total{job="kserver", instance="a", cause="authentication"}', values: '0+5x480'}
      - {series: 'kserver_request_failures_total{job="kserver", instance="a", cause="server"}', values: '0x480'}
      - {series: 'kserver_log_scrub_damaged_total{job="kserver", instance="a"}', values: '0x480'}
      - {series: 'kserver_replica_stray_bytes{job="kserver", instance="a"}', values: '5000000x480'}
      - {series: 'kserver_replica_truncated_files{job="kserver", instance="a"}', values: '0x480'}
      - {series: 'kserver_controller_unclean_elections_total{job="kserver", instance="a"}', values: '0x480'}
      # A rolling restart.
      - {series: 'kserver_controller_isr_shrinks_total{job="kserver", instance="a"}', values: '0x330 0+10x60 600x88'}
      - {series: 'kserver_controller_isr_expansions_total{job="kserver", instance="a"}', values: '0x330 0+10x60 600x88'}
      - {series: 'kserver_share_dead_letters_dropped_total{job="kserver", instance="a"}', values: '0x480'}
      - {series: 'kserver_share_dead_letters_stalled{job="kserver", instance="a"}', values: '0x100 5 0x378'}
      - {series: 'kserver_tier_backup_errors_total{job="kserver", instance="a"}', values: '0x100 1x379'}
      - {series: 'kserver_schema_read_failing_seconds{job="kserver", instance="a"}', values: '0x100 60 120 0x378'}
      - {series: 'kserver_tier_store_writable{job="kserver", instance="a"}', values: '1x100 0x5 1x373'}
      - {series: 'kserver_tier_failing_partitions{job="kserver", instance="a"}', values: '0x100 3x12 0x366'}
      - {series: 'kserver_tier_upload_lag_seconds{job="kserver", instance="a"}', values: '3700x480'}
      - {series: 'kserver_tier_backup_lag_seconds{job="kserver", instance="a", kind="offsets"}', values: '4500x480'}
      - {series: 'kserver_tier_recovery_point_age_seconds{job="kserver", instance="a"}', values: '600x480'}
      - {series: 'kserver_link_problems{job="kserver", instance="a", link="prod"}', values: '0x100 1 1 0x377'}
      - {series: 'kserver_tier_backup_lag_seconds{job="kserver", instance="a", kind="metadata"}', values: '0x480'}
      - {series: 'kserver_tier_backup_lag_seconds{job="kserver", instance="b", kind="metadata"}', values: '0+60x480'}
      - {series: 'kserver_tier_unprotected_topics{job="kserver", instance="a", reason="disabled"}', values: '2x480'}
      - {series: 'kserver_tier_upload_max_delay_seconds{job="kserver", instance="a"}', values: '3600x480'}
      - {series: 'kserver_tier_manifest_repairs_total{job="kserver", instance="a", reason="lost"}', values: '0x480'}
      - {series: 'kserver_tier_download_errors_total{job="kserver", instance="a", cause="store"}', values: '0+1x480'}
      - {series: 'kserver_replica_damaged{job="kserver", instance="a"}', values: '0x100 1x10 0x368'}
      - {series: 'kserver_broker_time_seconds{job="kserver", instance="a"}', values: '1+60x480'}
      - {series: 'kserver_controller_differing_setting{job="kserver", broker="4", key="k", value="1", others="2"}', values: '_x100 1x10 stale'}
      - {series: 'process_open_fds{job="kserver", instance="a"}', values: '100x480'}
      - {series: 'process_max_fds{job="kserver", instance="a"}', values: '1000x480'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - {expr: ALERTS, eval_time: 7h, exp_samples: []}
      - {expr: ALERTS, eval_time: 8h, exp_samples: []}

  - name: everything is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="kserver", instance="a"}', values: '0x480'}
      - {series: 'kserver_controller_active{job="kserver", instance="a"}', values: '0x480'}
      - {series: 'kserver_controller_fenced_brokers{job="kserver", instance="a"}', values: '1x480'}
      - {series: 'kserver_controller_voters{job="kserver", instance="a", status="up"}', values: '2x480'}
      - {series: 'kserver_controller_voters{job="kserver", instance="a", status="down"}', values: '1x480'}
      - {series: 'kserver_controller_nodes{job="kserver", instance="a", state="maintenance"}', values: '1x480'}
      - {series: 'kserver_controller_single_replica_partitions{job="kserver", instance="a"}', values: '1x480'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="offline"}', values: '1x480'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="under_min_isr"}', values: '1x480'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="under_replicated"}', values: '1x480'}
      - {series: 'kserver_controller_unhealthy_partitions{job="kserver", instance="a", problem="not_preferred_leader"}', values: '1x480'}
      - {series: 'kserver_log_dir_online{job="kserver", instance="a", dir="/d"}', values: '0x480'}
      - {series: 'kserver_log_dir_full{job="kserver", instance="a", dir="/d"}', values: '1x480'}
      - {series: 'kserver_log_dir_stalled{job="kserver", instance="a", dir="/d"}', values: '1x480'}
      - {series: 'kserver_log_journal_failed{job="kserver", instance="a", dir="/d"}', values: '1x480'}
      - {series: 'kserver_replica_slow{job="kserver", instance="a"}', values: '1x480'}
      - {series: 'kserver_log_dir_free_bytes{job="kserver", instance="a", dir="/d"}', values: '600-1x480'}
      - {series: 'kserver_log_dir_total_bytes{job="kserver", instance="a", dir="/d"}', values: '1000x480'}
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="g", topic="t"}', values: '0+60x480'}
      - {series: 'kserver_group_uncommitted_records{job="kserver", instance="a", group="h", topic="t"}', values: '0+5x480'}
      - {series: 'kserver_group_expired_records{job="kserver", instance="a", group="g", topic="t"}', values: '0x450 20 0x28'}
      - {series: 'kserver_group_uncommitted_records{job="kserver", instance="a", group="hung", topic="t"}', values: '20000x480'}
      - {series: 'kserver_group_lag_records{job="kserver", instance="a", group="hung", topic="t"}', values: '20000x480'}
      - {series: 'kserver_request_fetches_expired_total{job="kserver", instance="a"}', values: '0x450 1x29'}
      - {series: 'kserver_broker_saturated{job="kserver", instance="a", resource="disk"}', values: '1x480'}
      - {series: 'kserver_broker_saturated{job="kserver", instance="b", resource="cpu"}', values: '1x480'}
      - {series: 'kserver_log_commit_duration_seconds_bucket{job="kserver", instance="a", dir="/d", le="0.131072"}', values: '0+90x480'}
      - {series: 'kserver_log_commit_duration_seconds_bucket{job="kserver", instance="a", dir="/d", le="0.524288"}', values: '0+100x480'}
      - {series: 'kserver_log_commit_duration_seconds_bucket{job="kserver", instance="a", dir="/d", le="+Inf"}', values: '0+100x480'}
      - {series: 'kserver_request_failures_total{job="kserver", instance="a", cause="authorization"}', values: '0+120x480'}
      - {series: 'kserver_request_failures_total{job="kserver", instance="a", cause="server"}', values: '0+1x480'}
      - {series: 'kserver_log_scrub_damaged_total{job="kserver", instance="a"}', values: '0+1x480'}
      - {series: 'kserver_replica_stray_bytes{job="kserver", instance="a"}', values: '2000000000x480'}
      - {series: 'kserver_replica_truncated_files{job="kserver", instance="a"}', values: '1x480'}
      - {series: 'kserver_controller_unclean_elections_total{job="kserver", instance="a"}', values: '0 1x479'}
      - {series: 'kserver_controller_isr_shrinks_total{job="kserver", instance="a"}', values: '0+1x480'}
      - {series: 'kserver_controller_isr_expansions_total{job="kserver", instance="a"}', values: '0+1x480'}
      - {series: 'kserver_share_dead_letters_dropped_total{job="kserver", instance="a"}', values: '0+1x480'}
      - {series: 'kserver_share_dead_letters_stalled{job="kserver", instance="a"}', values: '5x480'}
      - {series: 'kserver_tier_backup_errors_total{job="kserver", instance="a"}', values: '0+1x480'}
      - {series: 'kserver_schema_read_failing_seconds{job="kserver", instance="a"}', values: '0+60x480'}
      - {series: 'kserver_tier_store_writable{job="kserver", instance="a"}', values: '0x480'}
      - {series: 'kserver_tier_backup_lag_seconds{job="kserver", instance="a", kind="offsets"}', values: '0+60x480'}
      - {series: 'kserver_tier_recovery_point_age_seconds{job="kserver", instance="a", held_back_by="t-0"}', values: '_x480 690'}
      - {series: 'kserver_tier_backup_lag_seconds{job="kserver", instance="a", kind="metadata"}', values: '0+60x480'}
      - {series: 'kserver_tier_unprotected_topics{job="kserver", instance="a", reason="unset"}', values: '2x480'}
      - {series: 'kserver_tier_store_writable{job="kserver", instance="b"}', values: '1x480'}
      - {series: 'kserver_tier_failing_partitions{job="kserver", instance="a"}', values: '3x480'}
      - {series: 'kserver_tier_failing_partitions{job="kserver", instance="b"}', values: '3x480'}
      - {series: 'kserver_tier_upload_lag_seconds{job="kserver", instance="a"}', values: '0+60x480'}
      - {series: 'kserver_tier_upload_max_delay_seconds{job="kserver", instance="a"}', values: '3600x480'}
      - {series: 'kserver_tier_download_errors_total{job="kserver", instance="a", cause="damaged"}', values: '0+1x480'}
      - {series: 'kserver_tier_download_errors_total{job="kserver", instance="a", cause="disk"}', values: '0+1x480'}
      - {series: 'kserver_replica_damaged{job="kserver", instance="a"}', values: '1x480'}
      - {series: 'kserver_link_problems{job="kserver", instance="a", link="prod"}', values: '1x480'}
      - {series: 'kserver_broker_time_seconds{job="kserver", instance="a"}', values: '20+60x480'}
      - {series: 'kserver_controller_differing_setting{job="kserver", broker="4", key="k", value="1", others="2"}', values: '1x480'}
      - {series: 'process_open_fds{job="kserver", instance="a"}', values: '950x480'}
      - {series: 'process_max_fds{job="kserver", instance="a"}', values: '1000x480'}
    promql_expr_test:
      # Critical alerts fire within five minutes.
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="KserverCommittedRecordsTruncated"}', value: 1}
          - {labels: '{alertname="KserverDiskFull"}', value: 1}
          - {labels: '{alertname="KserverDiskStalled"}', value: 1}
          - {labels: '{alertname="KserverDown"}', value: 1}
          - {labels: '{alertname="KserverLogDirFailed"}', value: 1}
          - {labels: '{alertname="KserverNoController"}', value: 1}
          - {labels: '{alertname="KserverOfflinePartitions"}', value: 1}
          - {labels: '{alertname="KserverTooFewReplicas"}', value: 1}
          - {labels: '{alertname="KserverUncleanElection"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity!="critical"})
        eval_time: 8h
        exp_samples:
          - {labels: '{alertname="KserverBackupFails"}', value: 1}
          - {labels: '{alertname="KserverBackupOld"}', value: 2}
          - {labels: '{alertname="KserverRecoveryPointOverdue"}', value: 1}
          - {labels: '{alertname="KserverLinkProblem"}', value: 1}
          - {labels: '{alertname="KserverTopicsNotBackedUp"}', value: 1}
          - {labels: '{alertname="KserverBrokerFenced"}', value: 1}
          - {labels: '{alertname="KserverClientsRefused"}', value: 1}
          - {labels: '{alertname="KserverClockWrong"}', value: 1}
          - {labels: '{alertname="KserverSettingsDiffer"}', value: 1}
          - {labels: '{alertname="KserverDamagedRecords"}', value: 1}
          - {labels: '{alertname="KserverDeadLettersDropped"}', value: 1}
          - {labels: '{alertname="KserverDeadLettersStalled"}', value: 1}
          - {labels: '{alertname="KserverDiskFillsUp"}', value: 1}
          - {labels: '{alertname="KserverFaults"}', value: 1}
          - {labels: '{alertname="KserverFilesRunOut"}', value: 1}
          - {labels: '{alertname="KserverGroupBehind"}', value: 1}
          - {labels: '{alertname="KserverGroupNeverCommitted"}', value: 1}
          - {labels: '{alertname="KserverGroupWithoutOffsets"}', value: 1}
          - {labels: '{alertname="KserverConsumerOvertaken"}', value: 1}
          - {labels: '{alertname="KserverGroupStopped"}', value: 1}
          - {labels: '{alertname="KserverRecordsExpiredUnread"}', value: 1}
          - {labels: '{alertname="KserverISRUnstable"}', value: 1}
          - {labels: '{alertname="KserverLeadersMoved"}', value: 1}
          - {labels: '{alertname="KserverLongMaintenance"}', value: 1}
          - {labels: '{alertname="KserverRemoteCacheFails"}', value: 1}
          - {labels: '{alertname="KserverRemoteDataDamaged"}', value: 1}
          - {labels: '{alertname="KserverReplicaNotRepaired"}', value: 1}
          - {labels: '{alertname="KserverSaturated"}', value: 1}
          - {labels: '{alertname="KserverSchemasUnreadable"}', value: 1}
          - {labels: '{alertname="KserverJournalFailed"}', value: 1}
          - {labels: '{alertname="KserverShortOfCPU"}', value: 1}
          - {labels: '{alertname="KserverSingleReplicas"}', value: 1}
          - {labels: '{alertname="KserverSlowBroker"}', value: 1}
          - {labels: '{alertname="KserverSlowDisk"}', value: 1}
          - {labels: '{alertname="KserverStoreUnusable"}', value: 1}
          - {labels: '{alertname="KserverStrayLogs"}', value: 1}
          - {labels: '{alertname="KserverUnderReplicated"}', value: 1}
          - {labels: '{alertname="KserverUploadsFail"}', value: 1}
          - {labels: '{alertname="KserverUploadsLag"}', value: 1}
          - {labels: '{alertname="KserverVoterUnavailable"}', value: 1}

  - name: only applications raise lag alerts
    interval: 1m
    input_series:
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="shop", topic="old"}', values: '90000+60x1960'}
      # The topic of a dead consumer is quiet for two days.
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="shop", topic="old"}', values: '0x1460 60+60x500'}
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="shop", topic="new"}', values: '0x1960'}
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="shop", topic="new"}', values: '0x1960'}
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="test", topic="t"}', values: '_x60 0 0+60x1900'}
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="test", topic="t"}', values: '_x60 86400+60x1900'}
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="stopped", topic="t"}', values: '0x60 60+60x1900'}
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="stopped", topic="t"}', values: '0x60 60+60x1900'}
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="stuck", topic="t"}', values: '0x1960'}
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="stuck", topic="t"}', values: '0x60 60+60x1900'}
      - {series: 'kserver_group_expired_records{job="kserver", instance="a", group="stopped", topic="t"}', values: '0x1550 9x400'}
      # One of two consumers dies: after an hour, or at once.
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="half", topic="t"}', values: '0x60 60+60x1900'}
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="half", topic="t"}', values: '0x60 60+60x1900'}
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="half", topic="u"}', values: '0x1960'}
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="early", topic="t"}', values: '0+60x1960'}
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="early", topic="t"}', values: '0+60x1960'}
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="early", topic="u"}', values: '0x1960'}
      # A consumer without a subscription stops on one of its topics.
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="assigned", topic="t"}', values: '2x60 60+60x1900'}
      - {series: 'kserver_group_lag_seconds{job="kserver", instance="a", group="assigned", topic="t"}', values: '0x60 60+60x1900'}
      - {series: 'kserver_group_idle_seconds{job="kserver", instance="a", group="assigned", topic="u"}', values: '2x1960'}
      - {series: 'kserver_group_memory_refusals_total{job="kserver", instance="a"}', values: '0+1x1960'}
    promql_expr_test:
      - expr: count by (group) (count_over_time(ALERTS{alertstate="firing", alertname=~"KserverGroup(Behind|Stopped)"}[12h]))
        eval_time: 12h
        exp_samples:
          - {labels: '{group="assigned"}', value: 2}
          - {labels: '{group="early"}', value: 2}
          - {labels: '{group="half"}', value: 2}
          - {labels: '{group="stopped"}', value: 2}
          - {labels: '{group="stuck"}', value: 2}
      - expr: count by (alertname, group) (ALERTS{alertstate="firing", alertname=~"KserverGroup(Stopped|sRefused)|.*Unread"})
        eval_time: 26h
        exp_samples:
          - {labels: '{alertname="KserverGroupStopped", group="assigned"}', value: 1}
          - {labels: '{alertname="KserverGroupStopped", group="early"}', value: 1}
          - {labels: '{alertname="KserverGroupStopped", group="half"}', value: 1}
          - {labels: '{alertname="KserverGroupStopped", group="shop"}', value: 1}
          - {labels: '{alertname="KserverGroupStopped", group="stuck"}', value: 1}
          - {labels: '{alertname="KserverGroupsRefused"}', value: 1}
          - {labels: '{alertname="KserverRecordsExpiredUnread", group="stopped"}', value: 1}

  - name: a lack of CPU overrules a slow disk, unless it is rare
    interval: 1m
    input_series:
      - {series: 'kserver_broker_saturated{job="kserver", instance="a", resource="cpu"}', values: '1x30'}
      - {series: 'kserver_log_commit_duration_seconds_bucket{job="kserver", instance="a", dir="/d", le="0.524288"}', values: '0+100x30'}
      - {series: 'kserver_log_commit_duration_seconds_bucket{job="kserver", instance="a", dir="/d", le="+Inf"}', values: '0+100x30'}
      - {series: 'kserver_broker_saturated{job="kserver", instance="b", resource="cpu"}', values: '0x10 1 0x10 1 0x10'}
      - {series: 'kserver_log_commit_duration_seconds_bucket{job="kserver", instance="b", dir="/d", le="0.524288"}', values: '0+100x30'}
      - {series: 'kserver_log_commit_duration_seconds_bucket{job="kserver", instance="b", dir="/d", le="+Inf"}', values: '0+100x30'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="KserverShortOfCPU", instance="a"}', value: 1}
          - {labels: '{alertname="KserverSlowDisk", instance="b"}', value: 1}

  - name: expiry and limits
    interval: 1m
    input_series:
      - {series: 'kserver_network_tls_expiry_time_seconds{job="kserver", instance="a", required="true"}', values: '7200x180'}
      - {series: 'kserver_network_tls_expiry_notice_seconds{job="kserver", instance="a", required="true"}', values: '3600x180'}
      - {series: 'kserver_network_tls_expiry_time_seconds{job="kserver", instance="a", required="false"}', values: '7200x180'}
      - {series: 'kserver_network_tls_expiry_notice_seconds{job="kserver", instance="a", required="false"}', values: '3600x180'}
      - {series: 'kserver_broker_limit_used_ratio{job="kserver", instance="a", limit="groups"}', values: '0.5x60 0.95x60 0.5x60'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 50m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="KserverCertificateExpires"}', value: 2}
          - {labels: '{alertname="KserverLimitNear"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 121m
        exp_samples:
          - {labels: '{alertname="KserverCertificateExpired"}', value: 1}
