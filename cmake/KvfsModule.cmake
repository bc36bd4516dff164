# The build rules shared by every folder.
#
# kvfs_module(NAME [COLD] [HOT_TESTS] [FOLDERS folder...] [DEPS target...] [TEST_DEPS target...]
#             [TEST_TIMEOUT seconds])
#   The folder's library: every *.cc but *_test.cc, and every *.proto, of the folder
#   and of the sub-folders named. FOLDERS are in dependency order, lowest first; the
#   layer test reads it. A folder without sources becomes an interface library.
#   *_test.cc become one GoogleTest binary NAME_test, labelled "unit".
#   In a unity build the sources of a folder are one translation unit, and the module's
#   tests another, so names in unnamed namespaces must differ within each. A folder
#   that holds only tests is a unit by itself.
#   COLD: no filesystem call passes through the code, so it is optimised less.
#   HOT_TESTS: the tests include models, which need the optimiser.
# kvfs_test(NAME [HOT] LABEL label [TIMEOUT seconds] SOURCES file... DEPS target...)
#   A GoogleTest binary that crosses folders. The target kvfs_unit_tests builds those labelled "unit".
#   Its sources are one translation unit, except those that have a UNITY_GROUP.
# kvfs_compile_as(TARGET product|cold|test|hot_test)
#   Gives any other target the optimisation and the precompiled headers of that kind of code.

add_library(kvfs_flags INTERFACE)
target_compile_options(kvfs_flags INTERFACE
  -Wall -Wextra -Wpedantic -Wshadow -Wnon-virtual-dtor -Woverloaded-virtual
  -Wno-missing-field-initializers $<$<BOOL:${KVFS_WERROR}>:-Werror>
  -fno-omit-frame-pointer -ffile-prefix-map=${PROJECT_SOURCE_DIR}/=)
if(CMAKE_UNITY_BUILD)
  # GCC takes an included *.cc for a header, and warns of every lambda in a coroutine's frame.
  target_compile_options(kvfs_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endif()
target_include_directories(kvfs_flags INTERFACE ${PROJECT_SOURCE_DIR})
# Generated code; SYSTEM, so that our warnings do not apply to it.
target_include_directories(kvfs_flags SYSTEM INTERFACE ${PROJECT_BINARY_DIR})
# Debian's libgcc_s lacks the newer arithmetic routines, which std::format needs. Named first, the
# compiler's static library supplies them.
target_link_libraries(kvfs_flags INTERFACE Threads::Threads gcc)
if(KVFS_SANITIZE)
  target_compile_options(kvfs_flags INTERFACE -fsanitize=${KVFS_SANITIZE} -fno-sanitize-recover=all)
  target_link_options(kvfs_flags INTERFACE -fsanitize=${KVFS_SANITIZE})
  # With sanitizers, GCC gives this warning wrongly inside <regex>. Other builds keep it.
  target_compile_options(kvfs_flags INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
endif()

include(${CMAKE_CURRENT_LIST_DIR}/KvfsCodeKinds.cmake)

function(kvfs_module name)
  cmake_parse_arguments(ARG "COLD;HOT_TESTS" "TEST_TIMEOUT" "FOLDERS;DEPS;TEST_DEPS" ${ARGN})
  set(kind product)
  if(ARG_COLD)
    set(kind cold)
  endif()
  set(sources "")
  set(protos "")
  set(tests "")
  foreach(folder ${ARG_FOLDERS} .)
    get_filename_component(directory ${folder} ABSOLUTE)
    file(GLOB found CONFIGURE_DEPENDS ${directory}/*.cc ${directory}/*.proto)
    foreach(file ${found})
      if(file MATCHES "\\.proto$")
        list(APPEND protos ${file})
      elseif(file MATCHES "_test\\.cc$")
        list(APPEND tests ${file})
      else()
        list(APPEND sources ${file})
      endif()
    endforeach()
    set(grouped ${found})
    list(FILTER grouped EXCLUDE REGEX "_test\\.cc$")
    if(NOT grouped)
      set(grouped ${found})
    endif()
    get_filename_component(group ${directory} NAME)
    set_source_files_properties(${grouped} PROPERTIES UNITY_GROUP ${group})
  endforeach()
  if(sources OR protos)
    add_library(${name} STATIC ${sources})
    set_target_properties(${name} PROPERTIES UNITY_BUILD_MODE GROUP)
    target_link_libraries(${name} PUBLIC kvfs_flags ${ARG_DEPS})
    kvfs_compile_as(${name} ${kind})
  else()
    add_library(${name} INTERFACE)
    target_link_libraries(${name} INTERFACE kvfs_flags ${ARG_DEPS})
  endif()
  if(protos)
    # The generated code is not held to our warnings, so it is its own target.
    set(generated "")
    foreach(proto ${protos})
      file(RELATIVE_PATH relative ${PROJECT_SOURCE_DIR} ${proto})
      string(REGEX REPLACE "\\.proto$" "" stem ${PROJECT_BINARY_DIR}/${relative})
      add_custom_command(OUTPUT ${stem}.pb.cc ${stem}.pb.h
        COMMAND protobuf::protoc -I ${PROJECT_SOURCE_DIR} --cpp_out=${PROJECT_BINARY_DIR} ${proto}
        DEPENDS ${proto} VERBATIM)
      list(APPEND generated ${stem}.pb.cc ${stem}.pb.h)
      if(ARG_COLD OR relative STREQUAL "kvcore/proto/admin.proto")
        set_source_files_properties(${stem}.pb.cc PROPERTIES COMPILE_OPTIONS "${KVFS_OPTIMIZE_cold}")
      endif()
    endforeach()
    add_library(${name}_pb OBJECT ${generated})
    set_target_properties(${name}_pb PROPERTIES CXX_CLANG_TIDY "")
    target_link_libraries(${name}_pb PUBLIC protobuf::libprotobuf-lite Threads::Threads)
    target_include_directories(${name}_pb SYSTEM PUBLIC ${PROJECT_BINARY_DIR})
    target_compile_options(${name}_pb PRIVATE -ffile-prefix-map=${PROJECT_SOURCE_DIR}/=)
    if(KVFS_SANITIZE)
      target_compile_options(${name}_pb PRIVATE -fsanitize=${KVFS_SANITIZE})
    endif()
    target_sources(${name} PRIVATE $<TARGET_OBJECTS:${name}_pb>)
    target_link_libraries(${name} PUBLIC protobuf::libprotobuf-lite)
    add_dependencies(${name} ${name}_pb)
  endif()
  if(tests AND BUILD_TESTING)
    set(hot "")
    if(ARG_HOT_TESTS)
      set(hot HOT)
    endif()
    kvfs_test(${name}_test ${hot} LABEL unit TIMEOUT "${ARG_TEST_TIMEOUT}"
      SOURCES ${tests} DEPS ${name} ${ARG_TEST_DEPS})
  endif()
endfunction()

add_custom_target(kvfs_unit_tests)

function(kvfs_test name)
  cmake_parse_arguments(ARG "HOT" "LABEL;TIMEOUT" "SOURCES;DEPS" ${ARGN})
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 600) # the long versions of random tests take minutes on a busy machine
  endif()
  add_executable(${name} ${ARG_SOURCES})
  # A unit instantiates the same templates of the store whatever its size, which takes longer than
  # a thousand lines of tests.
  foreach(source IN LISTS ARG_SOURCES)
    get_source_file_property(group ${source} UNITY_GROUP)
    if(NOT group)
      set_source_files_properties(${source} PROPERTIES UNITY_GROUP all)
    endif()
  endforeach()
  set_target_properties(${name} PROPERTIES UNITY_BUILD_MODE GROUP)
  if(ARG_LABEL STREQUAL "unit")
    add_dependencies(kvfs_unit_tests ${name})
  endif()
  if(ARG_HOT)
    kvfs_compile_as(${name} hot_test)
    if(NOT KVFS_SANITIZE)
      target_link_libraries(${name} PRIVATE ${TCMALLOC_LIBRARY}) # models allocate as the daemons do
    endif()
  else()
    kvfs_compile_as(${name} test)
  endif()
  target_link_libraries(${name} PRIVATE kvfs_flags ${ARG_DEPS} GTest::gmock GTest::gtest_main)
  set(environment "")
  if(KVFS_SANITIZE STREQUAL "thread")
    # The time-out is there to end a hang, and ThreadSanitizer makes a test up to 30 times slower.
    math(EXPR ARG_TIMEOUT "3 * ${ARG_TIMEOUT}")
    set(suppressions ${PROJECT_SOURCE_DIR}/tests/support/tsan.supp)
    # CONTRIBUTING.md explains the options.
    set(environment ENVIRONMENT
      TSAN_OPTIONS=suppressions=${suppressions}:suppress_equal_addresses=0)
  elseif(KVFS_SANITIZE MATCHES "address")
    set(environment ENVIRONMENT
      LSAN_OPTIONS=suppressions=${PROJECT_SOURCE_DIR}/tests/support/lsan.supp)
  endif()
  gtest_discover_tests(${name} DISCOVERY_MODE PRE_TEST
    PROPERTIES LABELS ${ARG_LABEL} PROCESSORS 2 TIMEOUT ${ARG_TIMEOUT} ${environment})
endfunction()
