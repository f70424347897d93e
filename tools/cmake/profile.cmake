# Profile-guided and link-time optimization of the data path. tools/optimize drives both stages:
#
#   generate   the programs count their branches, and write the counts beside their object files when they exit
#   use        the same build tree is compiled again with those counts, and linked with LTO
#
# The other libraries never run for each message, so they are compiled once and keep their usual flags.
set(TIDE_PROFILE "" CACHE STRING "generate or use, as tools/optimize sets it; empty for an ordinary build")
if(TIDE_PROFILE STREQUAL "")
    return()
endif()
if(NOT CMAKE_C_COMPILER_ID STREQUAL "GNU" OR TIDE_QUICK OR only_for_tests)
    message(FATAL_ERROR "TIDE_PROFILE needs gcc, and cannot be combined with TIDE_QUICK or an option for tests")
endif()

if(TIDE_PROFILE STREQUAL "generate")
    set(profile_flags -fprofile-generate -fprofile-update=prefer-atomic)
    target_link_options(tide_flags INTERFACE -fprofile-generate)
elseif(TIDE_PROFILE STREQUAL "use")
    # Without partial training, gcc would optimize for size all code that the training did not run, such as repair.
    # A file has no profile if no server links it.
    # All symbols are bound at the start, so a call of a library needs no jump through the PLT.
    set(profile_flags -flto -fno-plt -fprofile-use -fprofile-partial-training -fprofile-correction -Wno-missing-profile)
    target_link_options(tide_flags INTERFACE -flto=auto)
else()
    message(FATAL_ERROR "TIDE_PROFILE is \"${TIDE_PROFILE}\", but must be generate, use or empty")
endif()
foreach(target tide_base tide_env_uv tide_net tide_grpc tide_remoting tide_proto tide_clients
        tide_storage tide_shard tide_compute tidemq-storage tidemq-compute)
    target_compile_options(${target} PRIVATE ${profile_flags})
endforeach()
# LTO does not see the labels of this file's assembler code, and could separate them from their use.
set_property(SOURCE net/grpc/grpc_schemas.c TARGET_DIRECTORY tide_grpc APPEND PROPERTY COMPILE_OPTIONS -fno-lto)
