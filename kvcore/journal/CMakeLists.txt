kvfs_module(kvfs_journal
  FOLDERS log convert state cache content sync vault
  DEPS kvfs_client OpenSSL::Crypto
  TEST_DEPS kvfs_env_sim kvfs_env_posix kvfs_testing)
