# Tests on clusters of real processes, with real mounts on them, labelled "cluster". Without root or
# /dev/fuse they count as skipped (77).
#
# PROCESSORS is in half cores, for `ctest -j` with twice the number of cores: 1 for an entry that
# mostly waits, 2 for one that keeps a core busy. COST is its usual seconds, so that long entries
# start first. TIMEOUT allows for KVFS_LONG=1.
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

# Runs test_<name>.py, or test_<FILE>.py. Further arguments go to run_parallel.py.
# It starts at most four tests at once for each unit of PROCESSORS.
function(kvfs_cluster_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "FILE;PROCESSORS;COST;TIMEOUT" "")
  if(NOT arg_FILE)
    set(arg_FILE ${name})
  endif()
  kvfs_cluster_run(${name} ${arg_TIMEOUT} run_parallel.py --slots ${arg_PROCESSORS}
                   ${CMAKE_CURRENT_SOURCE_DIR}/test_${arg_FILE}.py ${arg_UNPARSED_ARGUMENTS})
  set_tests_properties(cluster.${name} PROPERTIES PROCESSORS ${arg_PROCESSORS} COST ${arg_COST})
endfunction()

kvfs_cluster_test(absent_nodes    PROCESSORS 2 COST 20 TIMEOUT 600)
kvfs_cluster_test(admin           PROCESSORS 1 COST 25 TIMEOUT 400)
kvfs_cluster_test(adopting        PROCESSORS 2 COST 40 TIMEOUT 600)
kvfs_cluster_test(folder_store    PROCESSORS 2 COST 30 TIMEOUT 600)
kvfs_cluster_test(dry_run         PROCESSORS 1 COST 15 TIMEOUT 600)
kvfs_cluster_test(folder_life     PROCESSORS 2 COST 30 TIMEOUT 1800)
kvfs_cluster_test(interrupted_join PROCESSORS 2 COST 25 TIMEOUT 600)
kvfs_cluster_test(several_folders PROCESSORS 2 COST 20 TIMEOUT 600)
kvfs_cluster_test(desktop         PROCESSORS 2 COST 40 TIMEOUT 600)
kvfs_cluster_test(paths           PROCESSORS 2 COST 50 TIMEOUT 600)
kvfs_cluster_test(sftp            PROCESSORS 1 COST 5  TIMEOUT 300)
kvfs_cluster_test(apart_model     PROCESSORS 3 COST 35 TIMEOUT 3600)
kvfs_cluster_test(coherence       PROCESSORS 2 COST 15 TIMEOUT 600)
kvfs_cluster_test(conflict_names  PROCESSORS 1 COST 15 TIMEOUT 400)
kvfs_cluster_test(commands        PROCESSORS 2 COST 30 TIMEOUT 400)
kvfs_cluster_test(crossed_moves   PROCESSORS 1 COST 30 TIMEOUT 400)
kvfs_cluster_test(disasters       PROCESSORS 2 COST 35 TIMEOUT 600)
kvfs_cluster_test(events          PROCESSORS 1 COST 20 TIMEOUT 600)
kvfs_cluster_test(exact           PROCESSORS 1 COST 40 TIMEOUT 400)
kvfs_cluster_test(finding         PROCESSORS 1 COST 15 TIMEOUT 400)
kvfs_cluster_test(export          PROCESSORS 1 COST 20 TIMEOUT 600)
kvfs_cluster_test(failed_suspend  PROCESSORS 1 COST 10 TIMEOUT 400)
kvfs_cluster_test(strangers       PROCESSORS 2 COST 10 TIMEOUT 400)
kvfs_cluster_test(fsck            PROCESSORS 1 COST 10 TIMEOUT 400)
kvfs_cluster_test(grow_fallback   PROCESSORS 2 COST 5  TIMEOUT 300)
kvfs_cluster_test(growth          PROCESSORS 2 COST 30 TIMEOUT 900)
kvfs_cluster_test(reunion         PROCESSORS 1 COST 25 TIMEOUT 900)
kvfs_cluster_test(healing         PROCESSORS 1 COST 25 TIMEOUT 600)
kvfs_cluster_test(history         PROCESSORS 1 COST 40 TIMEOUT 600)
kvfs_cluster_test(id_mapping      PROCESSORS 2 COST 20 TIMEOUT 600)
kvfs_cluster_test(identity        PROCESSORS 2 COST 25 TIMEOUT 900)
kvfs_cluster_test(idle            PROCESSORS 1 COST 50 TIMEOUT 600)
kvfs_cluster_test(importing       PROCESSORS 2 COST 35 TIMEOUT 600)
kvfs_cluster_test(joining         PROCESSORS 3 COST 35 TIMEOUT 600)
kvfs_cluster_test(keep            PROCESSORS 1 COST 10 TIMEOUT 400)
kvfs_cluster_test(kernel_cache    PROCESSORS 3 COST 45 TIMEOUT 900)
kvfs_cluster_test(late_changes    PROCESSORS 1 COST 25 TIMEOUT 400)
kvfs_cluster_test(levels          PROCESSORS 1 COST 35 TIMEOUT 400)
kvfs_cluster_test(libfuse_features PROCESSORS 2 COST 20 TIMEOUT 600)
kvfs_cluster_test(local_first     PROCESSORS 4 COST 70 TIMEOUT 3600)
kvfs_cluster_test(local_paths     PROCESSORS 2 COST 30 TIMEOUT 900)
kvfs_cluster_test(private_files   PROCESSORS 1 COST 30 TIMEOUT 900)
kvfs_cluster_test(right_bytes     PROCESSORS 1 COST 20 TIMEOUT 600)
kvfs_cluster_test(rebuild         PROCESSORS 1 COST 25 TIMEOUT 600)
kvfs_cluster_test(copies          PROCESSORS 1 COST 60 TIMEOUT 600)
kvfs_cluster_test(sites           PROCESSORS 1 COST 60 TIMEOUT 600)
kvfs_cluster_test(costs           PROCESSORS 1 COST 15 TIMEOUT 600)
kvfs_cluster_test(own_list        PROCESSORS 1 COST 30 TIMEOUT 900)
kvfs_cluster_test(whole_groups    PROCESSORS 1 COST 30 TIMEOUT 900)
kvfs_cluster_test(lock_handover   PROCESSORS 1 COST 60 TIMEOUT 600)
kvfs_cluster_test(lock_lifetime   PROCESSORS 1 COST 10 TIMEOUT 600)
kvfs_cluster_test(machines        PROCESSORS 1 COST 25 TIMEOUT 300)
kvfs_cluster_test(memory          PROCESSORS 1 COST 70 TIMEOUT 600)
kvfs_cluster_test(merge_rules     PROCESSORS 2 COST 25 TIMEOUT 600)
kvfs_cluster_test(relayed_merge   PROCESSORS 1 COST 20 TIMEOUT 300)
kvfs_cluster_test(moments         PROCESSORS 2 COST 45 TIMEOUT 600)
kvfs_cluster_test(whole_files     PROCESSORS 1 COST 30 TIMEOUT 600)
kvfs_cluster_test(merged_groups   PROCESSORS 2 COST 30 TIMEOUT 900)
kvfs_cluster_test(units           PROCESSORS 2 COST 45 TIMEOUT 900)
kvfs_cluster_test(no_restart      PROCESSORS 2 COST 25 TIMEOUT 600)
kvfs_cluster_test(observation     PROCESSORS 2 COST 40 TIMEOUT 600)
kvfs_cluster_test(offline         PROCESSORS 2 COST 60 TIMEOUT 3600)
kvfs_cluster_test(on_demand       PROCESSORS 2 COST 50 TIMEOUT 900)
kvfs_cluster_test(overview        PROCESSORS 1 COST 20 TIMEOUT 400)
kvfs_cluster_test(partition       PROCESSORS 2 COST 55 TIMEOUT 1200 --without Flapping)
kvfs_cluster_test(flapping        PROCESSORS 1 COST 40 TIMEOUT 600 FILE partition --only Flapping)
kvfs_cluster_test(promises        PROCESSORS 2 COST 20 TIMEOUT 600)
kvfs_cluster_test(remembering     PROCESSORS 2 COST 20 TIMEOUT 600)
kvfs_cluster_test(removing        PROCESSORS 1 COST 30 TIMEOUT 600)
kvfs_cluster_test(adding          PROCESSORS 2 COST 30 TIMEOUT 600)
kvfs_cluster_test(reshaping       PROCESSORS 2 COST 25 TIMEOUT 600)
kvfs_cluster_test(resolve         PROCESSORS 1 COST 25 TIMEOUT 400)
kvfs_cluster_test(resolve_programs PROCESSORS 2 COST 20 TIMEOUT 600)
kvfs_cluster_test(round_trips     PROCESSORS 2 COST 25 TIMEOUT 600)
kvfs_cluster_test(signals         PROCESSORS 1 COST 25 TIMEOUT 600)
kvfs_cluster_test(start           PROCESSORS 2 COST 45 TIMEOUT 600)
kvfs_cluster_test(power_loss      PROCESSORS 1 COST 15 TIMEOUT 300)
kvfs_cluster_test(status          PROCESSORS 1 COST 25 TIMEOUT 400)
kvfs_cluster_test(stuck_sync      PROCESSORS 1 COST 30 TIMEOUT 600)
kvfs_cluster_test(three_nodes     PROCESSORS 2 COST 40 TIMEOUT 900)
kvfs_cluster_test(trouble         PROCESSORS 2 COST 80 TIMEOUT 1200)
kvfs_cluster_test(truncation      PROCESSORS 2 COST 10 TIMEOUT 400)
kvfs_cluster_test(uneven_links    PROCESSORS 2 COST 15 TIMEOUT 300)
kvfs_cluster_test(two_mount_model PROCESSORS 2 COST 30 TIMEOUT 3600)
kvfs_cluster_test(two_mounts      PROCESSORS 1 COST 30 TIMEOUT 600 --without Latency)
kvfs_cluster_test(latency         PROCESSORS 1 COST 5  TIMEOUT 300 FILE two_mounts --only Latency)
set_tests_properties(cluster.latency PROPERTIES RUN_SERIAL TRUE)
# Skipped without KVFS_RELEASES.
kvfs_cluster_test(conversion_model PROCESSORS 2 COST 1 TIMEOUT 3600)
kvfs_cluster_test(unions          PROCESSORS 1 COST 15 TIMEOUT 400)
kvfs_cluster_test(upgrade         PROCESSORS 2 COST 1  TIMEOUT 3600)

# The commands of the pages in doc/start.
kvfs_cluster_run(start_pages 600 run_parallel.py --slots 1
                 ${PROJECT_SOURCE_DIR}/tests/manual/test_start_pages.py)
set_tests_properties(cluster.start_pages PROPERTIES PROCESSORS 1 COST 20)

# Preloaded by test_lock_lifetime.py. Without kvfs_flags: it must not depend on a sanitizer.
add_library(kvfs_suspend_preload MODULE suspend_preload.cc)
target_link_libraries(kvfs_suspend_preload PRIVATE ${CMAKE_DL_LIBS})
set_target_properties(kvfs_suspend_preload PROPERTIES
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})

# Likewise for test_grow_fallback.py, test_events.py and test_strangers.py.
add_library(kvfs_store_preload MODULE store_preload.cc)
add_library(kvfs_thread_id_preload MODULE thread_id_preload.cc)
add_library(kvfs_wall_clock_preload MODULE wall_clock_preload.cc)
set_target_properties(kvfs_store_preload kvfs_thread_id_preload kvfs_wall_clock_preload PROPERTIES
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})

# Tests of tests/fuse on mounts of a cluster: as it is, and while its nodes are killed.
foreach(name syscalls model sqlite fio)
  kvfs_cluster_run(suite_${name} 3600 run_suite.py ${name})
  set_tests_properties(cluster.suite_${name} PROPERTIES COST 15)
endforeach()
foreach(name model sqlite fio)
  kvfs_cluster_run(suite_${name}_killed 3600 run_suite.py --kill ${name})
  set_tests_properties(cluster.suite_${name}_killed PROPERTIES COST 30)
endforeach()
# These mostly wait for buffers to age and for the locks of a killed mount.
set_tests_properties(cluster.suite_syscalls cluster.suite_sqlite cluster.suite_sqlite_killed
                     PROPERTIES PROCESSORS 1 COST 35)
foreach(name model sqlite fio)
  kvfs_cluster_run(suite_${name}_local_first 3600 run_suite.py --local-first ${name})
  set_tests_properties(cluster.suite_${name}_local_first PROPERTIES COST 15)
endforeach()
foreach(name trees git)
  kvfs_cluster_run(suite_${name}_local_first 3600 run_suite.py --long --local-first ${name})
endforeach()
foreach(name trees git self_build)
  kvfs_cluster_run(suite_${name} 3600 run_suite.py --long ${name})
  kvfs_cluster_run(suite_${name}_killed 3600 run_suite.py --long --kill ${name})
endforeach()
