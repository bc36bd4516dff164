kvfs_module(kvfs_tools_page COLD
  DEPS kvfs_tools_common kvfs_tools_admin kvfs_tools_observe kvfs_env_posix
       nlohmann_json::nlohmann_json OpenSSL::Crypto)

file(GLOB assets CONFIGURE_DEPENDS web/*.html web/*.css web/*.js web/*.svg)
add_custom_command(OUTPUT assets.cc
  COMMAND ${CMAKE_COMMAND} "-DFILES=${assets}" -DOUTPUT=assets.cc -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
  DEPENDS ${assets} embed.cmake VERBATIM)
target_sources(kvfs_tools_page PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/assets.cc)
