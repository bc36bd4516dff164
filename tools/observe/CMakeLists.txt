kvfs_module(kvfs_tools_observe COLD DEPS kvfs_tools_common kvfs_tools_admin kvfs_ops kvfs_env_posix nlohmann_json::nlohmann_json TEST_DEPS kvfs_testing)
# The web page lies in the program.
file(READ ${CMAKE_CURRENT_SOURCE_DIR}/web_page.html KVFS_WEB_PAGE)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS web_page.html)
configure_file(web_page.cc.in ${CMAKE_CURRENT_BINARY_DIR}/web_page.cc @ONLY)
target_sources(kvfs_tools_observe PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/web_page.cc)
