kvfs_module(kvfs_engine HOT_TESTS
  FOLDERS util wal memtable table blob version compaction db rescue
  DEPS kvfs_env PkgConfig::XXHASH ${SNAPPY_LIBRARY}
  TEST_DEPS kvfs_env_sim kvfs_env_posix)
