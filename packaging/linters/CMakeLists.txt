find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME packaging.lint COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/test_lint.py)
set_tests_properties(packaging.lint PROPERTIES LABELS packaging TIMEOUT 300 SKIP_RETURN_CODE 77)
