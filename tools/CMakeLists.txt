add_subdirectory(common)
add_subdirectory(cluster)
add_subdirectory(backup)
add_subdirectory(vault)
add_subdirectory(admin)
add_subdirectory(import)
add_subdirectory(observe)
add_subdirectory(kvfsd)
add_subdirectory(mount_daemon)
add_subdirectory(mount)

add_executable(kvfs kvfs_main.cc kvfs_content_commands.cc kvfs_machine_commands.cc
  kvfs_vault_commands.cc)
target_link_libraries(kvfs PRIVATE kvfs_tools_mount CLI11::CLI11)
add_executable(kvfs-admin kvfs_admin_main.cc)
target_link_libraries(kvfs-admin PRIVATE kvfs_tools_admin CLI11::CLI11)
add_executable(kvfsd kvfsd_main.cc)
target_link_libraries(kvfsd PRIVATE kvfs_tools_kvfsd CLI11::CLI11)
foreach(program kvfs kvfs-admin kvfsd)
  kvfs_compile_as(${program} cold)
endforeach()

# The daemons allocate some hundred small objects for an operation, and buffers of 128 KiB that one
# thread makes and another frees; glibc is slow at both. The sanitizers bring an allocator of their own.
if(NOT KVFS_SANITIZE)
  find_library(TCMALLOC_LIBRARY tcmalloc_minimal REQUIRED)
  target_link_libraries(kvfs PRIVATE ${TCMALLOC_LIBRARY})
  target_link_libraries(kvfsd PRIVATE ${TCMALLOC_LIBRARY})
endif()
