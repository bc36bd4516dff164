kvfs_module(kvfs_replication
  FOLDERS quorum merge replica primary chunks coordinator service standalone
  DEPS kvfs_model
  TEST_DEPS kvfs_env_sim kvfs_testing)
