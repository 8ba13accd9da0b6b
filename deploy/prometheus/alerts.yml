# Alerts for a cluster of any size that Prometheus scrapes as the job `flowmq`.
# Test a change with: promtool test rules alerts_test.yml
groups:
  - name: flowmq
    rules:
      - alert: FlowMQClusterUnreachable
        expr: absent(up{job="flowmq"} == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot scrape any FlowMQ node"
          description: "The cluster is down, or the targets or credentials are wrong. No other FlowMQ alert can fire."

      # Based on the other nodes, so it covers nodes that are not scraped and ignores removed ones.
      - alert: FlowMQNodeDown
        # An idle connection to a hung node can look open, so one report is enough if the node is not scraped either.
        expr: >-
          max by (job, peer) (flowmq_peer_connected) == 0
          or (min by (job, peer) (flowmq_peer_connected and on (job, instance) flowmq_ready == 1) == 0
          unless on (job, peer) label_replace(flowmq_build_info, "peer", "$1", "node", "(.+)"))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.peer }} is unreachable from the other nodes"
          description: "Restart or replace it. If it is permanently lost, run flowmq cluster remove {{ $labels.peer }}."

      - alert: FlowMQNodesDisconnected
        expr: >-
          min by (job, peer) (flowmq_peer_connected and on (job, instance) flowmq_ready == 1) == 0
          and max by (job, peer) (flowmq_peer_connected) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Only some nodes are connected to node {{ $labels.peer }}"
          description: "flowmq cluster status shows which connection fails."

      - alert: FlowMQTargetDown
        expr: up{job="flowmq"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: "If the node was removed from the cluster, remove the target."

      - alert: FlowMQNodeNotScraped
        expr: >-
          max by (job, peer) (flowmq_peer_connected) == 1
          unless on (job, peer) label_replace(flowmq_build_info, "peer", "$1", "node", "(.+)")
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.peer }} is running, but is not scraped"
          description: "Message totals omit the shards that it leads. Add the target, or use /metrics/targets."

      - alert: FlowMQNodeNotReady
        expr: flowmq_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "/readyz?verbose on the node and flowmq cluster status show the cause."

      - alert: FlowMQShardHalted
        expr: max by (job, shard) (flowmq_shard_halted) == 1
        labels: { severity: critical }
        annotations:
          summary: "A bug has halted a replica of shard {{ $labels.shard }}"
          description: "flowmq cluster status shows the entry, and whether the shard needs a repair."

      - alert: FlowMQQuarantine
        expr: max by (job, shard) (flowmq_shard_quarantine) == 1
        labels: { severity: warning }
        annotations:
          summary: "Shard {{ $labels.shard }} has a quarantined partition or a paused command"
          description: "flowmq cluster status names them, and the commands that end the quarantine."

      - alert: FlowMQShardWithoutLeader
        expr: max by (job, shard) (flowmq_shard_has_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Shard {{ $labels.shard }} has no leader"
          description: "Its queues are unavailable until a majority of the nodes is running and connected."

      # Clusters of one or two nodes never have any. A node that is cut off reports 0 and is not ready.
      - alert: FlowMQNoFaultTolerance
        expr: >-
          min by (job) (flowmq_fault_tolerance and on (job, instance) flowmq_ready == 1) == 0
          and max by (job) (flowmq_voters) >= 3
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "One more node failure will stop the cluster"
          description: "Do not stop any node. flowmq cluster status shows which nodes are down or catching up."

      - alert: FlowMQMembershipChangeStuck
        expr: max by (job, state) (flowmq_members{state=~"joining|leaving"}) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "A node has been {{ $labels.state }} for an hour"
          description: "flowmq cluster status shows the node."

      # `for` is longer than the window, so that a rolling restart does not fire it.
      - alert: FlowMQFrequentLeaderChanges
        expr: max by (job, shard) (increase(flowmq_leader_changes_total[15m])) > 4
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "The leader of shard {{ $labels.shard }} keeps changing"
          description: "Check the network, disk latency and CPU of the nodes."

      - alert: FlowMQFollowerBehind
        expr: flowmq_follower_lag_entries > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.follower }} is {{ $value }} entries behind in shard {{ $labels.shard }}"
          description: "Do not stop another node until it has caught up."

      - alert: FlowMQDiskLow
        expr: flowmq_disk_low == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full"
          description: "Publishes are rejected once the disks of a majority are nearly full."

      - alert: FlowMQMemoryLow
        expr: flowmq_memory_low == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is close to its memory limit"
          description: "Publishes wait while it leads, or is needed for a majority. Raise its --memory-limit."

      - alert: FlowMQMemoryNearlyFull
        expr: max by (job) (flowmq_state_bytes / flowmq_state_bytes_limit) >= 0.75
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Queues use {{ $value | humanizePercentage }} of their memory"
          description: "From about 90%, publishes to the largest wait. flowmq cluster status names them."

      - alert: FlowMQQueueFillsMemory
        expr: >-
          max by (job, queue) (sum by (job, instance, queue) (flowmq_largest_queue_state_bytes)
          / on (job, instance) group_left flowmq_state_bytes_limit) >= 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.queue }} uses {{ $value | humanizePercentage }} of the memory for all queues"
          description: "flowmq cluster status shows how to free it. Otherwise raise --memory-limit."

      - alert: FlowMQTableNearlyFull
        expr: max by (job, shard, table) (flowmq_table_rows / flowmq_table_rows_limit) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The table of {{ $labels.table }} in shard {{ $labels.shard }} is {{ $value | humanizePercentage }} full"
          description: "Its largest users are rejected first. Look for a leak, or add shards."

      - alert: FlowMQDiskFillsUp
        expr: predict_linear(flowmq_disk_free_bytes[3h], 86400) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          description: "At the current rate, its free space will be {{ $value | humanize1024 }}B."

      - alert: FlowMQCorruptSegment
        expr: flowmq_log_corrupt_segments > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot repair a corrupt log file"
          description: "flowmq cluster status names the affected queues and the fix."

      - alert: FlowMQDiskSlow
        expr: >-
          rate(flowmq_log_sync_seconds_sum[5m]) / rate(flowmq_log_sync_seconds_count[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A write on {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          description: "Every publish waits for the disks of a majority."

      - alert: FlowMQEventLoopSlow
        expr: >-
          rate(flowmq_event_loop_delay_seconds_sum[5m])
          / rate(flowmq_event_loop_delay_seconds_count[5m]) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Thread {{ $labels.thread }} of {{ $labels.instance }} runs {{ $value | humanizeDuration }} late"
          description: "Requests and heartbeats wait as long. Check for CPU throttling, swapping or overload."

      - alert: FlowMQJobRecordsFull
        expr: >-
          max by (job, shard) (flowmq_job_record_bytes{pool="completed"} / flowmq_job_record_bytes_limit) >= 1
        labels: { severity: critical }
        annotations:
          summary: "Acks fail in shard {{ $labels.shard }}, because its memory for job records is full"
          description: "flowmq cluster status names the largest queues. Lower their result TTL."

      - alert: FlowMQJobRecordsNearlyFull
        expr: >-
          max by (job, shard, pool) (flowmq_job_record_bytes / flowmq_job_record_bytes_limit) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Job records use {{ $value | humanizePercentage }} of pool {{ $labels.pool }} in shard {{ $labels.shard }}"
          description: "flowmq cluster status names the largest queues. Lower their result TTL."

      - alert: FlowMQOwnerBlocked
        expr: max by (job, kind, owner, resource) (flowmq_blocked) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.owner }} is at its {{ $labels.resource }} limit"
          description: "flowmq cluster status shows the limit and the fix."

      - alert: FlowMQPublishesRejected
        expr: sum by (job, reason) (rate(flowmq_publishes_rejected_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Publishes are being rejected with {{ $labels.reason }}"
          description: "The errors that publishers receive name the queue or node."

      - alert: FlowMQMessagesWait
        expr: max by (job) (flowmq_oldest_message_age_seconds) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A message has waited {{ $value | humanizeDuration }} for a consumer"
          description: "flowmq queue ls shows the queue, and flowmq explain QUEUE the cause."

      - alert: FlowMQTransitBlocked
        expr: sum by (job, queue) (flowmq_outbox_blocked_messages) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.queue }} blocks {{ $value }} messages in transit"
          description: "flowmq cluster status names the cause, and the topics and queues that wait."

      - alert: FlowMQTopicUnmatched
        expr: max by (job, topic) (increase(flowmq_topic_messages_unmatched_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Topic {{ $labels.topic }} dropped messages that matched no subscription"
          description: "Add a subscription, or a fallback with flowmq topic edit --fallback."

      - alert: FlowMQDeadLetters
        expr: sum by (job) (increase(flowmq_messages_dead_lettered_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Messages were dead-lettered"
          description: "flowmq queue dlq ls QUEUE lists them with the cause. A redrive requeues them."

      - alert: FlowMQMessagesExpired
        expr: sum by (job) (increase(flowmq_messages_expired_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Messages expired before a consumer acked them"
          description: "Add consumers, or raise the TTL."

      - alert: FlowMQMessagesDropped
        expr: sum by (job) (increase(flowmq_messages_dropped_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "A full queue dropped messages"
          description: "Add consumers, or raise the limit of the queue."

      - alert: FlowMQPolicyNearlyFull
        expr: max by (job, policy) (flowmq_policy_queues / (flowmq_policy_queues_max > 0)) >= 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Policy {{ $labels.policy }} is near its maximum number of queues"
          description: "At the maximum, new dead-letter queues wait too. Delete queues, or raise maxQueues."

      - alert: FlowMQBackupStale
        expr: time() - max by (job) (flowmq_last_backup_timestamp_seconds{scope="full"}) > 2 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The last full backup is {{ $value | humanizeDuration }} old"
          description: "Check the job that runs flowmq backup."

      - alert: FlowMQClusterSplit
        expr: max by (job) (flowmq_cluster_split) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A recovery has left two clusters"
          description: "flowmq cluster status shows both, and how to resolve it."

      - alert: FlowMQDataLoss
        expr: max by (job, kind) (flowmq_replica_incidents{kind!="clientClaim"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "Confirmed data was lost, or replicas differ"
          description: "Keep all data directories. flowmq cluster status shows the shard and the nodes."

      - alert: FlowMQDataLossReported
        expr: max by (job) (flowmq_replica_incidents{kind="clientClaim"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "A client reports that confirmed data was lost"
          description: "Check whether a disk was restored from a snapshot. The node's log names the client."

      - alert: FlowMQCertificateEnds
        expr: (flowmq_certificate_end_timestamp_seconds - time()) / 86400 < 14
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires in {{ $value | humanize }} days"
          description: "Renew it with flowmq secure renew. If flowmq cluster status names a CA, replace the CA."

      - alert: FlowMQClockWrong
        expr: abs(flowmq_clock_ahead_seconds) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is wrong"
          description: "Schedules follow the clocks of the majority."
