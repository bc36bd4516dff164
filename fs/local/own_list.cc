#include "fs/local/own_list.h"

#include <algorithm>
#include <array>
#include <optional>
#include <set>
#include <sstream>

#include "fs/local/ignore_list.h"
#include "fs/local/unicode.h"

namespace kvfs::fs {
namespace {

// Syncthing ignores its own files, whatever the list says.
constexpr std::array<ByteView, 4> kBuiltInLines{"/.stfolder", "/.stversions", ".syncthing.*",
                                                "~syncthing~*"};

// A path in the two forms that patterns are matched against.
struct Subject {
  explicit Subject(ByteView path)
      : exact(unicode::CodePoints(unicode::Composed(path.substr(path.starts_with('/') ? 1 : 0)))),
        folded(unicode::Lowered(exact)) {}
  const std::u32string& For(bool folds_case) const { return folds_case ? folded : exact; }

  std::u32string exact;
  std::u32string folded;
};

bool SkipPrefix(std::u32string_view prefix, std::u32string_view* text) {
  const bool has_it = text->starts_with(prefix);
  text->remove_prefix(has_it ? prefix.size() : 0);
  return has_it;
}

std::u32string_view WithoutSpaces(std::u32string_view line) {
  while (!line.empty() && unicode::IsSpace(line.front())) {
    line.remove_prefix(1);
  }
  while (!line.empty() && unicode::IsSpace(line.back())) {
    line.remove_suffix(1);
  }
  return line;
}

// A line also stands for everything below what it names, and at any depth unless it begins with /.
std::u32string GlobOfLine(std::u32string_view line) {
  std::u32string glob(line);
  const size_t backslashes = glob.size() - (glob.find_last_not_of(U'\\') + 1);
  glob.resize(glob.size() - backslashes % 2);  // one at the end escapes nothing
  if (line.ends_with(U'/')) {
    glob += U"**";
  } else if (!line.ends_with(U"/**")) {
    glob += U"{,/**}";
  }
  if (glob.starts_with(U'/')) {
    return glob.substr(1);
  }
  return U"{,**/}" + glob.substr(glob.starts_with(U"**/") ? 3 : 0);
}

// Syncthing lets the literals around a lone `**` share their slash, so that `d/**/a` matches `d/a`,
// though only from the root. Returns that path, or "".
std::u32string JoinedLiterals(std::u32string_view line) {
  if (!SkipPrefix(U"/", &line)) {
    SkipPrefix(U"**/", &line);
  }
  const size_t stars = line.find(U"/**/");
  if (stars == std::u32string_view::npos || line.ends_with(U'/')) {
    return {};
  }
  const std::u32string path = std::u32string(line).erase(stars, 3);
  return path.find_first_of(U"*?[{\\") == std::u32string::npos ? path : std::u32string();
}

ByteView WithoutBlanks(ByteView text) {
  constexpr ByteView kBlanks = " \t\r";
  text.remove_prefix(std::min(text.find_first_not_of(kBlanks), text.size()));
  return text.substr(0, text.find_last_not_of(kBlanks) + 1);
}

// Returns the path that `name` means in the directory of `file`, if that lies below the root.
std::optional<std::string> PathBeside(const std::string& file, ByteView name) {
  std::string path;
  std::istringstream steps(file + "/../" + Bytes(name));
  for (std::string step; std::getline(steps, step, '/');) {
    if (step == "..") {
      if (path.empty()) {
        return std::nullopt;
      }
      path.resize(path.rfind('/'));
    } else if (!step.empty() && step != ".") {
      path += "/" + step;
    }
  }
  return path.empty() ? std::nullopt : std::optional(path.substr(1));
}

}  // namespace

class OwnList::Parser {
 public:
  explicit Parser(const ListFiles& files) : files_(files) {}

  Result<OwnList> Run() {
    for (const ByteView line : kBuiltInLines) {
      KVFS_RETURN_IF_ERROR(AddPattern("Syncthing's own files", unicode::CodePoints(line)));
    }
    KVFS_RETURN_IF_ERROR(AddFile(std::string(kOwnListName)));
    return std::move(list_);
  }
  const std::string& missing() const { return missing_; }

 private:
  // NOLINTNEXTLINE(misc-no-recursion): each file is read once, and their number is limited
  Status AddFile(const std::string& path) {
    constexpr size_t kMaxFiles = 100;
    if (!included_.insert(path).second) {
      return Status::InvalidArgument(path + " is included twice");
    }
    if (included_.size() > kMaxFiles) {
      return Status::InvalidArgument("the list has more than 100 files");
    }
    const auto file = files_.find(path);
    if (file == files_.end()) {
      missing_ = path;
      return Status::NotFound(path + " does not exist");
    }
    if (!file->second.ok()) {
      return Status::InvalidArgument(path + " " + file->second.status().message());
    }
    const Bytes& text = *file->second;
    bytes_ += text.size() + 1;
    if (bytes_ > kMaxIgnoreFileBytes) {
      return Status::InvalidArgument(path + " makes the list larger than 64 KiB");
    }
    size_t number = 0;
    for (const ByteView line : LinesOfList(text)) {
      const std::string quoted = QuoteIgnoreLine(++number, line);
      if (const Status added = AddLine(path, quoted, WithoutBlanks(line)); !added.ok()) {
        return added.Annotate(path + ", " + quoted);
      }
    }
    return Status::Ok();
  }

  // NOLINTNEXTLINE(misc-no-recursion): see AddFile()
  Status AddLine(const std::string& path, const std::string& quoted, ByteView line) {
    constexpr ByteView kInclude = "#include";
    if (line.starts_with("//")) {
      return Status::Ok();
    }
    if (line.contains('\0') || !unicode::IsUtf8(line)) {
      return Status::InvalidArgument("it is not UTF-8; save the file in that encoding");
    }
    if (line.contains('\r')) {
      return Status::InvalidArgument("it has a carriage return inside; end lines with LF or CRLF");
    }
    if (line.starts_with("#escape")) {
      return Status::InvalidArgument(
          "only \\ can be the escape character; rewrite the list for it");
    }
    if (line.starts_with(kInclude)) {
      if (!seen_includes_.emplace(line).second) {
        return Status::Ok();  // Syncthing skips a line that it has seen
      }
      const ByteView name = WithoutBlanks(line.substr(std::min(line.find(' '), line.size())));
      const std::optional<std::string> included = PathBeside(path, name);
      if (name.empty() || !included.has_value()) {
        return Status::InvalidArgument("it must name a file inside the folder");
      }
      return AddFile(*included);
    }
    const std::u32string points = unicode::CodePoints(unicode::Composed(line));
    const std::u32string_view pattern = WithoutSpaces(points);
    if (pattern.empty() || pattern.starts_with(U"//")) {
      return Status::Ok();
    }
    list_.text_.append(line).append("\n");
    return AddPattern(quoted + " of " + path, pattern);
  }

  Status AddPattern(std::string quoted, std::u32string_view line) {
    Pattern pattern{.line = std::move(quoted), .glob = {}};
    // The prefixes come in any order, each once. Nothing is ever deleted for (?d).
    for (bool is_deletable = false;;) {
      if (!pattern.is_exception && SkipPrefix(U"!", &line)) {
        pattern.is_exception = true;
      } else if (!pattern.folds_case && SkipPrefix(U"(?i)", &line)) {
        pattern.folds_case = true;
      } else if (!is_deletable && SkipPrefix(U"(?d)", &line)) {
        is_deletable = true;
      } else {
        break;
      }
    }
    if (line.empty()) {
      return Status::InvalidArgument("it has no pattern");
    }
    for (const std::u32string& glob : {GlobOfLine(line), JoinedLiterals(line)}) {
      if (!glob.empty()) {
        KVFS_ASSIGN_OR_RETURN(
            pattern.glob,
            SyncthingGlob::Compile(pattern.folds_case ? unicode::Lowered(glob) : glob));
        list_.patterns_.push_back(pattern);
      }
    }
    return Status::Ok();
  }

  const ListFiles& files_;
  OwnList list_;
  std::set<std::string> included_;
  std::set<Bytes> seen_includes_;
  size_t bytes_ = 0;
  std::string missing_;
};

std::string OwnList::NextFile(const ListFiles& files) {
  Parser parser(files);
  return parser.Run().ok() ? "" : parser.missing();
}

Result<OwnList> OwnList::Parse(const ListFiles& files) { return Parser(files).Run(); }

const std::string* OwnList::Match(ByteView path) const {
  if (is_empty()) {
    return nullptr;
  }
  const Subject subject(path);
  const auto first = std::ranges::find_if(patterns_, [&subject](const Pattern& pattern) {
    return pattern.glob.Matches(subject.For(pattern.folds_case));
  });
  return first == patterns_.end() || first->is_exception ? nullptr : &first->line;
}

bool OwnList::MayExceptBelow(ByteView directory) const {
  const Subject itself(directory);
  const Subject inside(Bytes(directory) + "/");
  for (const Pattern& pattern : patterns_) {
    if (pattern.is_exception) {
      if (pattern.glob.Try(inside.For(pattern.folds_case)) != SyncthingGlob::Fit::kNever) {
        return true;
      }
    } else if (pattern.glob.Matches(itself.For(pattern.folds_case))) {
      break;  // it also matches everything below, before the later lines do
    }
  }
  return false;
}

}  // namespace kvfs::fs
