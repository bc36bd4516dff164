kvfs_module(kvfs_tools_common COLD
  FOLDERS os cli log server
  DEPS kvfs_ops kvfs_fs_meta kvfs_env_posix spdlog::spdlog nlohmann_json::nlohmann_json CLI11::CLI11)
target_compile_definitions(kvfs_tools_common PUBLIC KVFS_VERSION="${PROJECT_VERSION}")
