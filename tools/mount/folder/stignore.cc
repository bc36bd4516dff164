#include "tools/mount/folder/stignore.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <sstream>

#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

constexpr size_t kMaxAlternatives = 256;

// Returns nothing if there are too many.
std::vector<std::string> ExpandBraces(const std::string& pattern) {
  std::vector<std::string> done;
  for (std::vector<std::string> left{pattern}; !left.empty();) {
    const std::string one = std::move(left.back());
    left.pop_back();
    const size_t close = one.find('}');
    const size_t open = close == std::string::npos ? close : one.rfind('{', close);
    if (open == std::string::npos || (open > 0 && one[open - 1] == '\\')) {
      done.insert(done.begin(), one);
      continue;
    }
    std::istringstream choices(one.substr(open + 1, close - open - 1) + ",");
    for (std::string choice; std::getline(choices, choice, ',');) {
      left.push_back(one.substr(0, open) + choice + one.substr(close + 1));
    }
    if (left.size() + done.size() > kMaxAlternatives) {
      return {};
    }
  }
  return done;
}

std::string InEitherCase(const std::string& pattern) {
  std::string result;
  for (size_t i = 0; i < pattern.size(); ++i) {
    const size_t close = pattern[i] == '[' ? pattern.find(']', i) : std::string::npos;
    const std::string part =
        close == std::string::npos ? pattern.substr(i, 1) : pattern.substr(i + 1, close - i - 1);
    std::string other = part.substr(part.starts_with('!') && part.size() > 1 ? 1 : 0);
    for (char& c : other) {
      c = static_cast<char>(std::isalpha(static_cast<unsigned char>(c)) != 0 ? c ^ 0x20 : c);
    }
    const bool is_same = part.ends_with(other);
    result +=
        is_same && close == std::string::npos ? part : "[" + part + (is_same ? "" : other) + "]";
    i = close == std::string::npos ? i : close;
  }
  return result;
}

// In git's syntax, `**` crosses directories only as a whole component.
bool HasInnerDoubleStar(const std::string& pattern) {
  return std::ranges::any_of(std::filesystem::path(pattern), [](const std::filesystem::path& part) {
    return part != "**" && part.string().find("**") != std::string::npos;
  });
}

// Adds the lines with the highest precedence first. Returns false if there is no equivalent.
bool AddPattern(std::string text, std::vector<std::string>* lines) {
  bool is_negated = false;
  bool ignores_case = false;
  while (text.starts_with('!') || text.starts_with("(?i)") || text.starts_with("(?d)")) {
    is_negated |= text.starts_with('!');
    ignores_case |= text.starts_with("(?i)");
    text.erase(0, text.starts_with('!') ? 1 : 4);
  }
  const std::vector<std::string> patterns = ExpandBraces(text);
  for (std::string pattern : patterns) {
    // At either end of a pattern that may begin anywhere, one star does the same.
    pattern.erase(0, pattern.starts_with("**") && pattern.find('/') == std::string::npos ? 1 : 0);
    pattern.resize(pattern.size() - (pattern.ends_with("**") && !pattern.ends_with("/**") ? 1 : 0));
    if (pattern.empty() || HasInnerDoubleStar(pattern)) {
      return false;
    }
    pattern = ignores_case ? InEitherCase(pattern) : pattern;
    const bool has_path = pattern.find('/') < pattern.size() - 1;
    // Syncthing matches a path at any depth, and git only from the root.
    const std::string anywhere =
        pattern.starts_with('/') || pattern.starts_with("**/") ? pattern : "**/" + pattern;
    const std::string line = has_path || pattern.starts_with('#') ? anywhere : pattern;
    lines->push_back((is_negated ? "!" : "") + line);
    if (is_negated) {  // git's exception covers neither what is below it nor the way there
      lines->push_back("!" + anywhere + (anywhere.ends_with('/') ? "**" : "/**"));
      for (size_t end = line.rfind('/', line.size() - 2);
           line.starts_with('/') && end > 0 && end != std::string::npos;
           end = line.rfind('/', end - 1)) {
        lines->push_back("!" + line.substr(0, end + 1));
      }
    }
  }
  return !patterns.empty();
}

// NOLINTNEXTLINE(misc-no-recursion): `seen` lets each file in once
Status AddFile(const ReadInFolder& read, const std::filesystem::path& path,
               std::set<std::string>* seen, std::vector<std::string>* lines) {
  constexpr std::string_view kInclude = "#include ";
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  if (!seen->insert(path).second) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const std::string text, read(path));
  std::istringstream in(text.substr(text.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0));
  for (std::string raw; std::getline(in, raw);) {
    const std::string line(Trim(raw));
    if (line.starts_with(kInclude)) {
      const std::filesystem::path name(Trim(std::string_view(line).substr(kInclude.size())));
      KVFS_RETURN_IF_ERROR(
          AddFile(read, (path.parent_path() / name).lexically_normal(), seen, lines));
    } else if (!line.empty() && !line.starts_with("//") && !AddPattern(line, lines)) {
      return Status::InvalidArgument(path.string() + ": kvfs has no equivalent of '" + line +
                                     "'; rewrite it so that ** stands only between slashes, with "
                                     "at most 256 choices in braces");
    }
  }
  return Status::Ok();
}

}  // namespace

Result<std::vector<std::string>> TranslateStignore(const ReadInFolder& read) {
  std::vector<std::string> lines;
  std::set<std::string> seen;
  KVFS_RETURN_IF_ERROR(AddFile(read, ".stignore", &seen, &lines));
  std::ranges::reverse(lines);  // Syncthing obeys the first match, and git the last
  return lines;
}

}  // namespace kvfs::tools
