# Mounts whose trees are derived, with their records carried from one to another by hand.
add_library(kvfs_derive_machine STATIC machine.cc)
target_link_libraries(kvfs_derive_machine PUBLIC kvfs_flags kvfs_whole_tree kvfs_fs_vfs kvfs_journal
  kvfs_node kvfs_testing GTest::gmock)
kvfs_compile_as(kvfs_derive_machine hot_test)
file(GLOB derive_tests CONFIGURE_DEPENDS *_test.cc)
kvfs_test(kvfs_derive_test HOT LABEL unit SOURCES ${derive_tests} DEPS kvfs_derive_machine)
