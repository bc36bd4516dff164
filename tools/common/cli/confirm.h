// Questions to the person at the terminal.
#pragma once

#include <string_view>

namespace kvfs::tools {

// Returns whether a person can answer: standard input and standard error are terminals.
bool CanAsk();

// Prints `question` and "[Y/n]" or "[y/N]" to standard error, and reads lines until one is yes, no
// or empty. An empty line gives `default_answer`. The end of the input gives false, because Ctrl-D
// is no consent. Call it only if CanAsk().
bool Confirm(std::string_view question, bool default_answer);

}  // namespace kvfs::tools
