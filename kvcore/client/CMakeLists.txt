kvfs_module(kvfs_client
  FOLDERS api placement cache chunks session commit
  DEPS kvfs_env kvfs_versioning kvfs_ring kvfs_membership kvfs_proto kvfs_replication
  TEST_DEPS kvfs_env_sim kvfs_testing)
