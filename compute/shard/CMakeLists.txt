# One owned shard: decides in cores, appends through the storage link, folds what it appends.
tide_library(tide_shard
    SOURCES
        block_cache.c block_pack.c checkpoint.c consumption.c core_ack.c core_dead.c core_find.c
        core_interest.c core_read.c core_receive.c core_renew.c core_send.c fold.c log_command.c
        log_block.c log_copy.c log_fence.c log_reader.c log_recover.c log_replay.c log_rest.c log_tail.c message_record.c meter.c
        queue_index.c raw_block.c retry.c segment_map.c sent_ids.c shard.c shard_core.c
        shard_keep.c shard_life.c shard_log.c shard_loss.c shard_read.c shard_retention.c shard_state.c storage_link.c
        shard_meter.c shard_sleep.c standby.c
    USES tide_proto)

tide_test(shard_tests
    SOURCES
        tests/shard_harness.c tests/test_block_cache.c tests/test_block_pack.c
        tests/test_checkpoint.c tests/test_consumption.c tests/test_core_ack.c
        tests/test_core_dead.c tests/test_core_find.c tests/test_core_interest.c
        tests/test_core_model.c tests/test_core_read.c tests/test_core_receive.c
        tests/test_core_renew.c tests/test_core_send.c tests/test_fold.c tests/test_log_recover.c
        tests/test_log_tail.c tests/test_message_record.c tests/test_meter.c tests/test_queue_index.c
        tests/test_raw_block.c tests/test_retry.c tests/test_segment_map.c tests/test_sent_ids.c tests/test_shard_core.c
    USES tide_shard)
# The shard's machinery, with peers in memory in place of the stubs.
tide_test(shard_sim_tests
    SOURCES tests/fake_peers.c tests/sim_clients.c tests/log_room.c tests/test_log_ops.c tests/test_log_rest.c
        tests/test_liars.c tests/test_shard.c tests/test_shard_idle.c tests/test_shard_keep.c tests/test_shard_retention.c tests/test_storage_link.c tests/test_shard_loss.c
        tests/test_shard_sleep.c tests/test_standby.c
    USES tide_shard tide_env_sim LABEL sim)

tide_bench(bench_shard SOURCES bench/bench_shard.c USES tide_shard tide_env_uv)
tide_fuzz(fuzz_log SOURCES fuzz/fuzz_log.c CORPUS fuzz/corpus_log USES tide_shard)
tide_fuzz(fuzz_fold SOURCES fuzz/fuzz_fold.c CORPUS fuzz/corpus_fold USES tide_shard)
