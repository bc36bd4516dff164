# The target kvfs_benchmarks builds these programs; no other does.
set(CMAKE_UNITY_BUILD OFF) # each file of rows has its own sizes, under the same names

# fs_bench DIR: a benchmark of any directory.
find_package(SQLite3 REQUIRED)
add_executable(fs_bench EXCLUDE_FROM_ALL
  fs_bench.cc mixed_load.cc parallel_rows.cc posix_util.cc program_rows.cc
  server_rows.cc small_file_rows.cc stream_rows.cc workload.cc)
target_link_libraries(fs_bench PRIVATE kvfs_flags CLI11::CLI11 nlohmann_json::nlohmann_json
                                       SQLite3::SQLite3)

# content_bench DIR: file content without the kernel.
add_executable(content_bench EXCLUDE_FROM_ALL
  content_bench.cc)
target_link_libraries(content_bench PRIVATE kvfs_flags kvfs_fs_vfs kvfs_node kvfs_env_posix)

# derive_bench DIR: deriving a tree from records that conflict.
add_executable(derive_bench EXCLUDE_FROM_ALL
  derive_bench.cc)
target_link_libraries(derive_bench PRIVATE kvfs_derive_machine kvfs_env_posix)

# quorum_floor DIR: what a replicated transaction costs before anything is done with it.
add_executable(quorum_floor EXCLUDE_FROM_ALL
  quorum_floor.cc posix_util.cc)
target_link_libraries(quorum_floor PRIVATE kvfs_flags kvfs_transport)

# engine_bench: the storage engine beside LevelDB and RocksDB, where their libraries are installed.
find_path(LEVELDB_INCLUDE leveldb/db.h)
find_library(LEVELDB_LIBRARY leveldb)
find_path(ROCKSDB_INCLUDE rocksdb/db.h)
find_library(ROCKSDB_LIBRARY rocksdb)
add_executable(engine_bench EXCLUDE_FROM_ALL
  engine_bench.cc engine_raw.cc engine_rows.cc engine_under_test.cc
  memory_limit.cc)
target_link_libraries(engine_bench PRIVATE kvfs_flags kvfs_engine kvfs_env_posix CLI11::CLI11
                                           nlohmann_json::nlohmann_json)
if(LEVELDB_INCLUDE AND LEVELDB_LIBRARY)
  target_compile_definitions(engine_bench PRIVATE KVFS_HAVE_LEVELDB)
  target_link_libraries(engine_bench PRIVATE ${LEVELDB_LIBRARY})
endif()
if(ROCKSDB_INCLUDE AND ROCKSDB_LIBRARY)
  target_compile_definitions(engine_bench PRIVATE KVFS_HAVE_ROCKSDB)
  target_link_libraries(engine_bench PRIVATE ${ROCKSDB_LIBRARY})
endif()

add_custom_target(kvfs_benchmarks DEPENDS fs_bench content_bench derive_bench quorum_floor engine_bench)
