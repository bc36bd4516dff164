#include "tools/mount_daemon/options/option_words.h"

#include <algorithm>
#include <optional>

#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

struct QuotedValue {
  std::string value;
  std::string_view rest;  // after the closing quote
};

// Reads up to the quote that matches the first character. Returns nullopt if there is none.
std::optional<QuotedValue> ReadQuoted(std::string_view text) {
  const char quote = text.front();
  std::string value;
  for (size_t i = 1; i < text.size(); ++i) {
    if (text[i] == quote && !text.substr(++i).starts_with(quote)) {
      return QuotedValue{.value = value, .rest = text.substr(i)};
    }
    value += text[i];
  }
  return std::nullopt;
}

// Returns what precedes a comment, without its blanks.
std::string WithoutBlanks(std::string_view text) {
  std::string joined;
  for (const std::string_view word : SplitWords(text.substr(0, text.find('#')))) {
    joined += word;
  }
  return joined;
}

}  // namespace

std::string_view OptionName(std::string_view word) { return word.substr(0, word.find('=')); }

std::vector<std::string> SplitOptionList(std::string_view list) {
  std::vector<std::string> words;
  while (!list.empty()) {
    size_t end = std::min(list.find(','), list.size());
    std::string& word = words.emplace_back(list.substr(0, end));
    if (const size_t name = OptionName(word).size(); list.substr(name).starts_with("=\"")) {
      const auto quoted = ReadQuoted(list.substr(name + 1));
      if (quoted.has_value() && (quoted->rest.empty() || quoted->rest.starts_with(','))) {
        word.replace(name + 1, std::string::npos, quoted->value);
        end = list.size() - quoted->rest.size();
      }
    }
    list.remove_prefix(std::min(end + 1, list.size()));
  }
  return words;
}

std::string JoinOptionList(const std::vector<std::string>& words) {
  std::string list;
  for (const std::string& word : words) {
    list += (list.empty() ? "" : ",") + QuoteOption(word);
  }
  return list;
}

Result<std::string> ParseOptionLine(std::string_view line) {
  const size_t mark = std::min(line.find_first_of("\"'#"), line.size());
  const std::string before = WithoutBlanks(line.substr(0, mark));
  if (mark < line.size() && line[mark] != '#' && before.size() == OptionName(before).size() + 1) {
    const auto quoted = ReadQuoted(line.substr(mark));
    if (!quoted.has_value() || !WithoutBlanks(quoted->rest).empty()) {
      return Status::InvalidArgument("the value of " + before +
                                     " begins with a quote, so it must end with one");
    }
    return before + quoted->value;
  }
  const std::string word = WithoutBlanks(line);
  if (word.contains(',')) {
    return Status::InvalidArgument(
        "write one option per line, and put a value that contains a comma in quotes");
  }
  if (word.contains("=\u201c") || word.contains("=\u2018")) {
    return Status::InvalidArgument("the value is in typographic quotes; use \" instead");
  }
  return word;
}

std::string QuoteOption(std::string_view word) {
  const std::string_view name = OptionName(word);
  const auto needs_quotes = [](unsigned char c) {
    return c <= ' ' || c > '~' || c == ',' || c == '#' || c == '"' || c == '\'';
  };
  if (std::ranges::none_of(word.substr(name.size()), needs_quotes)) {
    return std::string(word);
  }
  std::string quoted = std::string(name) + "=\"";
  for (const char c : word.substr(name.size() + 1)) {
    quoted.append(c == '"' ? 2 : 1, c);
  }
  return quoted + '"';
}

}  // namespace kvfs::tools
