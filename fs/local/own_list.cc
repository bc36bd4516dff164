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

// Returns the character that a line `#escape=CHARACTER` chooses.
Result<Bytes> EscapeChosenBy(ByteView setting) {
  setting = WithoutBlanks(setting);
  const ByteView escape = setting.starts_with('=') ? WithoutBlanks(setting.substr(1)) : ByteView();
  if (unicode::CodePoints(escape).size() != 1) {
    return Status::InvalidArgument("it must name one character, as in #escape=|");
  }
  return Bytes(escape);
}

Bytes WithAllReplaced(Bytes text, ByteView from, ByteView to) {
  for (size_t at = text.find(from); at != Bytes::npos; at = text.find(from, at + to.size())) {
    text.replace(at, from.size(), to);
  }
  return text;
}

// As in Syncthing on Linux, a backslash still escapes, and two escapes stand for the chosen one.
Bytes WithBackslashes(ByteView line, const Bytes& escape) {
  return WithAllReplaced(WithAllReplaced(Bytes(line), escape, "\\"), "\\\\", "\\" + escape);
}

}  // namespace

class OwnList::Parser {
 public:
  explicit Parser(const ListFiles& files) : files_(files) {}

  OwnList Run() {
    for (const ByteView line : kBuiltInLines) {
      Note(AddPattern("Syncthing's own files", unicode::CodePoints(line)));
    }
    Note(AddFile(std::string(kOwnListName)));
    return std::move(list_);
  }
  const std::string& missing() const { return missing_; }

 private:
  // The file that is being read.
  struct File {
    std::string path;
    std::optional<Bytes> escape{};
    bool has_patterns = false;
  };

  void Note(const Status& added) {
    if (list_.error_.empty()) {
      list_.error_ = added.message();
    }
  }

  // NOLINTNEXTLINE(misc-no-recursion): each file is read once, and their number is limited
  Status AddFile(const std::string& path) {
    constexpr size_t kMaxFiles = 100;
    if (!included_.insert(path).second) {
      return Status::InvalidArgument(path + " is included twice");
    }
    if (included_.size() > kMaxFiles) {
      return Status::InvalidArgument("the list has more than 100 files");
    }
    const auto found = files_.find(path);
    if (found == files_.end()) {
      missing_ = missing_.empty() ? path : missing_;
      return Status::NotFound(path + " does not exist");
    }
    if (!found->second.ok()) {
      return Status::InvalidArgument(path + " " + found->second.status().message());
    }
    const ListText readable = ReadableTextOf(*found->second);
    if (!readable.error.empty()) {
      Note(Status::InvalidArgument(path + " " + readable.error));
    }
    bytes_ += readable.text.size();
    if (bytes_ > kMaxIgnoreFileBytes) {
      return Status::InvalidArgument(path + " makes the list larger than 64 KiB");
    }
    File file{.path = path};
    size_t number = 0;
    for (const ByteView line : LinesOfList(readable.text)) {
      const std::string quoted = QuoteIgnoreLine(++number, line);
      if (const Status added = AddLine(&file, quoted, WithoutBlanks(line)); !added.ok()) {
        Note(added.Annotate(path + ", " + quoted));
      }
    }
    return Status::Ok();
  }

  // NOLINTNEXTLINE(misc-no-recursion): see AddFile()
  Status AddLine(File* file, const std::string& quoted, ByteView written) {
    constexpr ByteView kEscape = "#escape";
    constexpr ByteView kInclude = "#include";
    if (written.starts_with("//")) {
      return Status::Ok();
    }
    if (!unicode::IsUtf8(written)) {
      return Status::InvalidArgument("it is not UTF-8; save the file in that encoding");
    }
    if (written.contains('\r')) {
      return Status::InvalidArgument("it has a carriage return inside; end lines with LF or CRLF");
    }
    if (written.starts_with(kEscape)) {
      if (file->escape.has_value() || file->has_patterns) {
        return Status::InvalidArgument("a file can have one such line, before its patterns");
      }
      KVFS_ASSIGN_OR_RETURN(file->escape, EscapeChosenBy(written.substr(kEscape.size())));
      return Status::Ok();
    }
    const Bytes rewritten = WithBackslashes(written, file->escape.value_or("\\"));
    const ByteView line = rewritten;
    const std::string& path = file->path;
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
    file->has_patterns = true;
    KVFS_RETURN_IF_ERROR(AddPattern(quoted + " of " + path, pattern));
    list_.text_.append(line).append("\n");
    return Status::Ok();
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
  parser.Run();
  return parser.missing();
}

OwnList OwnList::Parse(const ListFiles& files) { return Parser(files).Run(); }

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
