// Reads small text files as people save them: with any line ending, a byte order mark, comments
// and stray blanks. Pure functions; the results point into their argument.
#pragma once

#include <string_view>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct TextLine {
  size_t number = 0;  // from 1
  std::vector<std::string_view> words;
  std::string_view text;  // the whole line, with its comment
};

// Returns the lines that have words outside comments, which begin with '#'. Fails with
// kInvalidArgument for UTF-16; the message is meant to follow the file's name.
Result<std::vector<TextLine>> SplitLines(std::string_view text);

// Splits a line at its blanks.
std::vector<std::string_view> SplitWords(std::string_view line);

// Removes blanks and line ends from both ends.
std::string_view Trim(std::string_view text);
// Compares ASCII letters without regard to case.
bool EqualsIgnoringCase(std::string_view a, std::string_view b);

}  // namespace kvfs::tools
