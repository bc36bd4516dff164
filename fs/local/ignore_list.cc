#include "fs/local/ignore_list.h"

#include <fnmatch.h>
#include <algorithm>

#include "fs/local/unicode.h"

namespace kvfs::fs {
namespace {

constexpr ByteView kAnyNames = "**";
constexpr ByteView kByteOrderMark = "\xef\xbb\xbf";

bool EndsInEscape(ByteView text) {
  return (text.size() - (text.find_last_not_of('\\') + 1)) % 2 == 1;
}

ByteView PatternOf(ByteView line) {
  while (line.ends_with(' ') && !EndsInEscape(line.substr(0, line.size() - 1))) {
    line.remove_suffix(1);
  }
  return line.starts_with('#') ? ByteView() : line;
}

// Returns the length of the character, escape or [class] that `glob` starts with, or 0 if that is
// not complete.
size_t GlobTokenBytes(ByteView glob) {
  if (glob[0] != '[') {
    return glob[0] != '\\' ? 1 : glob.size() > 1 ? 2 : 0;
  }
  const size_t first = glob.starts_with("[!") || glob.starts_with("[^") ? 2 : 1;
  for (size_t at = first; at < glob.size(); ++at) {
    if (glob[at] == ']' && at > first) {
      return at + 1;
    }
    const size_t end = glob.substr(at).starts_with("[:") ? glob.find(']', at) : ByteView::npos;
    at = end != ByteView::npos && glob[end - 1] == ':' ? end : at + (glob[at] == '\\' ? 1 : 0);
  }
  return 0;
}

// Fills in the globs. Returns why the pattern can never match, or null.
const char* SplitIntoGlobs(ByteView text, std::vector<std::string>* globs) {
  if (!text.contains('/')) {
    globs->emplace_back(kAnyNames);
  }
  text.remove_prefix(text.starts_with('/') ? 1 : 0);
  globs->emplace_back();
  while (!text.empty()) {
    const ByteView token = text.substr(0, GlobTokenBytes(text));
    if (token.empty()) {
      return text[0] == '[' ? "its [ is not closed"
                            : "it ends in a backslash; a directory is written NAME/";
    }
    if (token == "/" || token == "\\/") {
      globs->emplace_back();
    } else if (token != "*" || globs->back() != kAnyNames) {  // more stars mean the same as two
      globs->back() += token;
    }
    text.remove_prefix(token.size());
  }
  if (globs->back() == kAnyNames) {  // at the end it stands for at least one name
    globs->emplace_back("*");
  }
  const auto are_stars = [](ByteView a, ByteView b) { return a == kAnyNames && b == kAnyNames; };
  globs->erase(std::unique(globs->begin(), globs->end(), are_stars), globs->end());
  const auto is_no_name = [](ByteView glob) { return glob.empty() || glob == "." || glob == ".."; };
  return std::ranges::any_of(*globs, is_no_name) ? "no path has an empty name, . or .. in it"
                                                 : nullptr;
}

// Returns advice if the line means something else in a .stignore, or null.
const char* SyncthingAdviceFor(ByteView line) {
  line.remove_prefix(line.starts_with('!') ? 1 : 0);
  if (line.starts_with("(?d)") || line.starts_with("(?i)")) {
    return "remove the prefix; for either case of a letter, write [Aa]";
  }
  if (line.starts_with("#include ")) {
    return "copy the lines of that file into this one";
  }
  const size_t open = line.find('{');
  const bool has_braces = !line.starts_with('#') &&
                          line.find('}', line.find(',', open)) != ByteView::npos &&
                          !EndsInEscape(line.substr(0, open));
  return has_braces ? "write one line for each alternative, or \\{ for a brace" : nullptr;
}

void AddIgnoreLine(size_t number, ByteView line, IgnoreList* list) {
  ByteView text = PatternOf(line);
  const std::string quoted = QuoteIgnoreLine(number, line);
  if (const char* const advice = SyncthingAdviceFor(line)) {
    list->errors.push_back(quoted + " has Syncthing's syntax, but is read as git does: " + advice);
  }
  if (line.contains('\r')) {
    list->errors.push_back(quoted + " has a carriage return inside; end lines with LF or CRLF");
  }
  if (text.empty()) {
    return;
  }
  if (!unicode::IsUtf8(text)) {
    list->errors.push_back(quoted + " is not UTF-8; save the file in that encoding");
  }
  IgnorePattern pattern{.line = number,
                        .text = std::string(text),
                        .is_for_directories = text.ends_with('/'),
                        .is_negated = text.starts_with('!')};
  text.remove_prefix(pattern.is_negated ? 1 : 0);
  text.remove_suffix(pattern.is_for_directories ? 1 : 0);
  if (const char* const reason = SplitIntoGlobs(unicode::Composed(text), &pattern.globs)) {
    list->errors.push_back(quoted + " is not used: " + reason);
  } else {
    list->patterns.push_back(std::move(pattern));
  }
}

bool MatchesGlob(const std::string& glob, const Bytes& name) {
  return fnmatch(glob.c_str(), name.c_str(), 0) == 0;
}

// Only the latest "**" ever has to take more names, so the time is not exponential.
bool MatchesGlobs(const std::vector<std::string>& globs, const std::vector<Bytes>& names) {
  size_t glob = 0;
  size_t retry_glob = 0;
  size_t retry_name = 0;
  for (size_t name = 0; name < names.size();) {
    if (glob < globs.size() && globs[glob] == kAnyNames) {
      retry_glob = ++glob;
      retry_name = name;
    } else if (glob < globs.size() && MatchesGlob(globs[glob], names[name])) {
      ++glob;
      ++name;
    } else if (retry_glob > 0) {
      glob = retry_glob;
      name = ++retry_name;
    } else {
      return false;
    }
  }
  return glob == globs.size();
}

}  // namespace

const IgnorePattern* IgnoreList::Match(ByteView path, bool is_directory) const {
  std::vector<Bytes> names(1);
  for (const char byte : path.substr(path.starts_with('/') ? 1 : 0)) {
    if (byte == '/') {
      names.emplace_back();
    } else {
      names.back() += byte;
    }
  }
  std::ranges::transform(names, names.begin(), unicode::Composed);
  const auto last =
      std::find_if(patterns.rbegin(), patterns.rend(), [&](const IgnorePattern& pattern) {
        return (is_directory || !pattern.is_for_directories) &&
               MatchesGlob(pattern.globs.back(), names.back()) &&
               MatchesGlobs(pattern.globs, names);
      });
  return last == patterns.rend() || last->is_negated || names.back() == kIgnoreFileName ? nullptr
                                                                                        : &*last;
}

bool IgnoreList::MayMatch(const Bytes& name, bool is_directory) const {
  const Bytes composed = unicode::Composed(name);
  return std::ranges::any_of(patterns, [&](const IgnorePattern& pattern) {
    return !pattern.is_negated && (is_directory || !pattern.is_for_directories) &&
           MatchesGlob(pattern.globs.back(), composed);
  });
}

IgnoreList ParseIgnoreList(ByteView file) {
  const ListText readable = ReadableTextOf(file);
  IgnoreList list;
  if (!readable.error.empty()) {
    list.errors.push_back("it " + readable.error);
  }
  size_t number = 0;
  for (const ByteView line : LinesOfList(readable.text)) {
    AddIgnoreLine(++number, line, &list);
  }
  return list;
}

ListText ReadableTextOf(ByteView file) {
  ListText readable{.text = Bytes(file.substr(0, kMaxIgnoreFileBytes))};
  Bytes& text = readable.text;
  if (text.contains('\0')) {  // in UTF-16, that leaves the lines that are ASCII
    readable.error = "is UTF-16 or binary; save it as UTF-8";
    std::erase(text, '\0');
    text.erase(0, text.find_first_not_of("\xfe\xff"));
  } else if (text.contains('\r') && !text.contains('\n')) {
    readable.error = "ends its lines with a carriage return alone; end them with LF or CRLF";
    std::ranges::replace(text, '\r', '\n');
  }
  if (file.size() > kMaxIgnoreFileBytes) {
    readable.error = "is larger than 64 KiB, and its further lines are not used";
    text.resize(text.rfind('\n') + 1);  // half a line means something else
  }
  return readable;
}

std::vector<ByteView> LinesOfList(ByteView text) {
  text.remove_prefix(text.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0);
  std::vector<ByteView> lines;
  while (!text.empty()) {
    ByteView& line = lines.emplace_back(text.substr(0, text.find('\n')));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    line.remove_suffix(line.ends_with('\r') ? 1 : 0);
  }
  return lines;
}

std::string QuoteIgnoreLine(size_t number, ByteView line) {
  constexpr size_t kMaxQuotedBytes = 80;
  const ByteView shown = line.substr(0, std::min(kMaxQuotedBytes, line.find('\0')));
  return "line " + std::to_string(number) + " (" + std::string(shown) + ")";
}

}  // namespace kvfs::fs
