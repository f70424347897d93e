# How a library, a program, a unit test binary, a benchmark and a fuzz target are declared.
include(requirements)

add_library(tide_flags INTERFACE)
target_include_directories(tide_flags INTERFACE "${CMAKE_SOURCE_DIR}" "${CMAKE_BINARY_DIR}")
target_compile_definitions(tide_flags INTERFACE _GNU_SOURCE TIDE_VERSION="${PROJECT_VERSION}")
target_compile_options(tide_flags INTERFACE
    -Wall -Wextra -Wshadow -Wconversion -Wsign-conversion -Wstrict-prototypes -Wmissing-prototypes
    -Wcast-align -Wswitch-enum -Wundef -Wvla -Wformat=2 -Wnull-dereference -Wc++-compat
    -fvisibility=hidden -fno-common -fno-omit-frame-pointer -fstack-protector-strong
    -fstack-clash-protection
    $<$<STREQUAL:${CMAKE_SYSTEM_PROCESSOR},x86_64>:-fcf-protection>
    $<$<STREQUAL:${CMAKE_SYSTEM_PROCESSOR},aarch64>:-mbranch-protection=standard>)
if(TIDE_BUGS)
    target_compile_definitions(tide_flags INTERFACE TIDE_BUGS=1)
endif()
if(TIDE_BUGS OR TIDE_NEXT_VERSION) # see net/proto/format.h
    target_compile_definitions(tide_flags INTERFACE TIDE_NEXT_FORMAT=1)
endif()
if(TIDE_WERROR)
    target_compile_options(tide_flags INTERFACE -Werror)
endif()
target_link_options(tide_flags INTERFACE -Wl,-z,relro,-z,now)
if(glibc_version VERSION_LESS 2.34) # Later versions have these in libc itself.
    target_link_libraries(tide_flags INTERFACE pthread dl rt)
endif()
if(TIDE_FUZZ) # the libraries too: what is not instrumented is not explored
    target_compile_options(tide_flags INTERFACE -fsanitize=fuzzer-no-link)
    target_link_options(tide_flags INTERFACE -fsanitize=fuzzer-no-link)
endif()
option(TIDE_COVERAGE "count the lines that run, for tools/coverage; needs clang" OFF)
if(TIDE_COVERAGE)
    target_compile_options(tide_flags INTERFACE -fprofile-instr-generate -fcoverage-mapping)
    target_link_options(tide_flags INTERFACE -fprofile-instr-generate)
endif()
if(TIDE_SANITIZE STREQUAL "address")
    target_compile_options(tide_flags INTERFACE -fsanitize=address,undefined -fno-sanitize-recover=undefined -O1)
    target_link_options(tide_flags INTERFACE -fsanitize=address,undefined)
    target_compile_definitions(tide_flags INTERFACE TIDE_SLOW_CHECKS=1)
elseif(TIDE_SANITIZE STREQUAL "thread")
    target_compile_options(tide_flags INTERFACE -fsanitize=thread -O1)
    target_link_options(tide_flags INTERFACE -fsanitize=thread)
else()
    target_compile_options(tide_flags INTERFACE -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3)
endif()

# These two set `out` to the product's sources, or to the tests, in this folder and all below it.
function(tide_sources_below out)
    file(GLOB_RECURSE found CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" *.c)
    list(FILTER found EXCLUDE REGEX "(^|/)(tests|fuzz)/")
    set(${out} ${found} PARENT_SCOPE)
endfunction()
function(tide_tests_below out)
    file(GLOB_RECURSE found CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" *.c)
    list(FILTER found INCLUDE REGEX "(^|/)tests/")
    set(${out} ${found} PARENT_SCOPE)
endfunction()

# A source may be a pattern, so that a folder says what is built and a new file needs no line here.
macro(tide_expand_sources)
    set(expanded "")
    foreach(source IN LISTS A_SOURCES)
        if(source MATCHES "[*]")
            file(GLOB matches CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" "${source}")
            if(NOT matches)
                message(FATAL_ERROR "no file matches ${source}")
            endif()
            list(APPEND expanded ${matches})
        else()
            list(APPEND expanded ${source})
        endif()
    endforeach()
    list(REMOVE_DUPLICATES expanded)
    if(A_EXCEPT)
        list(REMOVE_ITEM expanded ${A_EXCEPT})
    endif()
    set(A_SOURCES ${expanded})
endmacro()

# tide_library(name SOURCES a.c dir/*.c ... [EXCEPT b.c ...] [USES lib ...])
function(tide_library name)
    cmake_parse_arguments(A "" "" "SOURCES;EXCEPT;USES" ${ARGN})
    tide_expand_sources()
    add_library(${name} STATIC ${A_SOURCES})
    target_link_libraries(${name} PUBLIC tide_flags ${A_USES})
endfunction()

# tide_program(name SOURCES main.c [USES lib ...])
function(tide_program name)
    cmake_parse_arguments(A "" "" "SOURCES;USES" ${ARGN})
    add_executable(${name} ${A_SOURCES})
    target_link_libraries(${name} PRIVATE tide_flags ${A_USES})
    target_link_options(${name} PRIVATE -pie)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/bin")
endfunction()

add_library(tide_test_start OBJECT base/tests/quick_start.c base/tests/event_spy.c)
target_link_libraries(tide_test_start PRIVATE tide_flags)
target_link_options(tide_test_start INTERFACE -Wl,--export-dynamic-symbol=mbedtls_x509_crt_parse_file
    -Wl,--wrap=log_event)
# Criterion's runner picks a random address above 2^45 for an arena, and each test's process maps the
# arena there with MAP_FIXED. That can replace pages of a position-independent program, or its heap.
target_link_options(tide_test_start INTERFACE -no-pie)

# The labels of a test name its subject, and the runs of tools/test that include it (docs/internals/testing.md):
#   short, merge   also the short run, or the merge check
#   slow           only the full run; a subject that is named without `full` leaves it out
# TIDE_PRESET_TESTS names the preset whose tests this tree has.
set(sanitized "")
if(TIDE_SANITIZE STREQUAL "address")
    set(TIDE_PRESET_TESTS asan)
    set(sanitized "${CMAKE_SOURCE_DIR}/tools/cmake/sanitized")
    # A simulated power cut forgets a machine, but not the memory that libraries hold for it.
    set(simulated_leaks "LSAN_OPTIONS=suppressions=${CMAKE_SOURCE_DIR}/tools/lint/leaks.txt:print_suppressions=0")
    set(runs_of_unit merge)
elseif(TIDE_SANITIZE)
    set(TIDE_PRESET_TESTS tsan)
    set(runs_of_unit merge)
elseif(TIDE_BUGS)
    set(TIDE_PRESET_TESTS bugs)
elseif(TIDE_TESTS AND NOT (TIDE_COVERAGE OR TIDE_NEXT_VERSION OR TIDE_PORTABLE))
    set(TIDE_PRESET_TESTS dev)
    set(runs_of_unit short)
    set(runs_of_sim merge)
endif()

# tide_check(name LABELS subject run... COMMAND word...): a test that is no Criterion program. It runs in the repository's root.
# Unless the merge check or the short run has it, ctest knows it only with `-C full`.
function(tide_check name)
    cmake_parse_arguments(A "" "" "LABELS;COMMAND" ${ARGN})
    set(only CONFIGURATIONS full)
    set(timeout 6000)
    if("merge" IN_LIST A_LABELS OR "short" IN_LIST A_LABELS)
        set(only "")
        set(timeout 1200)
    endif()
    add_test(NAME ${name} COMMAND ${sanitized} ${A_COMMAND} ${only} WORKING_DIRECTORY "${CMAKE_SOURCE_DIR}")
    set_tests_properties(${name} PROPERTIES LABELS "${A_LABELS}" TIMEOUT ${timeout})
endfunction()

# tide_test(name SOURCES tests/test_a.c ... [USES lib ...] [LABEL unit]): one Criterion binary.
# COST: of the long ones the highest starts first, so that no core waits for it at the end.
function(tide_test name)
    cmake_parse_arguments(A "" "LABEL;TIMEOUT;COST" "SOURCES;EXCEPT;USES" ${ARGN})
    tide_expand_sources()
    if(NOT A_LABEL)
        set(A_LABEL unit)
    endif()
    if(NOT A_TIMEOUT)
        set(A_TIMEOUT 1200) # tells a test that hangs; sanitizers are slow
        if(sanitized AND A_LABEL STREQUAL "sim")
            set(A_TIMEOUT 6000) # Only the full run has these, and one takes ten minutes on a fast core.
        endif()
    endif()
    if(NOT TIDE_TESTS OR TIDE_PORTABLE) # Callers may still add options to the target, but it is never built.
        add_library(${name} OBJECT EXCLUDE_FROM_ALL ${A_SOURCES})
        return()
    endif()
    add_executable(${name} ${A_SOURCES})
    target_link_libraries(${name} PRIVATE tide_flags tide_test_start ${A_USES} PkgConfig::criterion)
    # Criterion's runner leaks where tests run side by side, and LeakSanitizer tells.
    add_test(NAME ${name} COMMAND ${sanitized} $<TARGET_FILE:${name}> --jobs $<IF:$<BOOL:${TIDE_SANITIZE}>,1,8>)
    set(labels ${A_LABEL} ${runs_of_${A_LABEL}})
    set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT ${A_TIMEOUT}
        FAIL_REGULAR_EXPRESSION "Tested: 0 ")
    if(sanitized AND A_LABEL STREQUAL "sim")
        set_tests_properties(${name} PROPERTIES ENVIRONMENT "${simulated_leaks}")
    endif()
    if(A_COST)
        set_tests_properties(${name} PROPERTIES COST ${A_COST})
    endif()
endfunction()

# tide_bench(name SOURCES bench/bench_a.c [USES ...]): its test runs it with --smoke, so that it keeps working.
function(tide_bench name)
    cmake_parse_arguments(A "" "" "SOURCES;USES" ${ARGN})
    add_executable(${name} ${A_SOURCES})
    target_link_libraries(${name} PRIVATE tide_flags ${A_USES})
    if(TIDE_PRESET_TESTS STREQUAL "dev")
        add_test(NAME ${name} COMMAND ${name} --smoke)
        set_tests_properties(${name} PROPERTIES LABELS "unit;${runs_of_unit}" TIMEOUT 120)
    endif()
endfunction()

# tide_fuzz(name SOURCES fuzz/fuzz_a.c CORPUS dir [USES ...]): libFuzzer where TIDE_FUZZ is on.
# Its test replays the corpus. `tools/test search` takes the programs and their corpora from fuzz-targets.txt.
file(WRITE "${CMAKE_BINARY_DIR}/fuzz-targets.txt" "")
function(tide_fuzz name)
    if(NOT TIDE_FUZZ)
        return()
    endif()
    cmake_parse_arguments(A "" "CORPUS" "SOURCES;USES" ${ARGN})
    add_executable(${name} ${A_SOURCES})
    target_link_libraries(${name} PRIVATE tide_flags ${A_USES})
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/fuzz")
    file(APPEND "${CMAKE_BINARY_DIR}/fuzz-targets.txt" "${name} ${CMAKE_CURRENT_SOURCE_DIR}/${A_CORPUS}\n")
    add_test(NAME ${name} COMMAND ${name} -runs=0 -seed=1 -rss_limit_mb=1024 -timeout=10 "${CMAKE_CURRENT_SOURCE_DIR}/${A_CORPUS}")
    set_tests_properties(${name} PROPERTIES LABELS "fuzz;merge" TIMEOUT 600)
endfunction()
