# TIDE_QUICK: the short first build of tools/run. Only code that a node runs for each message is optimized.
if(NOT TIDE_QUICK)
    return()
endif()
if(NOT TIDE_WERROR) # tools/run does not show warnings, and finding them takes time.
    target_compile_options(tide_flags INTERFACE -w)
endif()

# Optimizes a library, except for its sources that match the pattern.
function(tide_optimize library level rarely_run)
    target_compile_options(${library} PRIVATE ${level})
    get_target_property(folder ${library} SOURCE_DIR)
    get_target_property(sources ${library} SOURCES)
    list(FILTER sources INCLUDE REGEX "${rarely_run}")
    list(TRANSFORM sources PREPEND "${folder}/" REGEX "^[^/]")
    set_property(SOURCE ${sources} TARGET_DIRECTORY ${library} APPEND PROPERTY COMPILE_OPTIONS -O0)
    # gcc cannot use a header that was precompiled with optimization.
    set_property(SOURCE ${sources} TARGET_DIRECTORY ${library} PROPERTY SKIP_PRECOMPILE_HEADERS ON)
endfunction()
# -Og compiles a quarter faster than -O1. Libraries that loop over every byte keep a higher level.
tide_optimize(tide_base -O2 "config/|sql|metrics|log|assert")
tide_optimize(tide_env_uv -Og "child|http")
tide_optimize(tide_net -O1 "tls_|address|listener|proxy")
tide_optimize(tide_grpc -Og "client|reflect")
tide_optimize(tide_remoting -O1 "client")
tide_optimize(tide_proto -O1 "meta|member|bill|bucket|mirror|layout|group|ask|capacity")
tide_optimize(tide_storage -Og "cold|repair|scrub|witness|meta_client|config|recover|pull")
tide_optimize(tide_shard -Og "admin/|mirror/|recover|fence|loss|standby|sleep|life")
tide_optimize(tide_compute -Og "admin/|monitoring/|config|forget|standby|sleeping")
target_compile_options(tide_env_sim PRIVATE -O1)

# Most files of a library read the same headers, which takes about as long as compiling the files.
function(tide_precompile target)
    list(TRANSFORM ARGN PREPEND "${CMAKE_SOURCE_DIR}/" OUTPUT_VARIABLE headers)
    target_precompile_headers(${target} PRIVATE ${headers} <stdio.h> <stdlib.h>)
endfunction()
tide_precompile(tide_meta meta/reconcile.h)
tide_precompile(tide_storage storage/segments/segment_store.h)
tide_precompile(tide_shard compute/shard/core/ops/shard_core.h)
tide_precompile(tide_compute compute/router/ask_all.h)
tide_precompile(tide_admin tools/admin/admin_kind.h)
tide_precompile(tide_mirror tools/mirror/mirror_picture.h)
tide_precompile(tide_ctl tools/tidectl/tool.h)
# These files define names that the precompiled headers use for something else.
set_property(SOURCE compute/router/forward_codec.c compute/shard/core/state/usage/footprint.c
    TARGET_DIRECTORY tide_compute tide_shard PROPERTY SKIP_PRECOMPILE_HEADERS ON)
