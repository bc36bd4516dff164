# What is installed, in which package: kvfs (mounts), kvfsd (nodes), kvfs-admin. `release` builds them.
include(GNUInstallDirs)
set(here ${CMAKE_CURRENT_SOURCE_DIR})
install(SCRIPT install.cmake ALL_COMPONENTS)

# Each package has a copy of the manual, so that none depends on another.
function(kvfs_install_manual package component)
  set(directory share/doc/${package})
  install(FILES ${PROJECT_SOURCE_DIR}/LICENSE DESTINATION ${directory} RENAME copyright COMPONENT ${component})
  install(FILES ${PROJECT_SOURCE_DIR}/README.md ${PROJECT_SOURCE_DIR}/CONTRIBUTING.md
                ${PROJECT_SOURCE_DIR}/CHANGELOG.md
          DESTINATION ${directory} COMPONENT ${component})
  install(DIRECTORY ${PROJECT_SOURCE_DIR}/doc DESTINATION ${directory} COMPONENT ${component})
endfunction()

# The programs need the C++ library of their compiler, which is newer than Debian's. Each has a copy.
execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=libstdc++.so.6
                OUTPUT_VARIABLE cxx_library OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
file(REAL_PATH ${cxx_library} cxx_library)
set(private ${CMAKE_CURRENT_BINARY_DIR}/private)
file(MAKE_DIRECTORY ${private})
add_custom_command(OUTPUT ${private}/libstdc++.so.6
                   COMMAND ${CMAKE_STRIP} --strip-unneeded -o ${private}/libstdc++.so.6 ${cxx_library}
                   DEPENDS ${cxx_library} VERBATIM)
configure_file(libstdc++.copyright.in libstdc++.so.6.copyright @ONLY)

function(kvfs_install_program program component)
  set_target_properties(${program} PROPERTIES INSTALL_RPATH $ORIGIN/../lib/${program})
  install(TARGETS ${program} RUNTIME DESTINATION bin COMPONENT ${component})
  install(FILES ${private}/libstdc++.so.6 DESTINATION lib/${program} COMPONENT ${component})
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/libstdc++.so.6.copyright
          DESTINATION share/doc/${program}/libraries COMPONENT ${component})
endfunction()

kvfs_install_program(kvfs mount)
foreach(helper mount.kvfs mount.fuse.kvfs)
  install(CODE "file(INSTALL \"${here}/mount.kvfs\" TYPE PROGRAM DESTINATION \${kvfs_sbin} RENAME ${helper})"
          COMPONENT mount)
endforeach()
install(CODE "kvfs_install_unit(\"${here}/systemd/kvfs@.service\" system)" COMPONENT mount)
install(CODE "kvfs_install_unit(\"${here}/systemd/user/kvfs@.service\" user)" COMPONENT mount)
install(PROGRAMS kvfs-notify DESTINATION bin COMPONENT mount)
install(CODE "kvfs_install_unit(\"${here}/systemd/user/kvfs-notify.service\" user)" COMPONENT mount)
install(CODE "kvfs_install_unit(\"${here}/systemd/kvfs-flush@.service\" system)" COMPONENT mount)
install(PROGRAMS systemd/kvfs-fstab-generator DESTINATION lib/systemd/system-generators COMPONENT mount)
install(CODE "file(INSTALL DESTINATION \${kvfs_etc}/mounts TYPE DIRECTORY FILES \"\")" COMPONENT mount)
kvfs_install_manual(kvfs mount)

kvfs_install_program(kvfsd node)
install(CODE "kvfs_install_unit(\"${here}/systemd/kvfsd.service\" system)" COMPONENT node)
install(FILES systemd/kvfsd.sysusers DESTINATION lib/sysusers.d RENAME kvfsd.conf COMPONENT node)
install(FILES systemd/kvfsd.tmpfiles DESTINATION lib/tmpfiles.d RENAME kvfsd.conf COMPONENT node)
install(CODE "kvfs_install_configuration(\"${here}/etc/kvfsd.toml\")" COMPONENT node)
kvfs_install_manual(kvfsd node)

kvfs_install_program(kvfs-admin admin)
install(FILES prometheus/kvfs-alerts.yml DESTINATION share/kvfs COMPONENT admin)
kvfs_install_manual(kvfs-admin admin)

# Manual pages and completion, which the programs know themselves.
set(described "")
function(kvfs_describe program section component)
  set(directory ${CMAKE_CURRENT_BINARY_DIR}/described)
  file(MAKE_DIRECTORY ${directory})
  foreach(form man bash zsh)
    set(file ${directory}/${program}.${form})
    add_custom_command(OUTPUT ${file} COMMAND ${program} --describe ${form} > ${file}
                       DEPENDS ${program} VERBATIM)
    list(APPEND described ${file})
  endforeach()
  add_custom_command(OUTPUT ${directory}/${program}.man.gz
                     COMMAND gzip -9nc ${directory}/${program}.man > ${directory}/${program}.man.gz
                     DEPENDS ${directory}/${program}.man VERBATIM)
  list(APPEND described ${directory}/${program}.man.gz)
  set(described ${described} PARENT_SCOPE)
  install(FILES ${directory}/${program}.man.gz DESTINATION share/man/man${section}
          RENAME ${program}.${section}.gz COMPONENT ${component})
  install(FILES ${directory}/${program}.bash DESTINATION share/bash-completion/completions
          RENAME ${program} COMPONENT ${component})
  install(CODE "file(INSTALL \"${directory}/${program}.zsh\" TYPE FILE DESTINATION \${kvfs_zsh} RENAME _${program})"
          COMPONENT ${component})
endfunction()
kvfs_describe(kvfs 1 mount)
kvfs_describe(kvfsd 8 node)
kvfs_describe(kvfs-admin 8 admin)
add_custom_target(kvfs_packaging ALL DEPENDS ${described} ${private}/libstdc++.so.6 kvfs kvfsd kvfs-admin)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME kvfs)
set(CPACK_PACKAGE_VERSION ${PROJECT_VERSION})
set(CPACK_PACKAGE_CONTACT "kvfs maintainers <maintainers@kvfs.invalid>")
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
    OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_COMPONENTS_ALL mount node admin)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)

set(CPACK_DEBIAN_MOUNT_PACKAGE_NAME kvfs)
set(CPACK_COMPONENT_MOUNT_DESCRIPTION
    "POSIX filesystem on a distributed key-value store of its own: mounting
A filesystem that is mounted with FUSE and used with ordinary tools, on one machine
or on a cluster of nodes, writable on both sides of a broken network.")
set(CPACK_DEBIAN_MOUNT_PACKAGE_DEPENDS "fuse3")
set(CPACK_DEBIAN_MOUNT_PACKAGE_SUGGESTS "kvfs-admin, openssh-client, python3-gi, xdg-utils")
set(CPACK_DEBIAN_MOUNT_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_BINARY_DIR}/mount/prerm)
configure_file(debian/kvfs.prerm mount/prerm COPYONLY)

set(CPACK_DEBIAN_NODE_PACKAGE_NAME kvfsd)
set(CPACK_COMPONENT_NODE_DESCRIPTION
    "POSIX filesystem on a distributed key-value store of its own: node of a cluster
The daemon that keeps a part of a cluster's data. All nodes have the same duties.")
set(CPACK_DEBIAN_NODE_PACKAGE_DEPENDS "systemd | systemd-standalone-sysusers")
set(CPACK_DEBIAN_NODE_PACKAGE_SUGGESTS "kvfs-admin")
set(CPACK_DEBIAN_NODE_PACKAGE_CONTROL_EXTRA "")
foreach(script postinst prerm postrm)
  configure_file(debian/kvfsd.${script} node/${script} COPYONLY)
  list(APPEND CPACK_DEBIAN_NODE_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_BINARY_DIR}/node/${script})
endforeach()
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/node/conffiles "/etc/kvfs/kvfsd.toml\n")
list(APPEND CPACK_DEBIAN_NODE_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_BINARY_DIR}/node/conffiles)

set(CPACK_DEBIAN_ADMIN_PACKAGE_NAME kvfs-admin)
set(CPACK_COMPONENT_ADMIN_DESCRIPTION
    "POSIX filesystem on a distributed key-value store of its own: administration
The command that looks after stores and clusters of kvfs.")
include(CPack)

if(NOT BUILD_TESTING)
  return()
endif()
find_package(Python3 3.9 REQUIRED COMPONENTS Interpreter)
add_test(NAME packaging.install COMMAND ${Python3_EXECUTABLE} -B ${here}/test_install.py ${CMAKE_BINARY_DIR})
set_tests_properties(packaging.install PROPERTIES LABELS packaging TIMEOUT 600 PROCESSORS 2)
# Builds the packages, and installs, uses, removes and purges them in a copy of this machine's root
# that nothing is written to. Needs root; skipped (77) without.
add_test(NAME packaging.packages
         COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/test_packages.py ${CMAKE_BINARY_DIR})
set_tests_properties(packaging.packages PROPERTIES
  LABELS packaging TIMEOUT 600 COST 60 SKIP_RETURN_CODE 77
  ENVIRONMENT "KVFS_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};PYTHONDONTWRITEBYTECODE=1")
add_test(NAME packaging.check COMMAND ${Python3_EXECUTABLE} -B ${here}/test_check.py)
set_tests_properties(packaging.check PROPERTIES LABELS packaging TIMEOUT 300)
add_test(NAME packaging.compiler_cache COMMAND ${Python3_EXECUTABLE} -B ${here}/test_compiler_cache.py)
set_tests_properties(packaging.compiler_cache PROPERTIES
  LABELS packaging TIMEOUT 600 COST 20 PROCESSORS 2 SKIP_RETURN_CODE 77)
add_test(NAME packaging.quickstart COMMAND ${Python3_EXECUTABLE} -B ${here}/test_quickstart.py)
set_tests_properties(packaging.quickstart PROPERTIES
  LABELS packaging TIMEOUT 600 COST 40 PROCESSORS 2 SKIP_RETURN_CODE 77
  ENVIRONMENT "KVFS_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY}")
add_test(NAME packaging.release COMMAND ${Python3_EXECUTABLE} -B ${here}/test_release.py)
set_tests_properties(packaging.release PROPERTIES
  LABELS packaging TIMEOUT 600 COST 30 PROCESSORS 2 SKIP_RETURN_CODE 77
  ENVIRONMENT "KVFS_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY}")
add_subdirectory(linters)
