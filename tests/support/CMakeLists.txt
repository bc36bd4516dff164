# What tests of several folders share; not for the product.
add_library(kvfs_testing STATIC local_fs_store.cc memory_local_store.cc merged_contents.cc)
target_link_libraries(kvfs_testing PUBLIC kvfs_flags kvfs_client)
add_library(kvfs_whole_tree STATIC checked_rules.cc whole_tree.cc)
target_link_libraries(kvfs_whole_tree PUBLIC kvfs_flags kvfs_fs_meta)
kvfs_compile_as(kvfs_testing cold)
kvfs_compile_as(kvfs_whole_tree cold)
