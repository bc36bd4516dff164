#include "tools/import/home_survey.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <map>

#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/import/local_files.h"

namespace kvfs::tools {
namespace {

using Entries = std::vector<fs::IgnoreRules::Entry>;

bool HasEntry(const std::string& path) {
  DirectoryEntry entry{.directory = AT_FDCWD, .name = path};
  const int error = Stat(&entry);
  return error != ENOENT && error != ENOTDIR;
}

// The mount follows no symbolic link to a list, so neither does this. The errors follow its name.
Result<Bytes> ReadListFile(const std::string& folder, const std::string& name) {
  DirectoryEntry file{.directory = AT_FDCWD, .name = folder + "/" + name};
  if (const int error = Stat(&file); error != 0) {
    return ErrnoStatus("cannot be read", error);
  }
  const Result<std::string> resolved = ResolvedPath(file.name);
  if (!S_ISREG(file.attr.st_mode) || !resolved.ok() || *resolved != file.name) {
    return Status::InvalidArgument("is not a regular file; put a copy in the place of a link");
  }
  if (static_cast<uint64_t>(file.attr.st_size) > fs::kMaxIgnoreFileBytes) {
    return Status::InvalidArgument("is larger than 64 KiB");
  }
  return ReadWholeFile(file.name);
}

// Returns the text of a .kvfsignore that has no error.
Result<Bytes> ReadSharedList(const std::string& folder, const std::string& name) {
  const Result<Bytes> text = ReadListFile(folder, name);
  if (!text.ok()) {
    return Status::InvalidArgument(name + " " + text.status().message());
  }
  if (const fs::IgnoreList list = fs::ParseIgnoreList(*text); !list.errors.empty()) {
    return Status::InvalidArgument(name + ": " + list.errors.front());
  }
  return text;
}

class Surveyor {
 public:
  Surveyor(const std::string& folder, const fs::IgnoreRules& rules)
      : folder_(folder), rules_(rules) {}

  HomeSurvey Run() {
    VisitShared("", rules_);
    return std::move(survey_);
  }

 private:
  Entries List(const std::string& path) const {
    const env::posix::UniqueFd directory = OpenQuietly(AT_FDCWD, folder_ + path, O_DIRECTORY);
    std::vector<std::string> names;
    Entries entries;
    if (directory.valid() && ListNames(directory.get(), &names) == 0) {
      for (const std::string& name : names) {
        if (DirectoryEntry entry{directory.get(), name}; Stat(&entry) == 0) {
          entries.push_back({name, entry.attr.st_mode, static_cast<uint64_t>(entry.attr.st_size)});
        }
      }
    }
    return entries;
  }

  bool IsReadable(const std::string& path, uint32_t mode) const {
    const int needed = S_ISDIR(mode) ? R_OK | X_OK : R_OK;
    return !(S_ISDIR(mode) || S_ISREG(mode)) ||
           faccessat(AT_FDCWD, (folder_ + path).c_str(), needed, AT_EACCESS) == 0;
  }

  // Returns a line of .stignore that matches one of the entries or something below it, or null.
  // NOLINTNEXTLINE(misc-no-recursion): the length of a path limits the depth
  const std::string* MatchAny(const std::string& path, const Entries& entries) const {
    for (const fs::IgnoreRules::Entry& entry : entries) {
      const std::string below = path + "/" + entry.name;
      const std::string* line = rules_.own->Match(below);
      if (line == nullptr && S_ISDIR(entry.mode)) {
        line = MatchAny(below, List(below));
      }
      if (line != nullptr) {
        return line;
      }
    }
    return nullptr;
  }

  // Notes what cannot be read at and below a path that stays at home.
  // NOLINTNEXTLINE(misc-no-recursion): the length of a path limits the depth
  void VisitHome(const std::string& path, uint32_t mode) {
    if (!IsReadable(path, mode)) {
      survey_.unreadable.push_back(path);
      return;
    }
    if (!S_ISDIR(mode)) {
      return;
    }
    const size_t before = survey_.unreadable.size();
    std::set<Bytes> names;
    for (const fs::IgnoreRules::Entry& entry : List(path)) {
      VisitHome(path + "/" + entry.name, entry.mode);
      names.insert(entry.name);
    }
    // A part of a group is of no use.
    if (survey_.unreadable.size() > before && fs::groups::KindOfDirectory(path, names) != nullptr) {
      survey_.unreadable.resize(before);
      survey_.unreadable.push_back(path);
    }
  }

  void Keep(const std::string& path, const Entries& entries, const std::string* split_by) {
    HomeSurvey::Item item{.paths = {}, .split_by = split_by != nullptr ? *split_by : ""};
    for (const fs::IgnoreRules::Entry& entry : entries) {
      item.paths.push_back(path + "/" + entry.name);
      VisitHome(item.paths.back(), entry.mode);
    }
    survey_.items.push_back(std::move(item));
  }

  void KeepGroup(const std::string& path, Entries entries, const std::string* line) {
    if (path.empty()) {
      std::erase_if(entries, [](const auto& entry) { return entry.name == fs::kIgnoreFileName; });
      Keep(path, entries, line);
      return;
    }
    const size_t slash = path.rfind('/');
    Keep(path.substr(0, slash), {{path.substr(slash + 1), S_IFDIR}}, line);
  }

  // Returns the entries by their main file, which comes first.
  static std::map<Bytes, std::vector<size_t>> FileGroups(const Entries& entries) {
    std::map<Bytes, std::vector<size_t>> groups;
    for (size_t i = 0; i < entries.size(); ++i) {
      groups[entries[i].name] = {i};
    }
    for (size_t i = 0; i < entries.size(); ++i) {
      const auto main = groups.find(fs::groups::MainFileOf(entries[i].name).value_or(""));
      if (main == groups.end() || !S_ISREG(entries[i].mode)) {
        continue;
      }
      const fs::IgnoreRules::Entry& database = entries[main->second.front()];
      if (fs::groups::MayBeDatabase(database.mode, database.size)) {
        main->second.push_back(i);
        groups.erase(entries[i].name);
      }
    }
    return groups;
  }

  fs::IgnoreRules WithListIn(const std::string& path, const fs::IgnoreRules& outer) {
    const Result<Bytes> text =
        ReadSharedList(folder_, path.substr(1) + "/" + Bytes(fs::kIgnoreFileName));
    if (!text.ok()) {
      survey_.inner_error = survey_.inner_error.ok() ? text.status() : survey_.inner_error;
      return outer;
    }
    survey_.inner_text += path + '\0' + *text + '\0';
    return outer.WithList(path, fs::ParseIgnoreList(*text));
  }

  // NOLINTNEXTLINE(misc-no-recursion): the length of a path limits the depth
  void VisitShared(const std::string& path, const fs::IgnoreRules& outer) {
    const Entries entries = List(path);
    const bool has_list = !path.empty() && std::ranges::contains(entries, fs::kIgnoreFileName,
                                                                 &fs::IgnoreRules::Entry::name);
    const fs::IgnoreRules rules = has_list ? WithListIn(path, outer) : outer;
    const fs::IgnoreRules::Choice choice = rules.Choose(path, entries);
    Entries of_group = entries;
    std::erase_if(of_group, [&](const auto& entry) { return !choice.IsMember(path, entry.name); });
    const std::string* const split_by = rules_.own->is_empty() ? nullptr : MatchAny(path, of_group);
    if (choice.keeps_group || split_by != nullptr) {
      KeepGroup(path, entries, split_by);
      return;
    }
    for (const auto& [name, indexes] : FileGroups(entries)) {
      if (choice.IsMember(path, name)) {
        continue;
      }
      Entries members;
      const std::string* line = nullptr;
      size_t matched = 0;
      for (const size_t index : indexes) {
        members.push_back(entries[index]);
        if (const std::string* match = rules_.own->Match(path + "/" + entries[index].name)) {
          line = match;
          ++matched;
        }
      }
      const std::string below = path + "/" + name;
      const uint32_t mode = members.front().mode;
      const bool is_split = matched > 0 && matched < members.size();
      if (choice.is_local[indexes.front()] || is_split ||
          (line != nullptr && !IsReadable(below, mode))) {
        Keep(path, members, is_split ? line : nullptr);
      } else if (S_ISDIR(mode)) {
        VisitShared(below, rules);
      }
    }
  }

  const std::string& folder_;
  const fs::IgnoreRules& rules_;
  HomeSurvey survey_;
};

}  // namespace

Result<FolderLists> ReadFolderLists(const std::string& folder, bool is_root) {
  FolderLists lists;
  if (const std::string name(fs::kIgnoreFileName); HasEntry(folder + "/" + name)) {
    KVFS_ASSIGN_OR_RETURN(lists.shared_text, ReadSharedList(folder, name));
    lists.rules = lists.rules.WithList("", fs::ParseIgnoreList(lists.shared_text));
  }
  if (std::string name(fs::kOwnListName); is_root && HasEntry(folder + "/" + name)) {
    fs::ListFiles files;
    for (; !name.empty(); name = fs::OwnList::NextFile(files)) {
      files.emplace(name, ReadListFile(folder, name));
    }
    lists.rules.own = std::make_shared<fs::MachineList>(fs::OwnList::Parse(files));
    if (const std::string& error = lists.rules.own->present.error(); !error.empty()) {
      return Status::InvalidArgument(error);
    }
  }
  HomeSurvey survey = SurveyHome(folder, lists.rules);
  KVFS_RETURN_IF_ERROR(survey.inner_error);
  lists.inner_text = std::move(survey.inner_text);
  return lists;
}

HomeSurvey SurveyHome(const std::string& folder, const fs::IgnoreRules& rules) {
  return Surveyor(folder, rules).Run();
}

}  // namespace kvfs::tools
