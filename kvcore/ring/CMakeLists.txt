kvfs_module(kvfs_ring HOT_TESTS DEPS kvfs_env)
