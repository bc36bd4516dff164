#include "fs/vfs/local/ignore_list.h"

#include <fnmatch.h>
#include <algorithm>
#include <array>

namespace kvfs::fs {
namespace {

// Space, tab, no-break space, zero-width space and byte order mark.
constexpr std::array<ByteView, 5> kIgnoredBlanks{" ", "\t", "\xc2\xa0", "\xe2\x80\x8b",
                                                 "\xef\xbb\xbf"};

bool EndsInEscape(ByteView text) {
  return (text.size() - (text.find_last_not_of('\\') + 1)) % 2 == 1;
}

ByteView WithoutBlanksAndComment(ByteView line) {
  line = line.substr(0, std::min(line.find(" #"), line.find("\t#")));
  for (size_t before = 0; before != line.size();) {
    before = line.size();
    for (const ByteView blank : kIgnoredBlanks) {
      line.remove_prefix(line.starts_with(blank) ? blank.size() : 0);
      if (line.ends_with(blank) && !EndsInEscape(line.substr(0, line.size() - blank.size()))) {
        line.remove_suffix(blank.size());
      }
    }
  }
  return line.starts_with('#') ? ByteView() : line;
}

// Returns null if the glob is supported.
const char* WhatIsUnsupported(ByteView glob) {
  if (glob.empty() || glob.find('/') != ByteView::npos) {
    return "patterns match single names anywhere, so a slash can only stand at the end";
  }
  if (EndsInEscape(glob)) {
    return "it ends in a backslash; a directory is written NAME/";
  }
  const size_t bracket = glob.rfind('[');
  const bool is_open = bracket != ByteView::npos && !EndsInEscape(glob.substr(0, bracket)) &&
                       glob.find(']', bracket) == ByteView::npos;
  return is_open ? "its [ is not closed" : nullptr;
}

void AddPattern(size_t number, ByteView line, IgnoreList* list) {
  IgnorePattern pattern{.line = number,
                        .text = std::string(line),
                        .is_for_directories = line.ends_with('/'),
                        .is_negated = line.starts_with('!')};
  line.remove_prefix(pattern.is_negated ? 1 : 0);
  line.remove_suffix(pattern.is_for_directories ? 1 : 0);
  line.remove_prefix(line.starts_with("**/") ? 3 : 0);
  if (const char* const reason = WhatIsUnsupported(line)) {
    constexpr size_t kMaxQuotedBytes = 80;
    list->errors.push_back("line " + std::to_string(number) + " (" +
                           pattern.text.substr(0, kMaxQuotedBytes) + ") is not used: " + reason);
    return;
  }
  pattern.glob = line;
  list->patterns.push_back(std::move(pattern));
}

}  // namespace

const IgnorePattern* IgnoreList::Match(const Bytes& name, bool is_directory) const {
  const auto last =
      std::find_if(patterns.rbegin(), patterns.rend(), [&](const IgnorePattern& pattern) {
        return (is_directory || !pattern.is_for_directories) &&
               fnmatch(pattern.glob.c_str(), name.c_str(), 0) == 0;
      });
  return last == patterns.rend() || last->is_negated || name == kIgnoreFileName ? nullptr : &*last;
}

IgnoreList ParseIgnoreList(ByteView text) {
  if (text.size() > kMaxIgnoreFileBytes) {
    return {.errors = {"it is not used, because it is larger than 64 KiB"}};
  }
  if (text.find('\0') != ByteView::npos) {
    return {.errors = {"it is not used, because it is UTF-16 or binary; save it as UTF-8"}};
  }
  IgnoreList list;
  for (size_t number = 1; !text.empty(); ++number) {
    const size_t end = std::min(text.find_first_of("\r\n"), text.size());
    if (const ByteView line = WithoutBlanksAndComment(text.substr(0, end)); !line.empty()) {
      AddPattern(number, line, &list);
    }
    text.remove_prefix(end);
    text.remove_prefix(text.starts_with("\r\n") ? 2 : std::min<size_t>(1, text.size()));
  }
  return list;
}

}  // namespace kvfs::fs
