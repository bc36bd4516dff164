# One entry for each line of cases.txt, labelled "default". The entries of whole files run these cases
# too, so ctest sees them only with `-C default`.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS cases.txt)
file(STRINGS cases.txt lines REGEX "^[^#]")

list(LENGTH lines cost) # so that ctest starts them in the order of the list
foreach(line IN LISTS lines)
  separate_arguments(words UNIX_COMMAND "${line}")
  list(SUBLIST words 0 2 name)
  list(JOIN name . name)
  list(POP_FRONT words file)
  string(REPLACE . /test_ file ${file})
  if(NOT file MATCHES "^packaging/")
    string(PREPEND file tests/)
  endif()
  add_test(NAME default.${name} CONFIGURATIONS default
           COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/${file}.py ${words})
  set_tests_properties(default.${name} PROPERTIES
    LABELS default
    COST ${cost}
    TIMEOUT 600
    SKIP_RETURN_CODE 77
    ENVIRONMENT "KVFS_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY};PYTHONDONTWRITEBYTECODE=1")
  math(EXPR cost "${cost} - 1")
endforeach()
