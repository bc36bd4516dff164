# The fuzz targets as a library (fuzz_*.cc), the test that replays their corpora in
# every preset, and one libFuzzer program per target where KVFS_FUZZ is on.
file(GLOB fuzz_targets CONFIGURE_DEPENDS fuzz_*.cc)
list(FILTER fuzz_targets EXCLUDE REGEX "fuzz_(main|corpus_test)\\.cc$")

add_library(kvfs_fuzz_targets STATIC ${fuzz_targets})
target_link_libraries(kvfs_fuzz_targets PUBLIC kvfs_flags kvfs_node kvfs_engine kvfs_replication kvfs_ring kvfs_membership
  kvfs_transport kvfs_ops kvfs_node kvfs_fs_vfs kvfs_tools_cluster kvfs_tools_vault kvfs_env_sim kvfs_testing)
set_target_properties(kvfs_fuzz_targets PROPERTIES UNITY_BUILD_BATCH_SIZE 0)
kvfs_compile_as(kvfs_fuzz_targets cold)

kvfs_test(kvfs_fuzz_corpus_test LABEL unit SOURCES fuzz_corpus_test.cc DEPS kvfs_fuzz_targets)
target_compile_definitions(kvfs_fuzz_corpus_test PRIVATE
  KVFS_FUZZ_CORPUS="${CMAKE_CURRENT_SOURCE_DIR}/corpus")

add_executable(kvfs_make_corpus EXCLUDE_FROM_ALL make_corpus.cc replication_seeds.cc)
target_link_libraries(kvfs_make_corpus PRIVATE kvfs_flags kvfs_engine kvfs_ring kvfs_membership kvfs_transport
  kvfs_replication kvfs_journal)

if(KVFS_FUZZ)
  add_custom_target(kvfs_fuzzers)
  foreach(source ${fuzz_targets})
    get_filename_component(name ${source} NAME_WE)
    string(REPLACE "fuzz_" "" target ${name})
    string(SUBSTRING ${target} 0 1 initial)
    string(TOUPPER ${initial} initial)
    string(SUBSTRING ${target} 1 -1 rest)
    add_executable(kvfs_${name} fuzz_main.cc)
    target_compile_definitions(kvfs_${name} PRIVATE KVFS_FUZZ_TARGET=Fuzz${initial}${rest})
    target_link_libraries(kvfs_${name} PRIVATE kvfs_fuzz_targets)
    target_link_options(kvfs_${name} PRIVATE -fsanitize=fuzzer)
    add_dependencies(kvfs_fuzzers kvfs_${name})
  endforeach()
endif()
