# Alerts for TideMQ. They expect the labels job, cluster and role, which prometheus.yml, kubernetes.yml and the chart's PodMonitor set.
# A job that scrapes by the chart's annotations has another name. Its targets are known by the labels that it copies from their pods.
# critical: clients are affected, or will be soon. warning: a person is needed, in daylight.
# Whatever fires, begin with `tidectl cluster health`: it names the nodes, and the command.
# `runbook` is a section of the manual. For a link in a notification, put its address in front.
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
          summary: "No metadata node leads. Commands and failovers wait."
          runbook: docs/OPERATIONS.md#the-metadata-service-is-down
      - alert: TideMQVoterLost
        expr: max by (cluster) (tidemq_meta_voters_lost) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Metadata nodes that are lost: {{ $value }}."
          runbook: docs/OPERATIONS.md#adding-removing-and-replacing-metadata-nodes
      - alert: TideMQElectionsFrequent
        expr: max by (cluster) (changes(tidemq_meta_raft_term[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The metadata leader keeps changing. Look at disks, links and election-timeout."
          runbook: docs/OPERATIONS.md#adding-removing-and-replacing-metadata-nodes
      - alert: TideMQMetadataDiskLow
        expr: tidemq_meta_free_bytes > 0 and tidemq_meta_free_bytes < 256 * 1024 * 1024
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full. Below 64 MiB a leader refuses commands."
          runbook: docs/OPERATIONS.md#a-full-disk
      - alert: TideMQSealKeyMissing
        expr: tidemq_meta_seal_key_missing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks the key that seals secrets."
          runbook: docs/OPERATIONS.md#a-lost-key
      - alert: TideMQUpgradeNotFinalized
        expr: max by (cluster) (tidemq_meta_format_newest - tidemq_meta_format) > 0
        for: 3d
        labels: {severity: warning}
        annotations:
          summary: "An upgrade was begun three days ago, and is not finalized."
          runbook: docs/OPERATIONS.md#upgrading
      - alert: TideMQMetadataStale
        expr: max by (cluster) (tidemq_meta_stale) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The voters lack commands that other nodes have seen. Commands and failovers are refused."
          runbook: docs/OPERATIONS.md#the-metadata-is-stale
      - alert: TideMQStatesDiffer
        expr: max by (cluster) (tidemq_meta_states_differing) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The voters' states differ after the same commands."
          runbook: docs/OPERATIONS.md#adding-removing-and-replacing-metadata-nodes
      - alert: TideMQVotersEven
        expr: max by (cluster) (tidemq_meta_voters) % 2 == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} voters outlast no more losses than one fewer would."
          runbook: docs/OPERATIONS.md#adding-removing-and-replacing-metadata-nodes
  - name: tidemq-storage
    rules:
      - alert: TideMQStorageLost
        expr: max by (cluster) (tidemq_meta_storage_lost) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Storage nodes that are lost: {{ $value }}."
          runbook: docs/OPERATIONS.md#a-storage-node-is-lost-for-ever
      - alert: TideMQStorageNoQuorum
        expr: >-
          max by (cluster) (tidemq_meta_storage_serving) <= max by (cluster) (tidemq_meta_replicas_most) / 2
          and max by (cluster) (tidemq_meta_replicas_most) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Storage nodes that are there: {{ $value }}. That is no majority of an instance's replicas."
          runbook: docs/OPERATIONS.md#a-storage-node-is-lost-for-ever
      - alert: TideMQDiskFailed
        expr: tidemq_storage_disk_failed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A write failed on {{ $labels.instance }}, and it takes no more."
          runbook: docs/OPERATIONS.md#a-storage-nodes-disk
      - alert: TideMQDiskFull
        expr: tidemq_storage_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no space for new blocks."
          runbook: docs/OPERATIONS.md#a-full-disk
      - alert: TideMQDiskFillsUp
        expr: predict_linear(tidemq_storage_free_bytes[1h], 6 * 3600) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "At this rate the disk of {{ $labels.instance }} is full within six hours."
          runbook: docs/OPERATIONS.md#a-full-disk
      - alert: TideMQDiskDecays
        expr: tidemq_storage_corrupt_segments_count + tidemq_storage_unreadable_pages_count > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has bad blocks or unreadable pages."
          runbook: docs/OPERATIONS.md#a-storage-nodes-disk
      - alert: TideMQRepairBlocked
        expr: max by (cluster) (tidemq_meta_segments_blocked) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Segments that need a new copy, and that no storage node can take: {{ $value }}."
          runbook: docs/OPERATIONS.md#adding-draining-and-replacing-storage-nodes
      - alert: TideMQCopiesShort
        expr: max by (cluster) (tidemq_meta_segments_short) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Segments that have been short of a copy for hours: {{ $value }}."
          runbook: docs/OPERATIONS.md#a-storage-node-is-lost-for-ever
      - alert: TideMQSegmentsLost
        expr: max by (cluster) (tidemq_meta_segments_lost) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Segments whose storage nodes were all removed: {{ $value }}."
          runbook: docs/OPERATIONS.md#a-shard-waits-for-records-that-nobody-has
      - alert: TideMQScrubFindsBadBlocks
        expr: increase(tidemq_storage_scrub_bad_blocks_total[1d]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The scrub found bad blocks on {{ $labels.instance }}. If that repeats, replace the disk."
          runbook: docs/OPERATIONS.md#a-storage-nodes-disk
      - alert: TideMQBlocksLost
        expr: tidemq_storage_scrub_lost_blocks_count > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has bad blocks that no other replica has."
          runbook: docs/OPERATIONS.md#a-shard-waits-for-records-that-nobody-has
  - name: tidemq-clients
    rules:
      - alert: TideMQNoComputeNode
        expr: max by (cluster) (tidemq_meta_compute_serving) == 0 and max by (cluster) (tidemq_meta_raft_leads) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No compute node serves. Clients reach nobody."
          runbook: docs/OPERATIONS.md#paged-start-here
      - alert: TideMQShardsUnowned
        expr: max by (cluster) (tidemq_meta_shards_unowned) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Shards without an owner: {{ $value }}. Their clients wait."
          runbook: docs/OPERATIONS.md#shards-and-their-replicas
      - alert: TideMQShardsStalled
        expr: sum by (cluster) (tidemq_compute_shards_stalled_count) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Shards take no writes, because too few of their replicas answer or have space."
          runbook: docs/OPERATIONS.md#a-node-is-cut-from-others
      - alert: TideMQShardsClosed
        expr: sum by (cluster) (tidemq_compute_shards_closed_count) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Shards that do not serve, or lack blocks: {{ $value }}."
          runbook: docs/OPERATIONS.md#a-shard-waits-for-records-that-nobody-has
      - alert: TideMQWaitingMessagesLost
        expr: sum by (cluster) (increase(tidemq_compute_waiting_messages_lost_total[30m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Delayed or half messages are lost with their blocks. Look for data.waiting_lost in the logs."
          runbook: docs/OPERATIONS.md#a-shard-waits-for-records-that-nobody-has
      - alert: TideMQTransactionsGivenUp
        expr: sum by (cluster) (increase(tidemq_compute_transactions_given_up_total[30m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Transactions were rolled back because their checks brought no decision."
          runbook: docs/OPERATIONS.md#transactions-stay-open
      - alert: TideMQTransactionsOpen
        expr: max by (cluster) (tidemq_compute_transaction_oldest_seconds) > 7200
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A transaction is open for {{ $value | humanizeDuration }}. Its topic may have no producer."
          runbook: docs/OPERATIONS.md#transactions-stay-open
      - alert: TideMQTimersLate
        expr: tidemq_compute_timers_late_milliseconds > 60000
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Delayed messages on {{ $labels.instance }} are more than a minute overdue."
          runbook: docs/OPERATIONS.md#delayed-messages-are-late-or-hold-retention
      - alert: TideMQRetentionHeld
        expr: tidemq_compute_retention_held_seconds > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A shard on {{ $labels.instance }} has not been trimmed for {{ $value | humanizeDuration }}: messages that wait are in the way."
          runbook: docs/OPERATIONS.md#delayed-messages-are-late-or-hold-retention
      - alert: TideMQSendsFail
        expr: >-
          sum by (cluster) (rate(tidemq_compute_sends_failed_total[5m]))
          / sum by (cluster) (rate(tidemq_compute_sends_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the sends are refused. Those that a quota throttles count too."
          runbook: docs/OPERATIONS.md#paged-start-here
      - alert: TideMQInstanceFull
        expr: max by (cluster) (tidemq_meta_instances_full) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Instances whose sends are refused at their limit on storage: {{ $value }}."
          runbook: docs/OPERATIONS.md#space
      - alert: TideMQProvisionerFails
        expr: max by (cluster) (tidemq_meta_compute_late) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Compute nodes that are wanted do not come."
          runbook: docs/OPERATIONS.md#nodes-instances-and-the-bill
  - name: tidemq-nodes
    rules:
      - alert: TideMQNodeNotScraped
        expr: (up{job="tidemq", role!="compute"} or up{app_kubernetes_io_name="tidemq", app_kubernetes_io_component=~"meta|storage"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gives no metrics, so its other alerts are silent."
          runbook: docs/OPERATIONS.md#paged-start-here
      - alert: TideMQCertificateExpires
        expr: tidemq_certificate_expires_seconds < 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}."
          runbook: docs/OPERATIONS.md#certificates
      - alert: TideMQCertificateEnds
        expr: tidemq_certificate_expires_seconds < 86400
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} ends within a day, or has ended."
          runbook: docs/OPERATIONS.md#certificates
      - alert: TideMQTimeWaits
        expr: max by (cluster) (tidemq_meta_clocks_apart_ms and tidemq_meta_raft_leads == 1) > 60000
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Most clocks have stepped, and cluster time waits for a person."
          runbook: docs/OPERATIONS.md#clocks
      - alert: TideMQJoinsRefused
        expr: sum by (cluster) (increase(tidemq_meta_enrolments_refused_total[15m])) > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Somebody keeps trying to join, and is refused."
          runbook: docs/OPERATIONS.md#joining
      - alert: TideMQGroupLags
        expr: max by (cluster, instance_id, consumer_group, topic) (rocketmq_consumer_queueing_latency) > 300000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.topic }} wait more than five minutes for group {{ $labels.consumer_group }} of {{ $labels.instance_id }}."
          runbook: docs/OPERATIONS.md#a-group-falls-behind
