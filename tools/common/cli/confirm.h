// Questions to the person at the terminal.
#pragma once

#include <optional>
#include <string_view>

namespace kvfs::tools {

// Returns whether a person can answer: standard input and standard error are terminals.
bool CanAsk();

// Prints `question` and "[Y/n]" or "[y/N]" to standard error, and reads lines until one is yes, no
// or empty. An empty line gives `default_answer`. The end of the input gives false, because Ctrl-D
// is no consent. Call it only if CanAsk().
bool Confirm(std::string_view question, bool default_answer);

// Prints `question` to standard error, and reads lines until one is among the lower-case `keys`, in
// either case. The end of the input gives nullopt. Call it only if CanAsk().
std::optional<char> AskForKey(std::string_view question, std::string_view keys);

}  // namespace kvfs::tools
