add_executable(fs_model_test attributes.cc compare.cc directories.cc fs_model_test.cc handles.cc model.cc names.cc
                             outcome.cc tree.cc)
target_link_libraries(fs_model_test PRIVATE kvfs_flags CLI11::CLI11)
kvfs_compile_as(fs_model_test cold)
