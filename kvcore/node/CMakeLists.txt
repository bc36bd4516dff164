kvfs_module(kvfs_node HOT_TESTS
  FOLDERS migrate store rpc access topology watch
  DEPS kvfs_journal kvfs_client kvfs_chunks kvfs_replication kvfs_proto kvfs_engine
  TEST_DEPS kvfs_env_sim kvfs_env_posix kvfs_testing)
