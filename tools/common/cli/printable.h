// Makes untrusted text, such as file names, safe to show on a terminal or to write to a log.
#pragma once

#include <string>
#include <string_view>

namespace kvfs::tools {

// Returns `text` as a single line. Control characters (C0, DEL, C1), line separators, bidirectional
// controls and invalid UTF-8 become \n, \t or \xNN. Backslashes are kept, so escaping twice is
// harmless, but the result cannot be decoded: scripts use --json.
std::string Printable(std::string_view text);

// Like Printable, but keeps newlines.
std::string PrintableLines(std::string_view text);

}  // namespace kvfs::tools
