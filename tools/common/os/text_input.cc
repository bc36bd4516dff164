#include "tools/common/os/text_input.h"

#include <strings.h>

#include <algorithm>

namespace kvfs::tools {
namespace {

constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
constexpr std::string_view kNoBreakSpace = "\xc2\xa0";  // in text that was copied from a web page

// Returns the length of the blank at the start of `text`, or 0. Concatenated files have a byte
// order mark in the middle, so it counts as a blank anywhere.
size_t BlankLength(std::string_view text) {
  for (const std::string_view blank : {kByteOrderMark, kNoBreakSpace}) {
    if (text.starts_with(blank)) {
      return blank.size();
    }
  }
  return text.starts_with(' ') || text.starts_with('\t') ? 1 : 0;
}

}  // namespace

std::vector<std::string_view> SplitWords(std::string_view line) {
  std::vector<std::string_view> words;
  while (!line.empty()) {
    size_t length = 0;
    while (length < line.size() && BlankLength(line.substr(length)) == 0) {
      ++length;
    }
    if (length > 0) {
      words.push_back(line.substr(0, length));
    }
    line.remove_prefix(length > 0 ? length : BlankLength(line));
  }
  return words;
}

Result<std::vector<TextLine>> SplitLines(std::string_view text) {
  if (text.contains('\0')) {
    return Status::InvalidArgument("is binary or UTF-16; save it as UTF-8 text");
  }
  std::vector<TextLine> lines;
  for (size_t number = 1; !text.empty(); ++number) {
    const std::string_view line = text.substr(0, text.find_first_of("\r\n"));
    std::vector<std::string_view> words = SplitWords(line.substr(0, line.find('#')));
    if (!words.empty()) {
      lines.push_back({number, std::move(words), line});
    }
    text.remove_prefix(line.size());
    text.remove_prefix(text.starts_with("\r\n") ? 2 : std::min<size_t>(text.size(), 1));
  }
  return lines;
}

std::string_view Trim(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kBlanks), text.size()));
  return text.substr(0, text.find_last_not_of(kBlanks) + 1);
}

bool EqualsIgnoringCase(std::string_view a, std::string_view b) {
  return a.size() == b.size() && strncasecmp(a.data(), b.data(), a.size()) == 0;
}

}  // namespace kvfs::tools
