# For `promtool test rules`. Each case has half an hour in which the alert must be silent, then its fault.
rule_files: [alerts.yml]
evaluation_interval: 10m
tests:
  - name: NoLeader
    interval: 1m
    input_series:
      - {series: 'up{job="tidemq",role="meta",cluster="c",instance="a"}', values: 1x30 1x30}
      - {series: 'tidemq_meta_raft_leads{cluster="c",instance="a"}', values: 1x30 0x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNoLeader"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQNoLeader",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: NoLeader, scraped by the annotations of the chart, beside a healthy cluster
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_raft_leads{job="kubernetes-pods",app_kubernetes_io_name="tidemq",app_kubernetes_io_component="meta",cluster="mq.shop",instance="meta"}', values: 1x30 0x30}
      - {series: 'tidemq_meta_raft_leads{job="kubernetes-pods",app_kubernetes_io_name="tidemq",app_kubernetes_io_component="meta",cluster="mq.test",instance="meta"}', values: 1x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNoLeader"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQNoLeader",alertstate="firing",cluster="mq.shop"})', exp_samples: [{value: 1}]}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQNoLeader"})', exp_samples: [{value: 1}]}
  - name: NoLeader, when no metadata pod is left to scrape
    interval: 1m
    input_series:
      - {series: 'up{job="kubernetes-pods",app_kubernetes_io_name="tidemq",app_kubernetes_io_component="storage",cluster="mq.shop",instance="storage"}', values: 1x30 1x30}
      - {series: 'tidemq_meta_raft_leads{job="kubernetes-pods",app_kubernetes_io_name="tidemq",app_kubernetes_io_component="meta",cluster="mq.shop",instance="meta"}', values: 1x30 stale}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNoLeader"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQNoLeader",alertstate="firing"})', exp_samples: [{value: 1}]}
  - name: NoLeader, without any of our labels
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_raft_leads{job="kubernetes-pods",instance="a"}', values: 1x30 0x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNoLeader"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQNoLeader",alertstate="firing"})', exp_samples: [{value: 1}]}
  - name: VoterLost
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_voters_lost{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQVoterLost"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQVoterLost",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ElectionsFrequent
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_raft_term{cluster="c",instance="a"}', values: 1x30 2+1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQElectionsFrequent"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQElectionsFrequent",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: MetadataDiskLow
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_free_bytes{cluster="c",instance="a"}', values: 1000000000x30 50000000x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQMetadataDiskLow"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQMetadataDiskLow",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: SealKeyMissing
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_seal_key_missing{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQSealKeyMissing"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQSealKeyMissing",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: UpgradeNotFinalized
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_format{cluster="c",instance="a"}', values: 8x30 8x4350}
      - {series: 'tidemq_meta_format_newest{cluster="c",instance="a"}', values: 8x30 9x4350}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQUpgradeNotFinalized"})', exp_samples: []}
      - {eval_time: 4380m, expr: 'count(ALERTS{alertname="TideMQUpgradeNotFinalized",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: MetadataStale
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_stale{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQMetadataStale"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQMetadataStale",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ShardsStalled
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_shards_stalled_count{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQShardsStalled"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQShardsStalled",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: StatesDiffer
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_states_differing{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQStatesDiffer"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQStatesDiffer",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: VotersEven
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_voters{cluster="c",instance="a"}', values: 3x30 4x90}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQVotersEven"})', exp_samples: []}
      - {eval_time: 120m, expr: 'count(ALERTS{alertname="TideMQVotersEven",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: StorageLost
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_storage_lost{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQStorageLost"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQStorageLost",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: StorageNoQuorum
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_replicas_most{cluster="c",instance="a"}', values: 3x30 3x30}
      - {series: 'tidemq_meta_storage_serving{cluster="c",instance="a"}', values: 2x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQStorageNoQuorum"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQStorageNoQuorum",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: DiskFailed
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_disk_failed{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQDiskFailed"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQDiskFailed",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: DiskFull
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_disk_full{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQDiskFull"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQDiskFull",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: StorageWillFill
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_full_in_seconds{cluster="c",instance="a"}', values: 0x30 90000-60x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQStorageWillFill"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQStorageWillFill",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: DiskFillsUp
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_free_bytes{cluster="c",instance="a"}', values: 100000x30 100000-1000x60}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQDiskFillsUp"})', exp_samples: []}
      - {eval_time: 90m, expr: 'count(ALERTS{alertname="TideMQDiskFillsUp",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: DiskDecays
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_corrupt_segments_count{cluster="c",instance="a"}', values: 0x30 1x40}
      - {series: 'tidemq_storage_unreadable_pages_count{cluster="c",instance="a"}', values: 0x30 0x40}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQDiskDecays"})', exp_samples: []}
      - {eval_time: 70m, expr: 'count(ALERTS{alertname="TideMQDiskDecays",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: RepairBlocked
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_segments_blocked{cluster="c",instance="a"}', values: 0x30 4x40}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQRepairBlocked"})', exp_samples: []}
      - {eval_time: 70m, expr: 'count(ALERTS{alertname="TideMQRepairBlocked",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: CopiesShort
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_segments_short{cluster="c",instance="a"}', values: 0x30 4x390}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQCopiesShort"})', exp_samples: []}
      - {eval_time: 420m, expr: 'count(ALERTS{alertname="TideMQCopiesShort",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: SegmentsLost
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_segments_lost{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQSegmentsLost"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQSegmentsLost",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ScrubFindsBadBlocks
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_scrub_bad_blocks_total{cluster="c",instance="a"}', values: 2x30 3x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQScrubFindsBadBlocks"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQScrubFindsBadBlocks",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: BlocksLost
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_scrub_lost_blocks_count{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQBlocksLost"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQBlocksLost",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: NoComputeNode
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_raft_leads{cluster="c",instance="a"}', values: 1x30 1x30}
      - {series: 'tidemq_meta_compute_serving{cluster="c",instance="a"}', values: 1x30 0x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNoComputeNode"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQNoComputeNode",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ShardsUnowned
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_shards_unowned{cluster="c",instance="a"}', values: 0x30 2x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQShardsUnowned"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQShardsUnowned",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ShardsClosed
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_shards_closed_count{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQShardsClosed"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQShardsClosed",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: WaitingMessagesLost
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_waiting_messages_lost_total{cluster="c",instance="a"}', values: 0x40 2x20}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQWaitingMessagesLost"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQWaitingMessagesLost",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: TransactionsGivenUp
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_transactions_given_up_total{cluster="c",instance="a"}', values: 3x40 4x20}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQTransactionsGivenUp"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQTransactionsGivenUp",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: TransactionsExpired
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_transactions_expired_total{cluster="c",instance="a"}', values: 3x40 4x20}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQTransactionsExpired"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQTransactionsExpired",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: TransactionsOpen
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_transaction_oldest_seconds{cluster="c",instance="a"}', values: 400x30 8000x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQTransactionsOpen"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQTransactionsOpen",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: TimersLate
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_timers_late_milliseconds{cluster="c",instance="a"}', values: 2000x30 90000x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQTimersLate"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQTimersLate",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: RetentionHeld
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_retention_held_seconds{cluster="c",instance="a"}', values: 120x30 2000x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQRetentionHeld"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQRetentionHeld",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: SendsFail
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_sends_total{cluster="c",instance="a"}', values: 0+100x30 3100+100x40}
      - {series: 'tidemq_compute_sends_failed_total{cluster="c",instance="a"}', values: 0+1x30 31+20x40}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQSendsFail"})', exp_samples: []}
      - {eval_time: 70m, expr: 'count(ALERTS{alertname="TideMQSendsFail",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: InstanceFull
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_instances_full{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQInstanceFull"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQInstanceFull",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: StorageDoesNotScale
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_storage_limited{cluster="c",instance="a"}', values: 0x30 1x30}
      - {series: 'tidemq_meta_storage_late{cluster="c",instance="a"}', values: 0x61}
      - {series: 'tidemq_meta_storage_waiting{cluster="c",instance="a"}', values: 0x61}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQStorageDoesNotScale"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQStorageDoesNotScale",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ProvisionerFails
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_compute_late{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQProvisionerFails"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQProvisionerFails",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ComputeNodesMissing
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_compute_missing{cluster="c",instance="a"}', values: 0x30 2x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQComputeNodesMissing"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQComputeNodesMissing",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: InstanceRefused
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_refused_instances_count{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQInstanceRefused"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQInstanceRefused",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: GroupStarved
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_starved_instances_count{cluster="c",instance="a"}', values: 0x30 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQGroupStarved"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQGroupStarved",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ShardOverloaded
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_topics_overloaded{cluster="c",instance="a"}', values: 0x30 2x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQShardOverloaded"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQShardOverloaded",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: NodeNotScraped
    interval: 1m
    input_series:
      - {series: 'up{job="tidemq",role="storage",cluster="c",instance="a"}', values: 1x30 0x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNodeNotScraped"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQNodeNotScraped",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: NodeNotScraped, by the annotations of the chart, beside a compute pod and a foreign pod
    interval: 1m
    input_series:
      - {series: 'up{job="kubernetes-pods",app_kubernetes_io_name="tidemq",app_kubernetes_io_component="storage",cluster="mq.shop",instance="storage"}', values: 1x30 0x30}
      - {series: 'up{job="kubernetes-pods",app_kubernetes_io_name="tidemq",app_kubernetes_io_component="compute",cluster="mq.shop",instance="compute"}', values: 0x30 0x30}
      - {series: 'up{job="kubernetes-pods",role="storage",instance="b"}', values: 0x30 0x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNodeNotScraped"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQNodeNotScraped",alertstate="firing",instance="storage"})', exp_samples: [{value: 1}]}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQNodeNotScraped"})', exp_samples: [{value: 1}]}
  - name: CertificateExpires
    interval: 1m
    input_series:
      - {series: 'tidemq_certificate_expires_seconds{cluster="c",instance="a"}', values: 864000x30 500000x40}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQCertificateExpires"})', exp_samples: []}
      - {eval_time: 70m, expr: 'count(ALERTS{alertname="TideMQCertificateExpires",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: CertificateEnds
    interval: 1m
    input_series:
      - {series: 'tidemq_certificate_expires_seconds{cluster="c",instance="a"}', values: 500000x30 0x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQCertificateEnds"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQCertificateEnds",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: TimeWaits
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_raft_leads{cluster="c",instance="a"}', values: 1x30 1x30}
      - {series: 'tidemq_meta_clocks_apart_ms{cluster="c",instance="a"}', values: 900x30 3600000x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQTimeWaits"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQTimeWaits",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: JoinsRefused
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_enrolments_refused_total{cluster="c",instance="a"}', values: 3x30 8+5x40}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQJoinsRefused"})', exp_samples: []}
      - {eval_time: 70m, expr: 'count(ALERTS{alertname="TideMQJoinsRefused",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: OneWayDropped
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_one_way_recent_overflow_count{cluster="c",instance="a"}', values: 0x60}
      - {series: 'tidemq_compute_one_way_recent_invalid_count{cluster="c",instance="a"}', values: 0x60}
      - {series: 'tidemq_compute_one_way_recent_expired_count{cluster="c",instance="a"}', values: 0x30 7x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQOneWayDropped"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQOneWayDropped",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: GroupLags
    interval: 1m
    input_series:
      - {series: 'rocketmq_consumer_queueing_latency{cluster="c",instance="a",consumer_group="g"}', values: 200000x30 400000x30}
      - {series: 'rocketmq_consumer_queueing_latency{cluster="c",instance="b",consumer_group="g"}', values: 200000x60}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQGroupLags"})', exp_samples: []}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQGroupLags",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: NewDeadLetters, once for a group and for 15 minutes
    interval: 1m
    input_series:
      - {series: 'rocketmq_send_to_dlq_messages_total{cluster="c",instance="a",consumer_group="g"}', values: 0x32 1x30}
      - {series: 'rocketmq_send_to_dlq_messages_total{cluster="c",instance="b",consumer_group="g"}', values: 0x32 2x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNewDeadLetters"})', exp_samples: []}
      - {eval_time: 40m, expr: 'count(ALERTS{alertname="TideMQNewDeadLetters",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
      - {eval_time: 50m, expr: 'count(ALERTS{alertname="TideMQNewDeadLetters"})', exp_samples: []}
  - name: NewDeadLetters, when the series first appears above 0
    interval: 1m
    input_series:
      - {series: 'rocketmq_send_to_dlq_messages_total{cluster="c",instance="a",consumer_group="g"}', values: _x33 1x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNewDeadLetters"})', exp_samples: []}
      - {eval_time: 40m, expr: 'count(ALERTS{alertname="TideMQNewDeadLetters",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
      - {eval_time: 50m, expr: 'count(ALERTS{alertname="TideMQNewDeadLetters"})', exp_samples: []}
  - name: NewDeadLetters, not after failed scrapes or a restart
    interval: 1m
    input_series:
      - {series: 'rocketmq_send_to_dlq_messages_total{cluster="c",instance="a",consumer_group="g"}', values: 4x20 stale _x10 4x30}
      - {series: 'rocketmq_send_to_dlq_messages_total{cluster="c",instance="b",consumer_group="g"}', values: 4x32 0x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQNewDeadLetters"})', exp_samples: []}
      - {eval_time: 40m, expr: 'count(ALERTS{alertname="TideMQNewDeadLetters"})', exp_samples: []}
      - {eval_time: 50m, expr: 'count(ALERTS{alertname="TideMQNewDeadLetters"})', exp_samples: []}
  - name: UnreadMessagesExpire
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_unread_age_percent{cluster="c",instance="a",consumer_group="g"}', values: 49x30 50x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQUnreadMessagesExpire"})', exp_samples: []}
      - {eval_time: 40m, expr: 'count(ALERTS{alertname="TideMQUnreadMessagesExpire",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: GroupLostMessages and GroupSkippedMessages, by the cause and for 15 minutes
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_last_loss_age_seconds{cluster="c",instance="a",consumer_group="g",cause="retention"}', values: 0+60x60}
      - {series: 'tidemq_compute_last_loss_age_seconds{cluster="c",instance="a",consumer_group="g",cause="reset"}', values: _x29 0+60x30}
    promql_expr_test:
      - {eval_time: 5m, expr: 'count(ALERTS{alertname="TideMQGroupLostMessages",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
      - {eval_time: 5m, expr: 'count(ALERTS{alertname="TideMQGroupSkippedMessages"})', exp_samples: []}
      - {eval_time: 35m, expr: 'count(ALERTS{alertname="TideMQGroupLostMessages"})', exp_samples: []}
      - {eval_time: 35m, expr: 'count(ALERTS{alertname="TideMQGroupSkippedMessages",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: MirrorLags, once for an instance, and no longer after the switch
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_mirror_lag_milliseconds{cluster="c",instance="a",instance_id="shop",topic="t"}', values: 900x30 60000+60000x20 stale}
      - {series: 'tidemq_compute_mirror_lag_milliseconds{cluster="c",instance="b",instance_id="shop",topic="u"}', values: 900x30 60000+60000x20 stale}
      - {series: 'tidemq_compute_mirror_lag_milliseconds{cluster="c",instance="b",instance_id="spike",topic="t"}', values: 900x37 90000x2 900x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQMirrorLags"})', exp_samples: []}
      - {eval_time: 50m, expr: 'count(ALERTS{alertname="TideMQMirrorLags",alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 50m, expr: 'count(ALERTS{alertname="TideMQMirrorLags",alertstate="firing",instance_id="shop"})', exp_samples: [{value: 1}]}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQMirrorLags"})', exp_samples: []}
  - name: MirrorLags, also when a restart has reset the lag of the shards
    interval: 1m
    input_series:
      - {series: 'tidemq_compute_mirror_lag_milliseconds{cluster="c",instance="a",instance_id="shop",topic="t"}', values: 900x60}
      - {series: 'tidemq_instance_mirror_lag_milliseconds{cluster="c",instance="m",instance_id="shop"}', values: 9000x30 600000+60000x20}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQMirrorLags"})', exp_samples: []}
      - {eval_time: 50m, expr: 'count(ALERTS{alertname="TideMQMirrorLags",alertstate="firing",instance_id="shop"})', exp_samples: [{value: 1}]}
  - name: MirrorHasGaps, and no longer after the switch
    interval: 1m
    input_series:
      - {series: 'tidemq_instance_mirror_gaps_count{cluster="c",instance="m",instance_id="shop"}', values: 0x30 2x20 stale}
      - {series: 'tidemq_instance_mirror_gaps_count{cluster="c",instance="m",instance_id="well"}', values: 0x60}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQMirrorHasGaps"})', exp_samples: []}
      - {eval_time: 50m, expr: 'count(ALERTS{alertname="TideMQMirrorHasGaps",alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 60m, expr: 'count(ALERTS{alertname="TideMQMirrorHasGaps"})', exp_samples: []}
  - name: BucketFails
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_bucket_failing_seconds{cluster="c",instance="a"}', values: 0x30 60+60x90}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQBucketFails"})', exp_samples: []}
      - {eval_time: 120m, expr: 'count(ALERTS{alertname="TideMQBucketFails",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: BucketOutageFillsDisk
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_bucket_failing_seconds{cluster="c",instance="a"}', values: 60+60x120}
      - {series: 'tidemq_storage_bucket_disk_left_seconds{cluster="c",instance="a"}', values: 0x30 3000x90}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQBucketOutageFillsDisk"})', exp_samples: []}
      - {eval_time: 120m, expr: 'count(ALERTS{alertname="TideMQBucketOutageFillsDisk",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: UploadsBehind
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_bucket_failing_seconds{cluster="c",instance="a"}', values: 0x120}
      - {series: 'tidemq_storage_bucket_waiting_bytes{cluster="c",instance="a"}', values: 500x30 500+100x90}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQUploadsBehind"})', exp_samples: []}
      - {eval_time: 120m, expr: 'count(ALERTS{alertname="TideMQUploadsBehind",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: BucketLifecycleRule
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_bucket_expiry_seconds{cluster="c",instance="a"}', values: 0x30 86400x90}
      - {series: 'tidemq_storage_bucket_archive_seconds{cluster="c",instance="a"}', values: 0x120}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQBucketLifecycleRule"})', exp_samples: []}
      - {eval_time: 120m, expr: 'count(ALERTS{alertname="TideMQBucketLifecycleRule",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: RestorePointOld
    interval: 1m
    input_series:
      - {series: 'tidemq_meta_restore_point_age_seconds{cluster="c",instance="a"}', values: 30x30 61x90}
      - {series: 'tidemq_meta_restore_point_limit_seconds{cluster="c",instance="a"}', values: 60x120}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQRestorePointOld"})', exp_samples: []}
      - {eval_time: 120m, expr: 'count(ALERTS{alertname="TideMQRestorePointOld",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ObjectsDamaged
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_bucket_damaged_segments_count{cluster="c",instance="a"}', values: 0x30 1x90}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQObjectsDamaged"})', exp_samples: []}
      - {eval_time: 120m, expr: 'count(ALERTS{alertname="TideMQObjectsDamaged",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: ManySegments
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_bucket_uploaded_bytes{cluster="c",instance="a"}', values: 1x120}
      - {series: 'tidemq_storage_segments_count{cluster="c",instance="a"}', values: 60x30 61x90}
      - {series: 'tidemq_storage_segments_limit{cluster="c",instance="a"}', values: 100x120}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQManySegments"})', exp_samples: []}
      - {eval_time: 120m, expr: 'count(ALERTS{alertname="TideMQManySegments",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
  - name: DiskFillsUp, but not while the node can drop blocks
    interval: 1m
    input_series:
      - {series: 'tidemq_storage_free_bytes{cluster="c",instance="a"}', values: 100000-1000x90}
      - {series: 'tidemq_storage_bucket_droppable_bytes{cluster="c",instance="a"}', values: 1x30 0x60}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count(ALERTS{alertname="TideMQDiskFillsUp"})', exp_samples: []}
      - {eval_time: 90m, expr: 'count(ALERTS{alertname="TideMQDiskFillsUp",alertstate="firing",cluster="c"})', exp_samples: [{value: 1}]}
