# What the engine makes of damaged files, and of a machine that stops at any moment.
kvfs_test(kvfs_engine_crash_test HOT LABEL crash TIMEOUT 900
  SOURCES engine_crash_test.cc engine_damage_test.cc engine_kill_test.cc engine_script.cc
  DEPS kvfs_engine kvfs_env_posix kvfs_env_sim)
kvfs_test(kvfs_vfs_crash_test HOT LABEL crash TIMEOUT 900 SOURCES vfs_crash_test.cc fs_script.cc
  DEPS kvfs_fs_vfs kvfs_node kvfs_env_sim)
