cmake_minimum_required(VERSION 4.4)
project(tidemq VERSION 0.25.0 LANGUAGES C)

# Options; CMakePresets.json names their usual combinations.
# TIDE_SANITIZE: "", address (with undefined), thread. TIDE_FUZZ wants clang.
set(TIDE_SANITIZE "" CACHE STRING "address or thread; empty for none")
option(TIDE_FUZZ "build the libFuzzer targets" OFF)
option(TIDE_BUGS "planted bugs can be switched on in simulation; never for a release" OFF)
option(TIDE_NEXT_VERSION "a made-up next version, to test upgrades; never for a release" OFF)
option(TIDE_QUICK "the short first build of tools/run: less optimization, and no debug information" OFF)
option(TIDE_TESTS "build the unit tests, which need Criterion" ON)
# A new compiler's warnings must not stop a user's build. The preset dev turns this on, and so do the options that only tests use.
set(only_for_tests OFF)
if(TIDE_SANITIZE OR TIDE_FUZZ OR TIDE_BUGS OR TIDE_NEXT_VERSION)
    set(only_for_tests ON)
endif()
option(TIDE_WERROR "warnings are errors" ${only_for_tests})
if(DEFINED ENV{TIDE_CHART_JS}) # for systems that do not keep Chart.js where Debian does
    set(TIDE_CHART_JS "$ENV{TIDE_CHART_JS}" CACHE FILEPATH "chart.min.js, for the console" FORCE)
endif()
if(TIDE_NEXT_VERSION)
    math(EXPR PROJECT_VERSION_MINOR "${PROJECT_VERSION_MINOR} + 1")
    set(PROJECT_VERSION_PATCH 0)
    set(PROJECT_VERSION "${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR}.0")
endif()
if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()
set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g")
if(TIDE_QUICK) # tools/cmake/quick.cmake optimizes the data path.
    set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O0 -pipe")
endif()
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON) # for tools/lint/analyze, and for editors

list(APPEND CMAKE_MODULE_PATH "${CMAKE_SOURCE_DIR}/tools/cmake")
include(tide)
include(CTest)

# Floors, bottom to top: base <- net <- {meta, storage, compute} <- cluster-tests, tools.
foreach(floor base net meta storage compute tools cluster-tests)
    if(EXISTS "${CMAKE_SOURCE_DIR}/${floor}/CMakeLists.txt")
        add_subdirectory(${floor})
    endif()
endforeach()

include(quick)
include(profile)
include(install)
include(checks)
