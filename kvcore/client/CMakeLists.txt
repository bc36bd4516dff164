kvfs_module(kvfs_client
  FOLDERS placement cache session commit
  DEPS kvfs_env kvfs_versioning kvfs_ring kvfs_membership kvfs_proto kvfs_replication kvfs_chunks
  TEST_DEPS kvfs_env_sim kvfs_testing)
