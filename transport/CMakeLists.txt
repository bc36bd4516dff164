pkg_check_modules(CPPZMQ REQUIRED IMPORTED_TARGET cppzmq)
kvfs_module(kvfs_transport DEPS kvfs_env PkgConfig::CPPZMQ PkgConfig::ZMQ TEST_DEPS kvfs_env_posix)
