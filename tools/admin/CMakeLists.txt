kvfs_module(kvfs_tools_admin COLD
  FOLDERS connect render check conflicts
          commands/common commands/files commands/cluster commands/maintenance commands/monitoring
  DEPS kvfs_tools_common kvfs_tools_cluster kvfs_tools_backup kvfs_node kvfs_fs_meta kvfs_fs_offline
       kvfs_env_posix)
