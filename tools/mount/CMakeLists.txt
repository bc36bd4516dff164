kvfs_module(kvfs_tools_mount COLD
  FOLDERS folder
  DEPS kvfs_tools_mount_daemon kvfs_tools_import)
