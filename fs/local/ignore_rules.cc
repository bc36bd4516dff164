#include "fs/local/ignore_rules.h"

#include <set>

#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

// Returns the line of the list that ignores a file without which there is no repository.
const std::string* MatchGitDirectory(const OwnList& own, ByteView path) {
  for (const ByteView entry : {"/HEAD", "/config", "/index", "/objects/pack", "/refs/heads"}) {
    if (const std::string* const line = own.Match(Bytes(path).append(entry))) {
      return line;
    }
  }
  return nullptr;
}

}  // namespace

bool IsAlwaysLocal(ByteView name) { return name == kOwnListName; }

const IgnorePattern* IgnoreRules::MatchShared(ByteView path, bool is_directory) const {
  const IgnorePattern* const pattern = shared.Match(path, is_directory);
  return pattern != nullptr ? pattern : last_good.Match(path, is_directory);
}

std::optional<std::string> IgnoreRules::ReasonFor(ByteView path, bool is_directory) const {
  if (path.substr(1) == kIgnoreFileName) {
    return std::nullopt;
  }
  if (IsAlwaysLocal(path.substr(1))) {
    return "the name of this machine's own list";
  }
  if (const IgnorePattern* const pattern = MatchShared(path, is_directory)) {
    return "line " + std::to_string(pattern->line) + " of .kvfsignore (" + pattern->text + ")";
  }
  const std::string* line = own.Match(path);
  if (is_directory && groups::IsGitDirectoryName(path)) {
    line = line != nullptr ? line : MatchGitDirectory(own, path);
  } else if (is_directory && line != nullptr && own.MayExceptBelow(path)) {
    line = nullptr;  // a shared file needs a shared directory
  }
  return line != nullptr ? std::optional(*line) : std::nullopt;
}

bool IgnoreRules::MayList(const Bytes& name, bool is_directory) const {
  return !own.is_empty() || IsAlwaysLocal(name) || shared.MayMatch(name, is_directory) ||
         last_good.MayMatch(name, is_directory);
}

bool IgnoreRules::KeepsGroup(const groups::DirectoryKind& kind, const std::string& path) const {
  // git does not apply a .gitignore to its own directory either.
  return kind.is_git ? MatchGitDirectory(own, path) != nullptr
                     : Lists(path + "/" + Bytes(kind.markers.front()), false);
}

IgnoreRules::Choice IgnoreRules::Choose(const std::string& path,
                                        const std::vector<Entry>& entries) const {
  std::set<Bytes> names;
  std::set<Bytes> databases;
  for (const Entry& entry : entries) {
    names.insert(entry.name);
    if (groups::MayBeDatabase(entry.mode, entry.size)) {
      databases.insert(entry.name);
    }
  }
  Choice choice{groups::KindOfDirectory(path, names), {}};
  if (choice.group != nullptr && KeepsGroup(*choice.group, path)) {
    choice.keeps_group = true;
    choice.is_local.assign(entries.size(), true);
    return choice;
  }
  for (const Entry& entry : entries) {
    if (choice.IsMember(path, entry.name)) {
      choice.is_local.push_back(false);
      continue;
    }
    const std::optional<Bytes> main = groups::MainFileOf(entry.name);
    const bool follows = S_ISREG(entry.mode) && main.has_value() && databases.contains(*main);
    choice.is_local.push_back(
        Lists(path + "/" + (follows ? *main : entry.name), S_ISDIR(entry.mode)));
  }
  return choice;
}

}  // namespace kvfs::fs
