// The syntax of mount options, in a list for -o and in mount.conf. A *word* is one option without
// its quotes: NAME or NAME=VALUE. Pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

std::string_view OptionName(std::string_view word);

// Splits a list at its commas, except those in a value that is wholly in double quotes. There, two
// quotes stand for one. Any other quote is part of the value, which may be a shell command.
std::vector<std::string> SplitOptionList(std::string_view list);
// Returns a list that SplitOptionList splits into `words`.
std::string JoinOptionList(const std::vector<std::string>& words);

// Returns the word on a line of mount.conf, which must not be blank or only a comment. The value
// may be in double or single quotes. Fails with kInvalidArgument.
Result<std::string> ParseOptionLine(std::string_view line);
// Puts the word's value in quotes if a list or a line needs them.
std::string QuoteOption(std::string_view word);

}  // namespace kvfs::tools
