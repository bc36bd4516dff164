# What the items mean. Nodes and offline tools need no more than this.
kvfs_module(kvfs_fs_meta
  FOLDERS model history/entries history/moments names resolver tree fsck
  DEPS kvfs_client
  TEST_DEPS kvfs_env_sim kvfs_node kvfs_testing)

kvfs_module(kvfs_fs_chunk
  FOLDERS content
  DEPS kvfs_fs_meta
  TEST_DEPS kvfs_env_sim kvfs_node kvfs_testing)

# A mounted filesystem without a kernel.
kvfs_module(kvfs_fs_vfs HOT_TESTS
  FOLDERS files locks subtrees programs history/restore gc cache
          mount/coherence mount/events mount/open mount local admin
          mount/tests resolver/scenarios
  DEPS kvfs_fs_chunk kvfs_fs_meta ${UTF8PROC_LIBRARY}
  TEST_DEPS kvfs_env_posix kvfs_env_sim kvfs_node kvfs_testing)

# Composes a mount from a node and the above.
kvfs_module(kvfs_fs_stack COLD
  FOLDERS stack
  DEPS kvfs_fs_vfs kvfs_node)

# Reads a store that no daemon has open, also a damaged one.
kvfs_module(kvfs_fs_offline COLD
  FOLDERS offline rescue
  DEPS kvfs_fs_vfs kvfs_node)
