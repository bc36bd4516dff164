kvfs_module(kvfs_ops COLD DEPS kvfs_node kvfs_proto TEST_DEPS kvfs_env_sim kvfs_testing)
