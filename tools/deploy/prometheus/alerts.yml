# Alerts for TideMQ. They expect the labels job, cluster and role, which prometheus.yml, kubernetes.yml and the chart's PodMonitor set.
# A job that scrapes by the chart's annotations has another name. Its targets are known by the labels that it copies from their pods.
# critical: clients are affected, or will be soon. warning: an operator must act, but the problem is not urgent.
# For any alert, run `tidectl cluster health` first. It names the affected nodes and the command that fixes the problem.
# `runbook` is a page and heading of the manual. To get a link in a notification, prefix it with the address of your copy.
groups:
  - name: tidemq-metadata
    rules:
      - alert: TideMQNoLeader
        # Any node shows that a cluster exists: in Kubernetes, voters that do not run are not even targets.
        expr: >-
          max by (cluster) (up{job="tidemq"} or up{app_kubernetes_io_name="tidemq"} or tidemq_meta_raft_leads)
          unless max by (cluster) (tidemq_meta_raft_leads) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The metadata service has no leader. Commands and failovers are waiting."
          runbook: docs/operating/runbooks/metadata.md#the-metadata-service-has-no-leader
      - alert: TideMQVoterLost
        expr: max by (cluster) (tidemq_meta_voters_lost) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Metadata nodes that are down: {{ $value }}."
          runbook: docs/operating/runbooks/metadata.md#a-voter-is-down-or-behind
      - alert: TideMQElectionsFrequent
        expr: max by (cluster) (changes(tidemq_meta_raft_term[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The metadata leader changes often. Check the voters' disks, their network and election-timeout."
          runbook: docs/operating/runbooks/metadata.md#the-leader-changes-often
      - alert: TideMQMetadataDiskLow
        expr: tidemq_meta_free_bytes > 0 and tidemq_meta_free_bytes < 256 * 1024 * 1024
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The metadata node {{ $labels.instance }} has less than 256 MiB free. Below 64 MiB, a leader creates nothing new."
          runbook: docs/operating/runbooks/metadata.md#a-metadata-disk-is-full-or-hangs
      - alert: TideMQSealKeyMissing
        expr: tidemq_meta_seal_key_missing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks the key that encrypts the cluster's secrets."
          runbook: docs/operating/security.md#if-the-seal-key-is-lost
      - alert: TideMQUpgradeNotFinalized
        expr: max by (cluster) (tidemq_meta_format_newest - tidemq_meta_format) > 0
        for: 3d
        labels: {severity: warning}
        annotations:
          summary: "An upgrade began at least three days ago and is not finalized."
          runbook: docs/operating/upgrade.md#finalize-the-upgrade
      - alert: TideMQMetadataStale
        expr: max by (cluster) (tidemq_meta_stale) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The metadata is stale: the voters lack changes that other nodes have seen. Commands and failovers are refused."
          runbook: docs/operating/runbooks/metadata.md#the-metadata-is-stale
      - alert: TideMQStatesDiffer
        expr: max by (cluster) (tidemq_meta_states_differing) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The voters have different states after applying the same commands."
          runbook: docs/operating/runbooks/metadata.md#the-states-of-the-voters-differ
      - alert: TideMQVotersEven
        expr: max by (cluster) (tidemq_meta_voters) % 2 == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The cluster has {{ $value }} voters. An even number tolerates no more failures than one voter fewer."
          runbook: docs/operating/runbooks/metadata.md#the-number-of-voters-is-one-or-even
  - name: tidemq-storage
    rules:
      - alert: TideMQStorageLost
        expr: max by (cluster) (tidemq_meta_storage_lost) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Storage nodes that are down: {{ $value }}."
          runbook: docs/operating/runbooks/storage.md#a-storage-node-is-down
      - alert: TideMQStorageNoQuorum
        expr: >-
          max by (cluster) (tidemq_meta_storage_serving) <= max by (cluster) (tidemq_meta_replicas_most) / 2
          and max by (cluster) (tidemq_meta_replicas_most) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Storage nodes that are running: {{ $value }}. That is too few for a majority of an instance's replicas."
          runbook: docs/operating/runbooks/storage.md#too-few-storage-nodes-accept-writes
      - alert: TideMQDiskFailed
        expr: tidemq_storage_disk_failed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A disk write failed on {{ $labels.instance }}. The node accepts no more writes."
          runbook: docs/operating/runbooks/storage.md#a-disk-fails-or-hangs
      - alert: TideMQDiskFull
        expr: tidemq_storage_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no space for new blocks."
          runbook: docs/operating/runbooks/storage.md#a-disk-is-full
      - alert: TideMQStorageWillFill
        expr: max by (cluster) (tidemq_meta_full_in_seconds) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "At the current rate, sends will be refused for lack of space in {{ $value | humanizeDuration }}. Run `tidectl cluster health`."
          runbook: docs/operating/runbooks/storage.md#storage-will-be-full-soon
      - alert: TideMQStorageDoesNotScale
        expr: max by (cluster) (tidemq_meta_storage_limited + tidemq_meta_storage_late + tidemq_meta_storage_waiting) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster does not get the storage nodes that it needs. Run `tidectl cluster health`."
          runbook: docs/operating/runbooks/storage.md#storage-does-not-scale
      - alert: TideMQDiskFillsUp
        expr: predict_linear(tidemq_storage_free_bytes[1h], 6 * 3600) < 0 unless tidemq_storage_bucket_droppable_bytes > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "At the current rate, the disk of {{ $labels.instance }} will be full within six hours."
          runbook: docs/operating/runbooks/storage.md#a-disk-is-full
      - alert: TideMQDiskDecays
        expr: tidemq_storage_corrupt_segments_count + tidemq_storage_unreadable_pages_count > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has corrupt blocks or unreadable pages."
          runbook: docs/operating/runbooks/storage.md#a-disk-has-corrupt-blocks
      - alert: TideMQRepairBlocked
        expr: max by (cluster) (tidemq_meta_segments_blocked) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Segments that need a new replica, which no storage node can take: {{ $value }}."
          runbook: docs/operating/runbooks/storage.md#segments-have-too-few-replicas
      - alert: TideMQCopiesShort
        expr: max by (cluster) (tidemq_meta_segments_short) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Segments have lacked a replica for six hours. Affected now: {{ $value }}."
          runbook: docs/operating/runbooks/storage.md#segments-have-too-few-replicas
      - alert: TideMQSegmentsLost
        expr: max by (cluster) (tidemq_meta_segments_lost) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Segments that are lost because all their storage nodes were removed: {{ $value }}."
          runbook: docs/operating/runbooks/storage.md#a-shard-has-lost-data
      - alert: TideMQScrubFindsBadBlocks
        expr: increase(tidemq_storage_scrub_bad_blocks_total[1d]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The scrub found corrupt blocks on {{ $labels.instance }}. If this repeats, replace the disk."
          runbook: docs/operating/runbooks/storage.md#a-disk-has-corrupt-blocks
      - alert: TideMQBlocksLost
        expr: tidemq_storage_scrub_lost_blocks_count > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has corrupt blocks that no other replica has."
          runbook: docs/operating/runbooks/storage.md#a-shard-has-lost-data
      - alert: TideMQBucketFails
        expr: tidemq_storage_bucket_failing_seconds > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the bucket. Run `tidectl bucket status`."
          runbook: docs/operating/runbooks/bucket.md#the-bucket-fails
      - alert: TideMQBucketOutageFillsDisk
        expr: tidemq_storage_bucket_failing_seconds > 0 and tidemq_storage_bucket_disk_left_seconds > 0 < 3600
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Without the bucket, the disk of {{ $labels.instance }} will be full within an hour."
          runbook: docs/operating/runbooks/bucket.md#the-bucket-fails
      - alert: TideMQUploadsBehind
        expr: min_over_time(tidemq_storage_bucket_waiting_bytes[30m]) > max_over_time(tidemq_storage_bucket_waiting_bytes[30m] offset 45m) and tidemq_storage_bucket_failing_seconds == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The uploads of {{ $labels.instance }} keep falling behind."
          runbook: docs/operating/runbooks/bucket.md#uploads-fall-behind
      - alert: TideMQBucketLifecycleRule
        expr: max by (cluster) (tidemq_storage_bucket_expiry_seconds + tidemq_storage_bucket_archive_seconds) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A lifecycle rule of the bucket deletes or archives objects. Run `tidectl bucket status`."
          runbook: docs/operating/runbooks/bucket.md#a-lifecycle-rule-removes-objects
      - alert: TideMQRestorePointOld
        expr: max by (cluster) (tidemq_meta_restore_point_age_seconds) > (max by (cluster) (tidemq_meta_restore_point_limit_seconds) > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The newest restore point in the bucket is too old. Run `tidectl bucket status`."
          runbook: docs/operating/runbooks/bucket.md#the-restore-point-is-too-old
      - alert: TideMQObjectsDamaged
        expr: max by (cluster) (tidemq_storage_bucket_damaged_segments_count) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Objects in the bucket are missing or damaged. Run `tidectl bucket status`."
          runbook: docs/operating/runbooks/bucket.md#objects-in-the-bucket-are-damaged
      - alert: TideMQManySegments
        expr: tidemq_storage_bucket_uploaded_bytes > 0 and 100 * tidemq_storage_segments_count / tidemq_storage_segments_limit > 60
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of segments."
          runbook: docs/operating/runbooks/bucket.md#the-cluster-runs-out-of-segments
  - name: tidemq-clients
    rules:
      - alert: TideMQNoComputeNode
        expr: max by (cluster) (tidemq_meta_compute_serving) == 0 and max by (cluster) (tidemq_meta_raft_leads) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No compute node is serving. Clients cannot connect."
          runbook: docs/operating/runbooks/nodes.md#a-compute-node-is-down
      - alert: TideMQShardsUnowned
        expr: max by (cluster) (tidemq_meta_shards_unowned) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Shards without an owner: {{ $value }}. Their requests are waiting."
          runbook: docs/operating/runbooks/messages.md#a-shard-does-not-serve
      - alert: TideMQShardsStalled
        expr: sum by (cluster) (tidemq_compute_shards_stalled_count) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Shards cannot write, because too few of their replicas answer or have space."
          runbook: docs/operating/runbooks/messages.md#a-shard-does-not-serve
      - alert: TideMQShardsClosed
        expr: sum by (cluster) (tidemq_compute_shards_closed_count) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Shards that are closed or lack blocks: {{ $value }}."
          runbook: docs/operating/runbooks/messages.md#a-shard-does-not-serve
      - alert: TideMQWaitingMessagesLost
        expr: sum by (cluster) (increase(tidemq_compute_waiting_messages_lost_total[30m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Delayed or half messages were in blocks that are lost. Search the logs for data.waiting_lost."
          runbook: docs/operating/runbooks/storage.md#what-an-accepted-loss-means
      - alert: TideMQTransactionsGivenUp
        expr: sum by (cluster) (increase(tidemq_compute_transactions_given_up_total[30m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Transactions were parked because no producer answered their checks with a decision."
          runbook: docs/operating/runbooks/messages.md#transactions-are-parked
      - alert: TideMQTransactionsExpired
        expr: sum by (cluster) (increase(tidemq_compute_transactions_expired_total[30m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Parked transactions have expired without a decision. Their messages will never be delivered."
          runbook: docs/operating/runbooks/messages.md#transactions-are-parked
      - alert: TideMQTransactionsOpen
        expr: max by (cluster) (tidemq_compute_transaction_oldest_seconds) > 7200
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A transaction has been open for {{ $value | humanizeDuration }}. Its topic may have no running producer."
          runbook: docs/operating/runbooks/messages.md#transactions-stay-open
      - alert: TideMQTimersLate
        expr: tidemq_compute_timers_late_milliseconds > 60000
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Delayed messages on {{ $labels.instance }} are more than a minute overdue."
          runbook: docs/operating/runbooks/messages.md#delayed-messages-are-late-or-block-retention
      - alert: TideMQRetentionHeld
        expr: tidemq_compute_retention_held_seconds > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Delayed or half messages have blocked the retention of a shard on {{ $labels.instance }} for {{ $value | humanizeDuration }}."
          runbook: docs/operating/runbooks/messages.md#delayed-messages-are-late-or-block-retention
      - alert: TideMQSendsFail
        expr: >-
          sum by (cluster) (rate(tidemq_compute_sends_failed_total[5m]))
          / sum by (cluster) (rate(tidemq_compute_sends_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the send requests fail. This includes throttled sends."
          runbook: docs/operating/runbooks/messages.md#many-sends-fail
      - alert: TideMQInstanceFull
        expr: max by (cluster) (tidemq_meta_instances_full) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Instances that refuse sends because they are at their storage limit: {{ $value }}."
          runbook: docs/operating/runbooks/messages.md#an-instance-is-at-its-storage-limit
      - alert: TideMQProvisionerFails
        expr: max by (cluster) (tidemq_meta_compute_late) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The provisioner has not started the compute nodes that the autoscaler requested."
          runbook: docs/operating/runbooks/nodes.md#the-provisioner-does-not-start-nodes
      - alert: TideMQComputeNodesMissing
        expr: max by (cluster) (tidemq_meta_compute_missing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Compute nodes that the load needs and the cluster lacks: {{ $value }}."
          runbook: docs/operating/runbooks/nodes.md#compute-nodes-are-missing
      - alert: TideMQInstanceRefused
        expr: sum by (cluster) (tidemq_compute_refused_instances_count) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Compute nodes keep refusing requests at one of their limits. Run `tidectl cluster health`."
          runbook: docs/operating/runbooks/messages.md#an-instance-is-refused-or-a-group-is-starved
      - alert: TideMQGroupStarved
        expr: sum by (cluster) (tidemq_compute_starved_instances_count) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A group with live consumers gets no new messages. Run `tidectl cluster health`."
          runbook: docs/operating/runbooks/messages.md#an-instance-is-refused-or-a-group-is-starved
      - alert: TideMQShardOverloaded
        expr: max by (cluster) (tidemq_meta_topics_overloaded) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Topics whose load scaling cannot relieve: {{ $value }}. Run `tidectl cluster health`."
          runbook: docs/operating/runbooks/messages.md#a-shard-is-overloaded
  - name: tidemq-nodes
    rules:
      - alert: TideMQNodeNotScraped
        expr: (up{job="tidemq", role!="compute"} or up{app_kubernetes_io_name="tidemq", app_kubernetes_io_component=~"meta|storage"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}, so its other alerts cannot fire."
          runbook: docs/operating/runbooks/nodes.md#prometheus-cannot-scrape-a-node
      - alert: TideMQCertificateExpires
        expr: tidemq_certificate_expires_seconds < 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          runbook: docs/operating/security.md#certificates
      - alert: TideMQCertificateEnds
        expr: tidemq_certificate_expires_seconds < 86400
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within a day, or has expired."
          runbook: docs/operating/security.md#certificates
      - alert: TideMQTimeWaits
        expr: max by (cluster) (tidemq_meta_clocks_apart_ms and tidemq_meta_raft_leads == 1) > 60000
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Most clocks have jumped by more than a minute. Cluster time does not follow until an operator accepts the change."
          runbook: docs/operating/runbooks/network.md#clocks-are-wrong
      - alert: TideMQJoinsRefused
        expr: sum by (cluster) (increase(tidemq_meta_enrolments_refused_total[15m])) > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster keeps refusing attempts to join."
          runbook: docs/operating/runbooks/nodes.md#a-node-cannot-join
      - alert: TideMQOneWayDropped
        expr: tidemq_compute_one_way_recent_overflow_count + tidemq_compute_one_way_recent_invalid_count + tidemq_compute_one_way_recent_expired_count > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Compute node {{ $labels.instance }} has dropped one-way sends, and their producers cannot notice it."
          runbook: docs/operating/runbooks/messages.md#one-way-sends-are-late-or-dropped
      - alert: TideMQGroupLags
        expr: max by (cluster, instance_id, consumer_group, topic) (rocketmq_consumer_queueing_latency) > 300000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Messages of topic {{ $labels.topic }} have waited more than five minutes for group {{ $labels.consumer_group }} of instance {{ $labels.instance_id }}."
          runbook: docs/operating/runbooks/messages.md#a-consumer-group-falls-behind
      - alert: TideMQNewDeadLetters
        # increase() misses a series that first appears above 0, so the counter is also compared with its last known value.
        expr: >-
          count by (cluster, instance_id, consumer_group, topic) (increase(rocketmq_send_to_dlq_messages_total[15m]) > 0
          or (rocketmq_send_to_dlq_messages_total > 0
          unless rocketmq_send_to_dlq_messages_total == last_over_time(rocketmq_send_to_dlq_messages_total[1h] offset 15m)))
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumer_group }} of instance {{ $labels.instance_id }} has new dead letters from topic {{ $labels.topic }}."
          runbook: docs/operating/runbooks/messages.md#a-group-has-new-dead-letters
      - alert: TideMQUnreadMessagesExpire
        # It has no waiting period, because a retention may be as short as a minute.
        expr: max by (cluster, instance_id, consumer_group, topic) (tidemq_compute_unread_age_percent) >= 50
        labels: {severity: warning}
        annotations:
          summary: "Unread messages of group {{ $labels.consumer_group }} in topic {{ $labels.topic }} of instance {{ $labels.instance_id }} have used up half of their retention."
          runbook: docs/operating/runbooks/messages.md#a-group-loses-messages
      - alert: TideMQGroupLostMessages
        expr: min by (cluster, instance_id, consumer_group, topic) (tidemq_compute_last_loss_age_seconds{cause="retention"}) < 900
        labels: {severity: warning}
        annotations:
          summary: "Messages of topic {{ $labels.topic }} expired before group {{ $labels.consumer_group }} of instance {{ $labels.instance_id }} had finished them."
          runbook: docs/operating/runbooks/messages.md#a-group-loses-messages
      - alert: TideMQGroupSkippedMessages
        expr: min by (cluster, instance_id, consumer_group, topic, cause) (tidemq_compute_last_loss_age_seconds{cause!="retention"}) < 900
        labels: {severity: info}
        annotations:
          summary: "A {{ $labels.cause }} has taken messages of topic {{ $labels.topic }} that group {{ $labels.consumer_group }} of instance {{ $labels.instance_id }} had not finished."
          runbook: docs/operating/runbooks/messages.md#a-group-loses-messages
  - name: tidemq-mirrors
    rules:
      - alert: TideMQMirrorLags
        # The target exports both lags, so they also grow when the mirror has died. Restarts do not reset the second one,
        # and only the first one exists before format 17.
        expr: max by (cluster, instance_id) (tidemq_compute_mirror_lag_milliseconds or tidemq_instance_mirror_lag_milliseconds) / 1000 > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror into instance {{ $labels.instance_id }} is {{ $value | humanizeDuration }} behind its source, or has stopped."
          runbook: docs/operating/runbooks/mirror.md#a-mirror-is-behind-or-has-stopped
      - alert: TideMQMirrorHasGaps
        expr: max by (cluster, instance_id) (tidemq_instance_mirror_gaps_count) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The mirror into instance {{ $labels.instance_id }} cannot copy {{ $value }} topics, groups or users. A failover would lose them."
          runbook: docs/operating/runbooks/mirror.md#something-is-not-copied
