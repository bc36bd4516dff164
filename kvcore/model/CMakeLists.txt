kvfs_module(kvfs_model DEPS kvfs_env kvfs_versioning kvfs_proto PkgConfig::ZSTD
  TEST_DEPS kvfs_env_sim kvfs_testing)
