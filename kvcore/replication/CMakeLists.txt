kvfs_module(kvfs_replication
  FOLDERS quorum store branches replica primary merge coordinator service standalone
  DEPS kvfs_model
  TEST_DEPS kvfs_env_sim kvfs_testing)
