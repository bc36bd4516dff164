# What earlier releases stored still opens, and what they offered is still there
# (doc/operations/upgrading.md). Skipped (77) without root, /dev/fuse or network namespaces.
find_package(Python3 3.9 REQUIRED COMPONENTS Interpreter)

foreach(name stores interface vault_format)
  add_test(NAME compat.${name}
           COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/../cluster/run_parallel.py
                   ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py --slots 2)
  # The label "cluster" keeps them out of the sanitizer runs, like the other tests that mount.
  set_tests_properties(compat.${name} PROPERTIES
    LABELS "compat;cluster"
    PROCESSORS 2
    COST 25
    TIMEOUT 600
    SKIP_RETURN_CODE 77
    ENVIRONMENT "KVFS_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};PYTHONDONTWRITEBYTECODE=1")
endforeach()
