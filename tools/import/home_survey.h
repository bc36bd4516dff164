// Finds what a folder's ignore lists keep on this machine, before the folder is copied into a mount
// (doc/design/local-paths.md). Paths begin at the folder, with a slash.
#pragma once

#include <string>
#include <vector>

#include "fs/local/ignore_rules.h"

namespace kvfs::tools {

struct FolderLists {
  fs::IgnoreRules rules;
  std::string shared_text;  // of the top .kvfsignore
  std::string inner_text;   // the paths and texts of those below it

  bool is_empty() const {
    return shared_text.empty() && inner_text.empty() && rules.own->is_empty();
  }
};

struct HomeSurvey {
  // Entries of one directory that stay together: a file, a tree, or the files of a database.
  struct Item {
    std::vector<std::string> paths;
    std::string split_by{};  // the line of .stignore, if that matches only a part of them
  };

  std::vector<Item> items;
  std::vector<std::string> unreadable;  // they are ignored, and cannot be copied
  std::string inner_text;               // as in FolderLists
  Status inner_error;                   // of the first of these lists that cannot be obeyed exactly
};

// Fails, with the line and the reason, unless all lists can be obeyed exactly. A .stignore counts
// only in a folder that becomes the root of the mount.
Result<FolderLists> ReadFolderLists(const std::string& folder, bool is_root = true);
// `rules` are those at the top. Passes over a shared directory that it cannot read; the import
// reports that.
HomeSurvey SurveyHome(const std::string& folder, const fs::IgnoreRules& rules);

}  // namespace kvfs::tools
