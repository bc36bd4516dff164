kvfs_module(kvfs_fs_meta
  FOLDERS model history moments namespace conflict derive fsck
  DEPS kvfs_client
  TEST_DEPS kvfs_env_sim kvfs_node kvfs_testing)
