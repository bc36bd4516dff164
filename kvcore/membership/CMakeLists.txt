# With KVFS_LONG=1 one test simulates 1,000 nodes for an hour, which takes up to 11 minutes.
kvfs_module(kvfs_membership HOT_TESTS DEPS kvfs_env TEST_TIMEOUT 1800)
