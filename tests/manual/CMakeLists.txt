# The manual agrees with the repository and the programs.
find_package(Python3 3.9 REQUIRED COMPONENTS Interpreter)

set(test_links ${CMAKE_CURRENT_SOURCE_DIR}/test_links.py)
add_test(NAME manual.links COMMAND Python3::Interpreter ${test_links} ${PROJECT_SOURCE_DIR})
add_test(NAME manual.links_self_test COMMAND Python3::Interpreter ${test_links} --self-test)
set_tests_properties(manual.links manual.links_self_test PROPERTIES LABELS unit TIMEOUT 60)

add_test(NAME manual.commands
         COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/command_reference.py
                 --check ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(manual.commands PROPERTIES LABELS unit TIMEOUT 120)

add_test(NAME manual.advice
         COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/test_advice.py
                 ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(manual.advice PROPERTIES LABELS unit TIMEOUT 300)

add_test(NAME manual.plain_words
         COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/test_plain_words.py)
set_tests_properties(manual.plain_words PROPERTIES LABELS unit TIMEOUT 60)
