// Finds what a folder's ignore lists keep on this machine, before the folder is copied into a mount
// (doc/design/local-paths.md). Paths begin at the folder, with a slash.
#pragma once

#include <string>
#include <vector>

#include "fs/local/ignore_rules.h"

namespace kvfs::tools {

struct FolderLists {
  fs::IgnoreRules rules;
  std::string shared_text;  // of .kvfsignore

  bool is_empty() const { return shared_text.empty() && rules.own.is_empty(); }
};

struct HomeSurvey {
  // Entries of one directory that stay together: a file, a tree, or the files of a database.
  struct Item {
    std::vector<std::string> paths;
    std::string split_by{};  // the line of .stignore, if that matches only a part of them
  };

  std::vector<Item> items;
  std::vector<std::string> unreadable;  // they are ignored, and cannot be copied
};

// Fails, with the line and the reason, unless both lists can be obeyed exactly.
Result<FolderLists> ReadFolderLists(const std::string& folder);
// Passes over a shared directory that it cannot read; the import reports that.
HomeSurvey SurveyHome(const std::string& folder, const fs::IgnoreRules& rules);

}  // namespace kvfs::tools
