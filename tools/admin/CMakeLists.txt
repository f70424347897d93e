# The admin library: the operations of tidectl, the HTTP API and the provisioner.

# JSON of files, of tools and of the console.
tide_library(tide_json SOURCES ../../net/json.c USES tide_base PkgConfig::jansson)
tide_fuzz(fuzz_json SOURCES ../../net/fuzz/fuzz_json.c CORPUS ../../net/fuzz/corpus_json USES tide_json)

tide_sources_below(sources)
tide_library(tide_admin
    SOURCES ${sources} ../../compute/broker/refusal.c ../../compute/broker/validate.c ../../compute/broker/validate_import.c
    USES tide_body_codec tide_api_json tide_billing tide_elastic tide_health tide_node_files tide_grpc tide_env_uv tide_shard
        tide_row_rules tide_seal PkgConfig::yaml_0_1 ${CMAKE_DL_LIBS})
# Only libcurl's headers are used here: admin_http.c loads the library when a command needs it.
target_include_directories(tide_admin SYSTEM PRIVATE ${libcurl_INCLUDE_DIRS})

tide_tests_below(tests)
tide_test(admin_tests SOURCES ${tests} ../../net/tests/test_json.c USES tide_admin)
tide_fuzz(fuzz_declare SOURCES declare/fuzz/fuzz_declare.c CORPUS declare/fuzz/corpus_declare USES tide_admin)
