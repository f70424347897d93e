# The operator's tool. Versions for `tidectl version` are those of the build.
execute_process(COMMAND git -C "${CMAKE_SOURCE_DIR}" rev-parse --short=12 HEAD
    OUTPUT_VARIABLE tide_commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(NOT tide_commit)
    set(tide_commit unknown)
endif()
set(tide_libraries "")
string(APPEND tide_libraries "libraft 0.22.1\\n")
foreach(dep libuv libzstd sqlite3 libnghttp2 openssl libprotobuf-c jansson cjose libmicrohttpd libcurl)
    string(MAKE_C_IDENTIFIER ${dep} id)
    string(APPEND tide_libraries "${dep} ${${id}_VERSION}\\n")
endforeach()
string(APPEND tide_libraries "libyaml ${yaml_0_1_VERSION}\\n")

tide_sources_below(sources)
tide_library(tide_ctl SOURCES ${sources} EXCEPT main.c USES tide_api tide_backup tide_dev tide_mirror)
set_source_files_properties(main.c PROPERTIES COMPILE_DEFINITIONS
    "TIDE_COMMIT=\"${tide_commit}\";TIDE_LIBRARIES=\"${tide_libraries}\"")
tide_program(tidectl SOURCES main.c USES tide_ctl)

tide_tests_below(tests)
tide_test(tidectl_tests SOURCES ${tests} USES tide_ctl)

# The lines of `message import`.
tide_fuzz(fuzz_lines SOURCES cmd/messages/fuzz/fuzz_lines.c CORPUS cmd/messages/fuzz/corpus_lines USES tide_ctl)
