# How each kind of code is compiled. Most of a build's time goes to the optimiser and to reading the
# same library headers again, so each kind has a level of its own and precompiled headers.

# These only ever lower the level of the build.
set(KVFS_OPTIMIZE_test -O0)
if(CMAKE_CXX_FLAGS MATCHES "-O[23]")
  set(KVFS_OPTIMIZE_cold -O1)
  # The macros of GoogleTest compile slowly at -O2, and know their lines without debug information.
  set(KVFS_OPTIMIZE_hot_test -O1 -g0)
  list(APPEND KVFS_OPTIMIZE_test -g0)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  # Nearly all that GCC allocates for a test stays in use, so collecting garbage early only costs time.
  list(APPEND KVFS_OPTIMIZE_test --param=ggc-min-heapsize=1048576)
  list(APPEND KVFS_OPTIMIZE_hot_test --param=ggc-min-heapsize=1048576)
endif()

# Only libraries' headers, so that no change to kvfs rebuilds everything.
set(KVFS_HEADERS_product
  <algorithm> <array> <atomic> <charconv> <chrono> <coroutine> <deque> <functional> <map> <memory>
  <mutex> <optional> <set> <span> <sstream> <string> <unordered_map> <unordered_set> <variant> <vector>
  <google/protobuf/extension_set.h> <google/protobuf/generated_message_util.h>
  <google/protobuf/io/coded_stream.h> <google/protobuf/message_lite.h>
  <google/protobuf/repeated_field.h>)
set(KVFS_HEADERS_cold ${KVFS_HEADERS_product} <filesystem> <fstream> <thread> <nlohmann/json.hpp>)
set(KVFS_HEADERS_test ${KVFS_HEADERS_product} <random> <thread> <gmock/gmock.h> <gtest/gtest.h>)
set(KVFS_HEADERS_hot_test ${KVFS_HEADERS_test})

set(kinds product cold)
if(BUILD_TESTING)
  list(APPEND kinds test hot_test)
endif()
set(empty_source ${PROJECT_BINARY_DIR}/precompiled.cc)
file(CONFIGURE OUTPUT ${empty_source} CONTENT "")
foreach(kind IN LISTS kinds)
  add_library(kvfs_headers_${kind} OBJECT EXCLUDE_FROM_ALL ${empty_source})
  set_target_properties(kvfs_headers_${kind} PROPERTIES UNITY_BUILD OFF)
  target_link_libraries(kvfs_headers_${kind} PRIVATE kvfs_flags protobuf::libprotobuf-lite)
  target_compile_options(kvfs_headers_${kind} PRIVATE ${KVFS_OPTIMIZE_${kind}})
  target_precompile_headers(kvfs_headers_${kind} PRIVATE ${KVFS_HEADERS_${kind}})
  if(kind MATCHES test)
    target_link_libraries(kvfs_headers_${kind} PRIVATE GTest::gmock)
  else()
    target_link_libraries(kvfs_headers_${kind} PRIVATE nlohmann_json::nlohmann_json)
  endif()
endforeach()

function(kvfs_compile_as target kind)
  target_compile_options(${target} PRIVATE ${KVFS_OPTIMIZE_${kind}})
  if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND NOT CMAKE_DISABLE_PRECOMPILE_HEADERS)
    target_compile_options(${target} PRIVATE -fpch-preprocess) # for ccache
  endif()
  target_precompile_headers(${target} REUSE_FROM kvfs_headers_${kind})
endfunction()
