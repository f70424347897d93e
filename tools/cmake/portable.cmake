# Toolchain of the portable archive. TIDE_SDK in the environment names the directory that tools/deploy/portable/sdk prints.
set(TIDE_PORTABLE "$ENV{TIDE_SDK}" CACHE PATH "compiler and libraries of the portable archive; no tests are built")
list(APPEND CMAKE_TRY_COMPILE_PLATFORM_VARIABLES TIDE_PORTABLE)
set(CMAKE_C_COMPILER "${TIDE_PORTABLE}/cc")
execute_process(COMMAND "${CMAKE_C_COMPILER}" -dumpmachine OUTPUT_VARIABLE triplet COMMAND_ERROR_IS_FATAL ANY)
string(REGEX MATCH "^[^-]+" machine "${triplet}")
if(NOT machine STREQUAL CMAKE_HOST_SYSTEM_PROCESSOR)
    set(CMAKE_SYSTEM_NAME Linux)
    set(CMAKE_SYSTEM_PROCESSOR ${machine})
    set(CMAKE_CROSSCOMPILING_EMULATOR qemu-${machine}-static -L "${TIDE_PORTABLE}/sysroot")
endif()
set(ENV{PKG_CONFIG_LIBDIR} "${TIDE_PORTABLE}/lib/pkgconfig")
unset(ENV{PKG_CONFIG_PATH})
set(CMAKE_C_FLAGS_INIT -Werror=implicit-function-declaration) # The older headers of glibc include fewer others.

# Unlike a RUNPATH, an RPATH also applies to the libraries' own dependencies, and LD_LIBRARY_PATH cannot override it.
# The symbols of static libraries are hidden from whatever the host's resolver loads.
set(CMAKE_EXE_LINKER_FLAGS_INIT "-Wl,--disable-new-dtags,--exclude-libs=ALL,-rpath-link=${TIDE_PORTABLE}/lib:${TIDE_PORTABLE}/sysroot/lib64")
set(CMAKE_C_STANDARD_LIBRARIES "-lm -lpthread -ldl -lrt") # The static libraries need these.
set(CMAKE_BUILD_RPATH "${TIDE_PORTABLE}/lib")
set(CMAKE_INSTALL_RPATH "$ORIGIN/../../lib/tidemq")
