kvfs_module(kvfs_tools_vault COLD
  DEPS kvfs_tools_common kvfs_journal kvfs_env_posix
  TEST_DEPS kvfs_testing)
