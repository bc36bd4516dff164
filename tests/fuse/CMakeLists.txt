# Tests on a real mount. Each file is one entry of ctest, labelled "fuse"; without
# root or /dev/fuse it says so and counts as skipped (77), or fails if CI=true.
find_package(Python3 3.9 REQUIRED COMPONENTS Interpreter)
add_subdirectory(model)

function(kvfs_fuse_test name timeout)
  add_test(NAME fuse.${name}
           COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py)
  set_tests_properties(fuse.${name} PROPERTIES
    LABELS fuse
    TIMEOUT ${timeout}
    SKIP_RETURN_CODE 77
    ENVIRONMENT "KVFS_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};PYTHONDONTWRITEBYTECODE=1"
    ${ARGN})
endfunction()

kvfs_fuse_test(harness 60)
kvfs_fuse_test(syscalls 300)
kvfs_fuse_test(commands 300)
kvfs_fuse_test(supervisor 300)
kvfs_fuse_test(keep 120)
kvfs_fuse_test(deleting 300)
kvfs_fuse_test(encryption 300)
kvfs_fuse_test(caching 300)
kvfs_fuse_test(model 900)
kvfs_fuse_test(trees 600)
kvfs_fuse_test(git 600)
kvfs_fuse_test(sqlite 300)
kvfs_fuse_test(editors 300)
kvfs_fuse_test(races 300)
kvfs_fuse_test(fio 600)
kvfs_fuse_test(self_build 1200)
kvfs_fuse_test(power_loss 600)
kvfs_fuse_test(disk_full 600)
# Measured against bounds of time and memory, so nothing runs beside it.
kvfs_fuse_test(churn 600 RUN_SERIAL ON)
# Skipped without KVFS_LONG=1.
kvfs_fuse_test(million 3600 RUN_SERIAL ON)
if(KVFS_BENCH)
  kvfs_fuse_test(bench 300)
endif()
