# What crosses folders. Each subfolder brings its own CMakeLists.txt.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
set(check_layers ${CMAKE_CURRENT_SOURCE_DIR}/support/check_layers.py)
add_test(NAME layers COMMAND Python3::Interpreter ${check_layers} ${PROJECT_SOURCE_DIR})
add_test(NAME layers_self_test COMMAND Python3::Interpreter ${check_layers} --self-test)
set_tests_properties(layers layers_self_test PROPERTIES LABELS unit TIMEOUT 60)

set(folders support derive sim crash fuzz fuse cluster compat manual bench default)
foreach(folder IN LISTS folders)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
