# promtool test rules alerts_test.yml
rule_files:
  - alerts.yml

evaluation_interval: 1m

tests:
  - name: a healthy single node
    interval: 1m
    input_series:
      - series: 'up{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="a", node="1"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="a"}'
        values: "0x240"
      - series: 'flowmq_voters{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="a", shard="0"}'
        values: "1x240"
      - series: 'flowmq_follower_lag_entries{job="flowmq", instance="a"}'
        values: "9x240"
      - series: 'flowmq_disk_low{job="flowmq", instance="a"}'
        values: "0x240"
      - series: 'flowmq_job_record_bytes{job="flowmq", instance="a", shard="0", pool="completed"}'
        values: "790x240"
      - series: 'flowmq_job_record_bytes_limit{job="flowmq", instance="a", shard="0", pool="completed"}'
        values: "1000x240"
      - series: 'flowmq_job_record_bytes{job="flowmq", instance="a", shard="0", pool="other"}'
        values: "190x240"
      - series: 'flowmq_job_record_bytes_limit{job="flowmq", instance="a", shard="0", pool="other"}'
        values: "250x240"
      - series: 'flowmq_disk_free_bytes{job="flowmq", instance="a"}'
        values: "500000000000-1000000x240"
      - series: 'flowmq_log_sync_seconds_sum{job="flowmq", instance="a"}'
        values: "0+6x240"
      - series: 'flowmq_log_sync_seconds_count{job="flowmq", instance="a"}'
        values: "0+6000x240"
      - series: 'flowmq_event_loop_delay_seconds_sum{job="flowmq", instance="a", thread="0"}'
        values: "0+3x240"
      - series: 'flowmq_event_loop_delay_seconds_count{job="flowmq", instance="a", thread="0"}'
        values: "0+3000x240"
      - series: 'flowmq_oldest_message_age_seconds{job="flowmq", instance="a"}'
        values: "3x240"
      - series: 'flowmq_messages_dead_lettered_total{job="flowmq", instance="a"}'
        values: "7x240"
      - series: 'flowmq_messages_expired_total{job="flowmq", instance="a"}'
        values: "7x240"
      - series: 'flowmq_messages_dropped_total{job="flowmq", instance="a"}'
        values: "7x240"
      - series: 'flowmq_publishes_rejected_total{job="flowmq", instance="a", reason="queueFull"}'
        values: "7x240"
      - series: 'flowmq_members{job="flowmq", instance="a", state="joining"}'
        values: "0x240"
      - series: 'flowmq_certificate_end_timestamp_seconds{job="flowmq", instance="a"}'
        values: "31536000x240"
      - series: 'flowmq_clock_ahead_seconds{job="flowmq", instance="a"}'
        values: "-0.01x240"
    promql_expr_test:
      - eval_time: 4h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: the leader is a node that is not scraped
    interval: 1m
    input_series:
      - series: 'up{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="a", node="1"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_voters{job="flowmq", instance="a"}'
        values: "3x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="a", shard="0"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="a", peer="2"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="a", peer="3"}'
        values: "1x240"
      - series: 'flowmq_shard_is_leader{job="flowmq", instance="a", shard="0"}'
        values: "0x240"
    promql_expr_test:
      - eval_time: 4h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQNodeNotScraped"}', value: 2 }

  - name: two of five nodes are down, and were never scraped
    interval: 1m
    input_series:
      - series: 'up{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="a", node="1"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="a"}'
        values: "0x240"
      - series: 'flowmq_voters{job="flowmq", instance="a"}'
        values: "5x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="a", shard="0"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="a", peer="4"}'
        values: "0x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="a", peer="5"}'
        values: "0x240"
    promql_expr_test:
      - eval_time: 4h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQNodeDown"}', value: 2 }
          - { labels: '{alertname="FlowMQNoFaultTolerance"}', value: 1 }

  - name: a removed node is still a target
    interval: 1m
    input_series:
      - series: 'up{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="a", node="1"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_voters{job="flowmq", instance="a"}'
        values: "3x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="a", shard="0"}'
        values: "1x240"
      - series: 'up{job="flowmq", instance="b"}'
        values: "0x240"
    promql_expr_test:
      - eval_time: 4h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQTargetDown"}', value: 1 }

  - name: one of five nodes is cut off
    interval: 1m
    input_series:
      - series: 'up{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="a", node="1"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_voters{job="flowmq", instance="a"}'
        values: "5x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="a", shard="0"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="a", peer="2"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="a", peer="3"}'
        values: "0x240"
      - series: 'up{job="flowmq", instance="b"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="b", node="2"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="b"}'
        values: "1x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="b"}'
        values: "1x240"
      - series: 'flowmq_voters{job="flowmq", instance="b"}'
        values: "5x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="b", shard="0"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="b", peer="1"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="b", peer="3"}'
        values: "0x240"
      - series: 'up{job="flowmq", instance="c"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="c", node="3"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="c"}'
        values: "0x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="c"}'
        values: "0x240"
      - series: 'flowmq_voters{job="flowmq", instance="c"}'
        values: "5x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="c", shard="0"}'
        values: "0x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="c", peer="1"}'
        values: "0x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="c", peer="2"}'
        values: "0x240"
    promql_expr_test:
      - eval_time: 4h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQNodeDown"}', value: 1 }
          - { labels: '{alertname="FlowMQNodeNotReady"}', value: 1 }

  - name: a replica halts
    interval: 1m
    input_series:
      - series: 'flowmq_shard_halted{job="flowmq", instance="a", shard="1"}'
        values: "0 1x5"
    promql_expr_test:
      - eval_time: 2m
        expr: count by (alertname) (ALERTS{alertname="FlowMQShardHalted", alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQShardHalted"}', value: 1 }

  - name: a partition is quarantined
    interval: 1m
    input_series:
      - series: 'flowmq_shard_quarantine{job="flowmq", instance="a", shard="1"}'
        values: "0 1x5"
    promql_expr_test:
      - eval_time: 2m
        expr: count by (alertname) (ALERTS{alertname="FlowMQQuarantine", alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQQuarantine"}', value: 1 }

  - name: one connection fails
    interval: 1m
    input_series:
      - series: 'up{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="a", node="1"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_voters{job="flowmq", instance="a"}'
        values: "5x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="a", shard="0"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="a", peer="2"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="a", peer="3"}'
        values: "0x240"
      - series: 'up{job="flowmq", instance="b"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="b", node="2"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="b"}'
        values: "1x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="b"}'
        values: "1x240"
      - series: 'flowmq_voters{job="flowmq", instance="b"}'
        values: "5x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="b", shard="0"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="b", peer="1"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="b", peer="3"}'
        values: "1x240"
      - series: 'up{job="flowmq", instance="c"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="c", node="3"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="c"}'
        values: "1x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="c"}'
        values: "1x240"
      - series: 'flowmq_voters{job="flowmq", instance="c"}'
        values: "5x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="c", shard="0"}'
        values: "1x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="c", peer="1"}'
        values: "0x240"
      - series: 'flowmq_peer_connected{job="flowmq", instance="c", peer="2"}'
        values: "1x240"
    promql_expr_test:
      - eval_time: 4h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQNodesDisconnected"}', value: 2 }

  - name: there are no targets
    interval: 1m
    input_series:
      - series: 'flowmq_ready{job="flowmq", instance="a"}'
        values: "1x5"
    promql_expr_test:
      - eval_time: 4h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQClusterUnreachable"}', value: 1 }

  - name: a rolling restart moves leaders
    interval: 1m
    input_series:
      - series: 'up{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_leader_changes_total{job="flowmq", instance="a", shard="0"}'
        values: "0x10 2 4 6 8x30"
    promql_expr_test:
      - eval_time: 24m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: everything else fails
    interval: 1m
    input_series:
      - series: 'up{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_build_info{job="flowmq", instance="a", node="1"}'
        values: "1x240"
      - series: 'flowmq_ready{job="flowmq", instance="a"}'
        values: "0x240"
      - series: 'flowmq_fault_tolerance{job="flowmq", instance="a"}'
        values: "0x240"
      - series: 'flowmq_voters{job="flowmq", instance="a"}'
        values: "3x240"
      - series: 'flowmq_shard_has_leader{job="flowmq", instance="a", shard="0"}'
        values: "0x240"
      - series: 'flowmq_members{job="flowmq", instance="a", state="joining"}'
        values: "1x240"
      - series: 'flowmq_leader_changes_total{job="flowmq", instance="a", shard="0"}'
        values: "0+1x240"
      - series: 'flowmq_follower_lag_entries{job="flowmq", instance="a"}'
        values: "20000x240"
      - series: 'flowmq_log_corrupt_segments{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_disk_low{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_job_record_bytes{job="flowmq", instance="a", shard="0", pool="completed"}'
        values: "1000x240"
      - series: 'flowmq_job_record_bytes_limit{job="flowmq", instance="a", shard="0", pool="completed"}'
        values: "1000x240"
      - series: 'flowmq_job_record_bytes{job="flowmq", instance="a", shard="0", pool="other"}'
        values: "250x240"
      - series: 'flowmq_job_record_bytes_limit{job="flowmq", instance="a", shard="0", pool="other"}'
        values: "250x240"
      - series: 'flowmq_memory_low{job="flowmq", instance="a"}'
        values: "1x240"
      - series: 'flowmq_state_bytes{job="flowmq", instance="a"}'
        values: "90x240"
      - series: 'flowmq_state_bytes_limit{job="flowmq", instance="a"}'
        values: "100x240"
      - series: 'flowmq_largest_queue_state_bytes{job="flowmq", instance="a", shard="0", queue="jobs"}'
        values: "60x240"
      - series: 'flowmq_table_rows{job="flowmq", instance="a", shard="0", table="sessions"}'
        values: "90x240"
      - series: 'flowmq_table_rows_limit{job="flowmq", instance="a", shard="0", table="sessions"}'
        values: "100x240"
      - series: 'flowmq_disk_free_bytes{job="flowmq", instance="a"}'
        values: "50000000000-100000000x240"
      - series: 'flowmq_log_sync_seconds_sum{job="flowmq", instance="a"}'
        values: "0+30x240"
      - series: 'flowmq_log_sync_seconds_count{job="flowmq", instance="a"}'
        values: "0+60x240"
      - series: 'flowmq_event_loop_delay_seconds_sum{job="flowmq", instance="a", thread="0"}'
        values: "0+50x240"
      - series: 'flowmq_event_loop_delay_seconds_count{job="flowmq", instance="a", thread="0"}'
        values: "0+500x240"
      - series: 'flowmq_oldest_message_age_seconds{job="flowmq", instance="a"}'
        values: "0+60x240"
      - series: 'flowmq_messages_dead_lettered_total{job="flowmq", instance="a"}'
        values: "0+1x240"
      - series: 'flowmq_messages_expired_total{job="flowmq", instance="a"}'
        values: "0+1x240"
      - series: 'flowmq_messages_dropped_total{job="flowmq", instance="a"}'
        values: "0+1x240"
      - series: 'flowmq_publishes_rejected_total{job="flowmq", instance="a", reason="queueFull"}'
        values: "0+1x240"
      - series: 'flowmq_certificate_end_timestamp_seconds{job="flowmq", instance="a"}'
        values: "878400x240"
      - series: 'flowmq_clock_ahead_seconds{job="flowmq", instance="a"}'
        values: "-90x240"
    promql_expr_test:
      - eval_time: 4h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQNodeNotReady"}', value: 1 }
          - { labels: '{alertname="FlowMQShardWithoutLeader"}', value: 1 }
          - { labels: '{alertname="FlowMQMembershipChangeStuck"}', value: 1 }
          - { labels: '{alertname="FlowMQFrequentLeaderChanges"}', value: 1 }
          - { labels: '{alertname="FlowMQFollowerBehind"}', value: 1 }
          - { labels: '{alertname="FlowMQDiskLow"}', value: 1 }
          - { labels: '{alertname="FlowMQMemoryLow"}', value: 1 }
          - { labels: '{alertname="FlowMQMemoryNearlyFull"}', value: 1 }
          - { labels: '{alertname="FlowMQQueueFillsMemory"}', value: 1 }
          - { labels: '{alertname="FlowMQTableNearlyFull"}', value: 1 }
          - { labels: '{alertname="FlowMQDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="FlowMQCorruptSegment"}', value: 1 }
          - { labels: '{alertname="FlowMQDiskSlow"}', value: 1 }
          - { labels: '{alertname="FlowMQEventLoopSlow"}', value: 1 }
          - { labels: '{alertname="FlowMQJobRecordsFull"}', value: 1 }
          - { labels: '{alertname="FlowMQJobRecordsNearlyFull"}', value: 2 }
          - { labels: '{alertname="FlowMQPublishesRejected"}', value: 1 }
          - { labels: '{alertname="FlowMQMessagesWait"}', value: 1 }
          - { labels: '{alertname="FlowMQDeadLetters"}', value: 1 }
          - { labels: '{alertname="FlowMQMessagesExpired"}', value: 1 }
          - { labels: '{alertname="FlowMQMessagesDropped"}', value: 1 }
          - { labels: '{alertname="FlowMQCertificateEnds"}', value: 1 }
          - { labels: '{alertname="FlowMQClockWrong"}', value: 1 }
    alert_rule_test:
      - eval_time: 4h
        alertname: FlowMQCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, job: flowmq, instance: a }
            exp_annotations:
              summary: A certificate of a expires in 10 days
              description: Renew it with flowmq secure renew. If flowmq cluster status names a CA, replace the CA.

  - name: a tenant is blocked
    interval: 1m
    input_series:
      - series: 'flowmq_blocked{job="flowmq", kind="tenant", owner="shop", resource="memory"}'
        values: "1x10"
    promql_expr_test:
      - eval_time: 5m
        expr: count by (owner) (ALERTS{alertname="FlowMQOwnerBlocked", alertstate="firing"})
        exp_samples: [{ labels: '{owner="shop"}', value: 1 }]

  - name: a policy is near its maximum number of queues
    interval: 1m
    input_series:
      - { series: 'flowmq_policy_queues{job="flowmq", policy="shop"}', values: "95x20" }
      - { series: 'flowmq_policy_queues_max{job="flowmq", policy="shop"}', values: "100x20" }
      - { series: 'flowmq_policy_queues{job="flowmq", policy="all"}', values: "500x20" }
      - { series: 'flowmq_policy_queues_max{job="flowmq", policy="all"}', values: "0x20" }
    promql_expr_test:
      - eval_time: 15m
        expr: count by (policy) (ALERTS{alertname="FlowMQPolicyNearlyFull", alertstate="firing"})
        exp_samples: [{ labels: '{policy="shop"}', value: 1 }]

  - name: a queue blocks messages in transit, and a topic drops messages
    interval: 1m
    input_series:
      - series: 'flowmq_outbox_blocked_messages{job="flowmq", shard="0", queue="mails"}'
        values: "900x20"
      - series: 'flowmq_topic_messages_unmatched_total{job="flowmq-queues", topic="orders"}'
        values: "0+1x20"
    alert_rule_test:
      - eval_time: 10m
        alertname: FlowMQTransitBlocked
        exp_alerts:
          - exp_labels: { severity: warning, job: flowmq, queue: mails }
            exp_annotations:
              summary: mails blocks 900 messages in transit
              description: flowmq cluster status names the cause, and the topics and queues that wait.
      - eval_time: 10m
        alertname: FlowMQTopicUnmatched
        exp_alerts:
          - exp_labels: { severity: warning, job: flowmq-queues, topic: orders }
            exp_annotations:
              summary: Topic orders dropped messages that matched no subscription
              description: Add a subscription, or a fallback with flowmq topic edit --fallback.

  - name: backups have stopped, and the cluster is split
    interval: 1m
    input_series:
      - { series: 'up{job="flowmq"}', values: "1x60" }
      - { series: 'flowmq_cluster_split{job="flowmq"}', values: "1x60" }
      - series: 'flowmq_last_backup_timestamp_seconds{job="flowmq", scope="full"}'
        values: "-171000x60"
    promql_expr_test:
      - eval_time: 25m
        expr: count by (alertname) (ALERTS)
        exp_samples:
          - { labels: '{alertname="FlowMQClusterSplit"}', value: 1 }
      - eval_time: 1h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQBackupStale"}', value: 1 }
          - { labels: '{alertname="FlowMQClusterSplit"}', value: 1 }

  - name: replicas differ, and a client reports a loss
    interval: 1m
    input_series:
      - { series: 'up{job="flowmq"}', values: "1x5" }
      - { series: 'flowmq_replica_incidents{job="flowmq", kind="stateDiffers"}', values: "1x5" }
      - { series: 'flowmq_replica_incidents{job="flowmq", kind="clientClaim"}', values: "1x5" }
    promql_expr_test:
      - eval_time: 2m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="FlowMQDataLoss"}', value: 1 }
          - { labels: '{alertname="FlowMQDataLossReported"}', value: 1 }

  - name: a node hangs, and only one peer has noticed
    interval: 1m
    input_series:
      - { series: 'flowmq_ready{job="flowmq", instance="a"}', values: "1x10" }
      - { series: 'flowmq_peer_connected{job="flowmq", instance="a", peer="3"}', values: "0x10" }
      - { series: 'flowmq_peer_connected{job="flowmq", instance="b", peer="3"}', values: "1x10" }
    promql_expr_test:
      - eval_time: 10m
        expr: count(ALERTS{alertname="FlowMQNodeDown", alertstate="firing", peer="3"})
        exp_samples: [{ labels: "{}", value: 1 }]
