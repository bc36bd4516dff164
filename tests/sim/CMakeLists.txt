# Whole clusters with their clients in one process, on one thread, in virtual time, from one seed.
add_library(kvfs_sim STATIC history.cc sim_cluster.cc simulation.cc workload.cc registers.cc counters.cc sets.cc available_sets.cc
  node_simulation.cc node_registers.cc trees.cc edits.cc own_files.cc sim_mount.cc
  sim_files.cc repositories.cc thin_members.cc)
target_link_libraries(kvfs_sim PUBLIC kvfs_flags kvfs_fs_stack kvfs_fs_offline kvfs_node kvfs_env_sim kvfs_tools_common
  kvfs_whole_tree)
set_target_properties(kvfs_sim PROPERTIES UNITY_BUILD_BATCH_SIZE 0)
kvfs_compile_as(kvfs_sim cold)
kvfs_test(kvfs_sim_check_test LABEL unit SOURCES history_test.cc simulation_test.cc DEPS kvfs_sim)
file(GLOB local_first_tests CONFIGURE_DEPENDS local_first/*_test.cc)
# A second unit bounds the compiler's memory.
file(GLOB second_unit CONFIGURE_DEPENDS local_first/vault*_test.cc local_first/hold*_test.cc
  local_first/derived_test.cc local_first/new_files_test.cc local_first/open_writers_test.cc
  local_first/rescue_test.cc)
set_source_files_properties(${second_unit} PROPERTIES UNITY_GROUP second)
# With KVFS_LONG=1 one test simulates a year, which takes 7 minutes on an idle machine.
kvfs_test(kvfs_sim_local_first_test HOT LABEL sim TIMEOUT 1800 SOURCES ${local_first_tests} DEPS kvfs_sim kvfs_testing)
set(servers_tests apart_trees_test.cc offline_test.cc
  broken_merge_test.cc colliding_commits_test.cc detection_time_test.cc
  ended_intent_test.cc hidden_name_test.cc interrupted_commit_test.cc interrupted_move_test.cc
  merge_duel_test.cc scale_test.cc slow_link_test.cc removed_directory_test.cc unreachable_version_test.cc)
kvfs_test(kvfs_sim_servers_test HOT LABEL sim SOURCES ${servers_tests} DEPS kvfs_sim)
kvfs_test(kvfs_sim_test HOT LABEL sim TIMEOUT 900 SOURCES sim_test.cc DEPS kvfs_sim)

# Of whole nodes also long runs: 10,000 operations and more under one plan of faults.
if(NOT KVFS_SANITIZE)
  add_test(NAME sim.long_trees COMMAND kvfs_sim_test --operations 17000 --seed-count 1
    --gtest_filter=Sim.Trees)
  add_test(NAME sim.long_trees_lost_disks COMMAND kvfs_sim_test --operations 17000 --seed-count 1
    --gtest_filter=Sim.TreesLostDisks)
  add_test(NAME sim.long_registers COMMAND kvfs_sim_test --operations 17000 --seed-count 1
    --gtest_filter=Sim.NodeRegisters:Sim.NodeRegistersLostDisks)
  set_tests_properties(sim.long_trees sim.long_trees_lost_disks sim.long_registers PROPERTIES
    LABELS "sim;long" PROCESSORS 2 COST 30 TIMEOUT 1800)
endif()
