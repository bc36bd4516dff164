# Tests on a real mount. Each file is one entry of ctest, labelled "fuse"; without
# root or /dev/fuse it says so and counts as skipped (77), or fails if CI=true.
#
# PROCESSORS is in half cores, for `ctest -j` with twice the number of cores: 1 for an entry that
# mostly waits, 2 for one that keeps a core busy. COST is its usual seconds, so that long entries
# start first. TIMEOUT allows for KVFS_LONG=1.
find_package(Python3 3.9 REQUIRED COMPONENTS Interpreter)
add_subdirectory(model)

function(kvfs_fuse_test name)
  add_test(NAME fuse.${name}
           COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py)
  set_tests_properties(fuse.${name} PROPERTIES
    LABELS fuse
    SKIP_RETURN_CODE 77
    ENVIRONMENT "KVFS_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};PYTHONDONTWRITEBYTECODE=1"
    ${ARGN})
endfunction()

kvfs_fuse_test(caching    PROCESSORS 1 COST 15 TIMEOUT 300)
kvfs_fuse_test(churn      PROCESSORS 2 COST 25 TIMEOUT 600)
kvfs_fuse_test(command_line PROCESSORS 1 COST 3 TIMEOUT 300)
kvfs_fuse_test(commands   PROCESSORS 1 COST 15 TIMEOUT 300)
kvfs_fuse_test(deleting   PROCESSORS 1 COST 5  TIMEOUT 300)
kvfs_fuse_test(disk_full  PROCESSORS 2 COST 80 TIMEOUT 900)
kvfs_fuse_test(editors    PROCESSORS 1 COST 4  TIMEOUT 300)
kvfs_fuse_test(encryption PROCESSORS 1 COST 2  TIMEOUT 300)
kvfs_fuse_test(export     PROCESSORS 1 COST 5  TIMEOUT 300)
kvfs_fuse_test(fio        PROCESSORS 2 COST 8  TIMEOUT 600)
kvfs_fuse_test(git        PROCESSORS 2 COST 12 TIMEOUT 900)
kvfs_fuse_test(harness    PROCESSORS 1 COST 3  TIMEOUT 120)
kvfs_fuse_test(keep       PROCESSORS 1 COST 4  TIMEOUT 120)
kvfs_fuse_test(model      PROCESSORS 2 COST 25 TIMEOUT 3600)
kvfs_fuse_test(mount_8    PROCESSORS 1 COST 4  TIMEOUT 300)
kvfs_fuse_test(power_loss PROCESSORS 1 COST 15 TIMEOUT 600)
kvfs_fuse_test(races      PROCESSORS 2 COST 8  TIMEOUT 300)
kvfs_fuse_test(self_build PROCESSORS 2 COST 12 TIMEOUT 1800)
kvfs_fuse_test(sqlite     PROCESSORS 1 COST 10 TIMEOUT 300)
kvfs_fuse_test(supervisor PROCESSORS 1 COST 38 TIMEOUT 300)
kvfs_fuse_test(surroundings PROCESSORS 1 COST 2 TIMEOUT 300)
kvfs_fuse_test(syscalls   PROCESSORS 1 COST 15 TIMEOUT 300)
kvfs_fuse_test(trees      PROCESSORS 2 COST 8  TIMEOUT 600)
# Skipped without KVFS_LONG=1. It measures rates, so nothing runs beside it.
kvfs_fuse_test(million    PROCESSORS 2 COST 1  TIMEOUT 3600 RUN_SERIAL ON)
# Skipped unless the target kvfs_benchmarks was built.
kvfs_fuse_test(bench      PROCESSORS 2 COST 8  TIMEOUT 300)
