# Tests on clusters of real processes over loopback, with a real mount on them. Each file is one
# entry of ctest, labelled "cluster"; without root or /dev/fuse it counts as skipped (77). Three nodes
# and their mounts have enough to do for two processors, and tests of time-outs want them alone.
find_package(Python3 3.9 REQUIRED COMPONENTS Interpreter)

function(kvfs_cluster_run name timeout script)
  add_test(NAME cluster.${name}
           COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/${script} ${ARGN})
  set_tests_properties(cluster.${name} PROPERTIES
    LABELS cluster
    PROCESSORS 2
    TIMEOUT ${timeout}
    SKIP_RETURN_CODE 77
    ENVIRONMENT "KVFS_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};PYTHONDONTWRITEBYTECODE=1")
endfunction()
function(kvfs_cluster_test name timeout)
  kvfs_cluster_run(${name} ${timeout} test_${name}.py)
endfunction()

kvfs_cluster_test(commands 120)
kvfs_cluster_test(admin 400)
kvfs_cluster_test(observation 400)
kvfs_cluster_test(keep 400)
kvfs_cluster_test(resolve 400)
kvfs_cluster_test(levels 400)
kvfs_cluster_test(start 600)
kvfs_cluster_test(three_nodes 900)
kvfs_cluster_test(two_mounts 600)
kvfs_cluster_test(two_mount_model 3600)
kvfs_cluster_test(promises 600)
kvfs_cluster_test(signals 600)
kvfs_cluster_test(lock_lifetime 600)
# Preloaded by test_lock_lifetime.py. Without kvfs_flags: it must not depend on a sanitizer.
add_library(kvfs_suspend_preload MODULE suspend_preload.cc)
target_link_libraries(kvfs_suspend_preload PRIVATE ${CMAKE_DL_LIBS})
set_target_properties(kvfs_suspend_preload PROPERTIES
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
kvfs_cluster_test(coherence 600)
kvfs_cluster_test(growth 900)
kvfs_cluster_test(machines 300)
kvfs_cluster_test(identity 900)
kvfs_cluster_test(trouble 600)
# Skipped without KVFS_LONG=1 or KVFS_PREVIOUS_BIN.
kvfs_cluster_test(upgrade 3600)
# Needs network namespaces; skipped where there are none.
kvfs_cluster_test(partition 1200)
kvfs_cluster_test(healing 600)
# Tests of tests/fuse on mounts of a cluster: as it is, and while its nodes are killed.
foreach(name syscalls model sqlite fio)
  kvfs_cluster_run(suite_${name} 900 run_suite.py ${name})
endforeach()
foreach(name model sqlite fio)
  kvfs_cluster_run(suite_${name}_killed 900 run_suite.py --kill ${name})
endforeach()
foreach(name trees git self_build)
  kvfs_cluster_run(suite_${name} 3600 run_suite.py --long ${name})
  kvfs_cluster_run(suite_${name}_killed 3600 run_suite.py --long --kill ${name})
endforeach()
