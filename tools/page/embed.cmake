# Writes the source file OUTPUT, which implements assets.h for the text files in the list FILES.
set(branches "")
foreach(file IN LISTS FILES)
  cmake_path(GET file FILENAME name)
  file(READ "${file}" text)
  string(APPEND branches "  if (name == \"${name}\") {\n    return R\"kvfs-page(${text})kvfs-page\";\n  }\n")
endforeach()
file(WRITE "${OUTPUT}" "#include \"tools/page/assets.h\"

std::optional<std::string_view> kvfs::tools::FindPageAsset(std::string_view name) {
${branches}  return std::nullopt;
}
")
