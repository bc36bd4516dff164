cmake_minimum_required(VERSION 4.4)
project(kvfs VERSION 0.7.0 LANGUAGES CXX)

# Clang builds the fuzzers, with GCC's standard library.
set(oldest_GNU 16)
set(oldest_Clang 22)
if(CMAKE_CXX_COMPILER_VERSION VERSION_LESS oldest_${CMAKE_CXX_COMPILER_ID})
  message(FATAL_ERROR "kvfs needs GCC 16 or later, but ${CMAKE_CXX_COMPILER} is version "
    "${CMAKE_CXX_COMPILER_VERSION}. Put GCC 16 first in PATH or name it in CXX, and delete ${CMAKE_BINARY_DIR}.")
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # kvfs has none, and scanned sources leave the unity build
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

# The defaults are for people who install kvfs; the presets other than "install" are for developers.
option(BUILD_TESTING "Build the tests (needs GoogleTest and Python)" OFF)
option(KVFS_WERROR "Treat compiler warnings as errors" OFF)
# The quickstart shares its build with the check, and must work with compilers that warn of more.
option(KVFS_WERROR_IF_KNOWN "The same, only with the compiler that kvfs is developed with" OFF)
if(KVFS_WERROR_IF_KNOWN AND "${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION} ${CMAKE_SYSTEM_PROCESSOR}"
   STREQUAL "GNU 16.2.0 x86_64")
  set(KVFS_WERROR ON)
endif()
option(CMAKE_UNITY_BUILD "Compile the sources of each folder together, which is faster" ON)
option(KVFS_FUZZ "Build the libFuzzer targets (needs clang)" OFF)
set(KVFS_SANITIZE "" CACHE STRING "Value for -fsanitize=, empty for none")

if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CXX_FLAGS)
  set(CMAKE_CXX_FLAGS -O2) # not the build type Release: assertions stay on
endif()

if(KVFS_FUZZ)
  # By itself, clang would take the older standard library of Debian.
  execute_process(COMMAND g++ -print-libgcc-file-name OUTPUT_VARIABLE libgcc
                  OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
  cmake_path(GET libgcc PARENT_PATH gcc_directory)
  add_compile_options(--gcc-install-dir=${gcc_directory})
  add_link_options(--gcc-install-dir=${gcc_directory})
endif()

find_program(CCACHE ccache)
if(CCACHE)
  # Relative paths let checkouts share the cache. So does the compiler's type: ccache takes "c++"
  # for a compiler whose precompiled headers depend on the times of files, and every object depends
  # on one of those.
  set(ccache_type_GNU gcc)
  set(ccache_type_Clang clang)
  set(CMAKE_CXX_COMPILER_LAUNCHER
      env CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1
      CCACHE_COMPILERTYPE=${ccache_type_${CMAKE_CXX_COMPILER_ID}}
      CCACHE_SLOPPINESS=pch_defines,time_macros ${CCACHE})
endif()

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(OpenSSL REQUIRED)
# Only Protobuf's own package file knows that current versions need Abseil. Debian 12 has none.
find_package(Protobuf CONFIG QUIET)
if(NOT Protobuf_FOUND)
  find_package(Protobuf REQUIRED)
endif()
find_package(spdlog REQUIRED)
find_package(CLI11 REQUIRED)
find_package(nlohmann_json REQUIRED)
pkg_check_modules(FUSE3 REQUIRED IMPORTED_TARGET fuse3>=3.14)
# The sources include <fuse3/...>, but pkg-config names only that folder itself.
target_include_directories(PkgConfig::FUSE3 INTERFACE ${FUSE3_INCLUDEDIR})
pkg_check_modules(ZMQ REQUIRED IMPORTED_TARGET libzmq)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd)
pkg_check_modules(TOMLPLUSPLUS REQUIRED IMPORTED_TARGET tomlplusplus)
find_library(SNAPPY_LIBRARY snappy REQUIRED)
find_library(UTF8PROC_LIBRARY utf8proc REQUIRED)
if(NOT KVFS_SANITIZE)
  find_library(TCMALLOC_LIBRARY tcmalloc_minimal REQUIRED)
endif()

# Installing takes what is built, and builds nothing.
set(CMAKE_SKIP_INSTALL_ALL_DEPENDENCY ON)

if(BUILD_TESTING)
  find_package(GTest REQUIRED)
  include(CTest)
  include(GoogleTest)
endif()
include(cmake/KvfsModule.cmake)

# One line per folder of the layout, from the bottom up; the order here is the
# order in which folders may depend on each other.
add_subdirectory(kvcore/base)
add_subdirectory(kvcore/env)
add_subdirectory(kvcore/env/posix)
add_subdirectory(kvcore/env/sim)
add_subdirectory(kvcore/engine)
add_subdirectory(kvcore/versioning)
add_subdirectory(kvcore/ring)
add_subdirectory(kvcore/membership)
add_subdirectory(kvcore/proto)
add_subdirectory(kvcore/model)
add_subdirectory(kvcore/replication)
add_subdirectory(kvcore/api)
add_subdirectory(kvcore/chunks)
add_subdirectory(kvcore/client)
add_subdirectory(kvcore/journal)
add_subdirectory(kvcore/node)
add_subdirectory(kvcore/ops)
add_subdirectory(transport)
add_subdirectory(fs)
add_subdirectory(fs/fuse)
add_subdirectory(tools)
if(BUILD_TESTING)
  add_subdirectory(tests)
endif()
if(NOT KVFS_SANITIZE)  # what people run
  add_subdirectory(packaging)
endif()
