kvfs_module(kvfs_journal
  FOLDERS log convert state content sync cache
  DEPS kvfs_client
  TEST_DEPS kvfs_env_sim kvfs_testing)
