kvfs_module(kvfs_fs_fuse
  FOLDERS caller kernel notify requests
  DEPS kvfs_fs_vfs kvfs_env_posix TEST_DEPS PkgConfig::FUSE3)
# Private, so that another version of libfuse recompiles only this folder.
target_link_libraries(kvfs_fs_fuse PRIVATE PkgConfig::FUSE3)
