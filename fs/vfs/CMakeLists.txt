kvfs_module(kvfs_fs_vfs HOT_TESTS
  FOLDERS util file lock tree history gc events cache core local admin
  DEPS kvfs_fs_chunk kvfs_fs_meta ${UTF8PROC_LIBRARY}
  TEST_DEPS kvfs_env_posix kvfs_env_sim kvfs_node kvfs_testing)
