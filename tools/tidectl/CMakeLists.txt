# The operator's tool. Versions for `tidectl version` are those of the build.
execute_process(COMMAND git -C "${CMAKE_SOURCE_DIR}" rev-parse --short=12 HEAD
    OUTPUT_VARIABLE tide_commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(NOT tide_commit)
    set(tide_commit unknown)
endif()
set(tide_libraries "")
string(APPEND tide_libraries "libraft 0.22.1\\n")
foreach(dep libuv libzstd sqlite3 libnghttp2 openssl libprotobuf-c jansson libmicrohttpd)
    string(MAKE_C_IDENTIFIER ${dep} id)
    string(APPEND tide_libraries "${dep} ${${id}_VERSION}\\n")
endforeach()

# JSON of files, of tools and of the console.
tide_library(tide_json SOURCES ../../net/json.c USES tide_base PkgConfig::jansson)
tide_fuzz(fuzz_json SOURCES ../../net/fuzz/fuzz_json.c CORPUS ../../net/fuzz/corpus_json USES tide_json)
tide_library(tide_ctl
    SOURCES
        cmd_bill.c cmd_bill_books.c cmd_bill_prices.c cmd_bill_replay.c
        cmd_cluster.c cmd_cluster_time.c cmd_dev.c cmd_group.c cmd_instance.c cmd_message.c cmd_message_receive.c cmd_message_tail.c
        cmd_shard.c cmd_shard_loss.c cmd_storage.c cmd_topic.c cmd_user.c dev_certificate.c dev_cluster.c dev_control.c dev_count.c dev_elastic.c dev_first.c dev_left.c
        dev_probe.c dev_running.c dev_settings.c dev_spawn.c dev_supervisor.c dev_up.c message_from.c message_text.c tool.c tool_args.c tool_call.c tool_client.c tool_context.c
        cmd_compute.c tool_help.c tool_meta.c tool_secret.c cmd_cluster_region.c cmd_instance_delete.c cmd_instance_wake.c cmd_instance_endpoints.c
        capacity_text.c cmd_instance_capacity.c cmd_whatif.c whatif.c whatif_bill.c
    USES tide_billing tide_elastic tide_json tide_stubs tide_grpc tide_env_uv)
set_source_files_properties(tool_help.c PROPERTIES COMPILE_DEFINITIONS
    "TIDE_COMMIT=\"${tide_commit}\";TIDE_LIBRARIES=\"${tide_libraries}\"")
tide_program(tidectl SOURCES main.c USES tide_ctl)

tide_test(tidectl_tests
    SOURCES
        ../../net/tests/test_json.c tests/test_dev_certificate.c tests/test_dev_cluster.c tests/test_dev_count.c tests/test_dev_settings.c tests/test_dev_supervisor.c tests/test_dev_up.c tests/test_message_from.c tests/test_tool.c tests/test_tool_args.c
        tests/test_tool_client.c tests/test_tool_context.c tests/test_tool_meta.c tests/test_capacity_text.c tests/test_whatif.c
    USES tide_ctl)
