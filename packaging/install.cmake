# Functions for the install rules of packaging/CMakeLists.txt. They run during `cmake --install`,
# because `--prefix` is known only then.

# A system-wide installation uses /etc, and the directory in which mount(8) looks for helpers.
# Any other prefix gets everything below itself.
if(CMAKE_INSTALL_PREFIX MATCHES "^/usr(/local)?/?$")
  set(kvfs_etc /etc/kvfs)
  set(kvfs_sbin /usr/sbin)
else()
  set(kvfs_etc ${CMAKE_INSTALL_PREFIX}/etc/kvfs)
  set(kvfs_sbin ${CMAKE_INSTALL_PREFIX}/sbin)
endif()

# zsh searches vendor-completions only below /usr.
if(CMAKE_INSTALL_PREFIX MATCHES "^/usr/?$")
  set(kvfs_zsh /usr/share/zsh/vendor-completions)
else()
  set(kvfs_zsh ${CMAKE_INSTALL_PREFIX}/share/zsh/site-functions)
endif()

# Installs a systemd unit with the paths of this installation. `manager` is system or user.
function(kvfs_install_unit source manager)
  set(directory ${CMAKE_INSTALL_PREFIX}/lib/systemd/${manager})
  file(INSTALL ${source} DESTINATION ${directory})
  file(READ ${source} text)
  string(REPLACE /etc/kvfs ${kvfs_etc} text "${text}")
  string(REPLACE /usr/bin/kvfs ${CMAKE_INSTALL_PREFIX}/bin/kvfs text "${text}")
  get_filename_component(name ${source} NAME)
  file(WRITE $ENV{DESTDIR}${directory}/${name} "${text}")
  set(CMAKE_INSTALL_MANIFEST_FILES ${CMAKE_INSTALL_MANIFEST_FILES} PARENT_SCOPE)
endfunction()

# Installs a configuration file unless one exists, which the operator may have edited. It stays out
# of install_manifest.txt, so that uninstalling leaves it too.
function(kvfs_install_configuration source)
  get_filename_component(name ${source} NAME)
  if(EXISTS $ENV{DESTDIR}${kvfs_etc}/${name})
    message(STATUS "Keeping: $ENV{DESTDIR}${kvfs_etc}/${name}")
  else()
    file(INSTALL ${source} DESTINATION ${kvfs_etc})
  endif()
endfunction()
