# Toolchain for a cross-build. Debian's cross gcc is too old for C23, so clang compiles, and uses that gcc's runtime and linker.
# TIDE_SYSROOT in the environment names the arm64 libraries, as tools/deploy/sysroot unpacks them.
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_C_COMPILER clang-22)
set(CMAKE_C_COMPILER_TARGET aarch64-linux-gnu)
set(CMAKE_C_COMPILER_EXTERNAL_TOOLCHAIN /usr)
set(TIDE_SYSROOT "$ENV{TIDE_SYSROOT}" CACHE PATH "arm64 libraries and their headers")
set(CMAKE_SYSROOT "${TIDE_SYSROOT}")
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(ENV{PKG_CONFIG_SYSROOT_DIR} "${TIDE_SYSROOT}")
set(ENV{PKG_CONFIG_LIBDIR} "${TIDE_SYSROOT}/usr/lib/aarch64-linux-gnu/pkgconfig:${TIDE_SYSROOT}/usr/share/pkgconfig")
