kvfs_module(kvfs_chunks
  FOLDERS replica repair client
  DEPS kvfs_api kvfs_replication
  TEST_DEPS kvfs_env_sim kvfs_testing)
