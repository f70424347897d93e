# The operator's tool. Versions for `tidectl version` are those of the build.
execute_process(COMMAND git -C "${CMAKE_SOURCE_DIR}" rev-parse --short=12 HEAD
    OUTPUT_VARIABLE tide_commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(NOT tide_commit)
    set(tide_commit unknown)
endif()
# Only its headers are used here: tool_http.c loads the library when a command needs it.
pkg_check_modules(libcurl REQUIRED libcurl>=7.85)
set(tide_libraries "")
string(APPEND tide_libraries "libraft 0.22.1\\n")
foreach(dep libuv libzstd sqlite3 libnghttp2 openssl libprotobuf-c jansson libmicrohttpd libcurl)
    string(MAKE_C_IDENTIFIER ${dep} id)
    string(APPEND tide_libraries "${dep} ${${id}_VERSION}\\n")
endforeach()
string(APPEND tide_libraries "libyaml ${yaml_0_1_VERSION}\\n")

# JSON of files, of tools and of the console.
tide_library(tide_json SOURCES ../../net/json.c USES tide_base PkgConfig::jansson)
tide_fuzz(fuzz_json SOURCES ../../net/fuzz/fuzz_json.c CORPUS ../../net/fuzz/corpus_json USES tide_json)
file(GLOB mirror_sources CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" mirror/*.c mirror/*/*.c)
list(FILTER mirror_sources EXCLUDE REGEX "/(tests|fuzz)/")
tide_library(tide_ctl
    SOURCES *.c api/*.c cli/*.c cmd/*/*.c backup/*.c backup/core/*.c core/*.c dev/*.c ${mirror_sources}
        ../../compute/broker/refusal.c ../../compute/broker/validate.c ../../compute/broker/validate_import.c
        ../../compute/gateway/remoting/core/remoting_frame.c ../../compute/gateway/remoting/remoting_message.c
    EXCEPT main.c
    USES tide_body_codec tide_api_json tide_billing tide_elastic tide_node_files tide_grpc tide_env_uv tide_seal tide_shard
        tide_row_rules PkgConfig::yaml_0_1 ${CMAKE_DL_LIBS})
target_include_directories(tide_ctl SYSTEM PRIVATE ${libcurl_INCLUDE_DIRS})
set_source_files_properties(main.c PROPERTIES COMPILE_DEFINITIONS
    "TIDE_COMMIT=\"${tide_commit}\";TIDE_LIBRARIES=\"${tide_libraries}\"")
tide_program(tidectl SOURCES main.c USES tide_ctl)

tide_test(tidectl_tests
    SOURCES tests/*.c api/tests/*.c cmd/*/tests/*.c core/tests/*.c dev/tests/*.c ../../net/tests/test_json.c
    USES tide_ctl)
tide_fuzz(fuzz_declare SOURCES cmd/declare/fuzz/fuzz_declare.c CORPUS cmd/declare/fuzz/corpus_declare USES tide_ctl)
tide_fuzz(fuzz_api_request
    SOURCES api/fuzz/fuzz_api_request.c CORPUS api/fuzz/corpus_api_request USES tide_ctl)

# Backups.
tide_test(backup_tests SOURCES backup/tests/*.c backup/core/tests/*.c USES tide_ctl)
target_link_options(backup_tests PRIVATE
    -Wl,--wrap=tool_meta_look,--wrap=tool_meta_command,--wrap=tool_meta_call_node)
tide_fuzz(fuzz_backup SOURCES backup/fuzz/fuzz_backup.c CORPUS backup/fuzz/corpus_backup USES tide_ctl)

# The mirror.
tide_test(mirror_tests SOURCES mirror/*/tests/*.c USES tide_ctl)
tide_test(mirror_run_tests SOURCES mirror/tests/*.c USES tide_ctl tide_env_sim)
foreach(name tool_wait tool_wake tool_say tool_fail tool_meta_view tool_meta_command tool_meta_refresh
        mirror_link_call mirror_link_cancel)
    target_link_options(mirror_run_tests PRIVATE -Wl,--wrap=${name})
endforeach()
tide_fuzz(fuzz_tidemq SOURCES mirror/tidemq/fuzz/fuzz_tidemq.c CORPUS mirror/tidemq/fuzz/corpus_tidemq USES tide_ctl)
tide_fuzz(fuzz_apache
    SOURCES mirror/apache/fuzz/fuzz_apache.c CORPUS mirror/apache/fuzz/corpus_apache USES tide_ctl)

# The lines of `message import`.
tide_fuzz(fuzz_lines SOURCES cmd/messages/fuzz/fuzz_lines.c CORPUS cmd/messages/fuzz/corpus_lines USES tide_ctl)
