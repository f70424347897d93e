# The real metadata node, storage node and shard, each on a machine of its own, under power cuts.
tide_test(cluster_sim_tests
    SOURCES harness/sim_cluster.c test_cluster.c test_large_shard.c ../../compute/shard/tests/sim_clients.c
    USES tide_meta tide_storage tide_shard tide_clients tide_env_sim LABEL sim TIMEOUT 600)

# Whole clusters: all roles, the gateway too, clients that speak protocol bytes, a nemesis, the judge.
tide_library(tide_sim
    SOURCES harness/*.c scenarios/*/*.c ../../compute/tests/classic_client.c
    EXCEPT harness/sim_cluster.c
    USES tide_checkers tide_compute tide_shard tide_meta tide_storage tide_clients tide_grpc
        tide_http_admin tide_env_sim tide_backup tide_mirror tide_sim_bucket)
target_link_options(tide_sim INTERFACE -Wl,--wrap=block_pack_unpack_run) # see harness/sim_hints.h
tide_program(cluster_sim SOURCES main.c USES tide_sim)
tide_test(campaign_tests SOURCES test_campaign.c USES tide_sim LABEL sim TIMEOUT 900)
tide_test(share_model_tests SOURCES share_model.c test_share_model.c USES tide_compute tide_meta LABEL sim TIMEOUT 300)
tide_test(quota_sim_tests SOURCES test_quota.c USES tide_sim LABEL sim TIMEOUT 300)
tide_test(surge_sim_tests SOURCES test_surge.c USES tide_sim LABEL sim COST 2)
tide_test(tenants_sim_tests SOURCES test_tenants.c USES tide_sim LABEL sim TIMEOUT 300)

# One cluster that grows to hundreds of nodes: see scale/README.md.
tide_program(scale_sim SOURCES scale/main.c scale/scale_cluster.c scale/scale_load.c scale/scale_meter.c scale/scale_report.c
    USES tide_compute tide_shard tide_meta tide_storage tide_clients tide_grpc tide_http_admin tide_env_sim)

include(campaigns.cmake)
