#include "fs/local/ignore_rules.h"

#include <algorithm>
#include <cassert>
#include <format>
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

const std::string* MatchOwn(const OwnList& own, ByteView path, bool is_directory) {
  const std::string* const line = own.Match(path);
  if (is_directory && groups::IsGitDirectoryName(path)) {
    return line != nullptr ? line : MatchGitDirectory(own, path);
  }
  // A shared file needs a shared directory.
  return is_directory && line != nullptr && own.MayExceptBelow(path) ? nullptr : line;
}

// Returns the length of the first `depth` names of the path, which keeps at least its last one.
size_t LengthOfTop(ByteView path, size_t depth) {
  size_t length = 0;
  for (; depth > 0 && path.find('/', length + 1) != ByteView::npos; --depth) {
    length = path.find('/', length + 1);
  }
  return length;
}

}  // namespace

bool IsAlwaysLocal(ByteView name) { return name == kOwnListName; }

const std::string* MachineList::Match(ByteView path) const {
  const std::string* const line = present.Match(path);
  return line != nullptr ? line : last_good.Match(path);
}

IgnoreRules IgnoreRules::WithList(ByteView directory, IgnoreList list) const {
  const auto depth = static_cast<size_t>(std::ranges::count(directory, '/'));
  assert((shared.empty() || shared.back().depth < depth) && "a directory has one list");
  IgnoreRules below = *this;
  below.shared.push_back({depth, std::make_shared<SharedList>(std::move(list))});
  return below;
}

std::optional<std::string> IgnoreRules::MatchShared(ByteView path, bool is_directory) const {
  for (const auto& [depth, list] : shared) {
    const size_t top = LengthOfTop(path, depth);
    for (const IgnoreList* const version : {&list->present, &list->last_good}) {
      if (const IgnorePattern* const pattern = version->Match(path.substr(top), is_directory)) {
        return std::format("line {} of {}{} ({})", pattern->line, path.substr(1, top),
                           kIgnoreFileName, pattern->text);
      }
    }
  }
  return std::nullopt;
}

bool IgnoreRules::MayMatchShared(const Bytes& name, bool is_directory) const {
  return std::ranges::any_of(shared, [&](const Level& level) {
    return level.list->present.MayMatch(name, is_directory) ||
           level.list->last_good.MayMatch(name, is_directory);
  });
}

std::optional<std::string> IgnoreRules::ReasonFor(ByteView path, bool is_directory) const {
  if (path.substr(1) == kIgnoreFileName) {
    return std::nullopt;
  }
  if (IsAlwaysLocal(path.substr(1))) {
    return "the name of this machine's own list";
  }
  if (std::optional<std::string> line = MatchShared(path, is_directory)) {
    return line;
  }
  for (const OwnList* const version : {&own->present, &own->last_good}) {
    if (const std::string* const line = MatchOwn(*version, path, is_directory)) {
      return *line;
    }
  }
  return std::nullopt;
}

bool IgnoreRules::MayList(const Bytes& name, bool is_directory) const {
  return !own->is_empty() || IsAlwaysLocal(name) || MayMatchShared(name, is_directory);
}

bool IgnoreRules::KeepsGroup(const groups::DirectoryKind& kind, const std::string& path) const {
  // git does not apply a .gitignore to its own directory either.
  if (kind.is_git) {
    return MatchGitDirectory(own->present, path) != nullptr ||
           MatchGitDirectory(own->last_good, path) != nullptr;
  }
  return Lists(path + "/" + Bytes(kind.markers.front()), false);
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
