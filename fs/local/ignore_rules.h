// IgnoreRules: what a machine's two lists say of new names, for a group as a whole
// (doc/design/local-paths.md). Paths begin at the root, with a slash. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "fs/local/ignore_list.h"
#include "fs/local/own_list.h"
#include "fs/model/groups.h"

namespace kvfs::fs {

// Whether the name in the root is machine-local without any list.
bool IsAlwaysLocal(ByteView name);

struct IgnoreRules {
  struct Entry {
    Bytes name;
    uint32_t mode = 0;
    uint64_t size = 0;
  };
  struct Choice {
    const groups::DirectoryKind* group = nullptr;  // if so, its members are on one side
    std::vector<bool> is_local;                    // parallel to the entries
    bool keeps_group = false;                      // and so all entries are local

    bool IsMember(ByteView directory, ByteView name) const {
      return group != nullptr && group->HasMember(directory, name);
    }
  };

  IgnoreList shared;
  IgnoreList last_good;  // holds too while `shared` has errors; else it is empty
  OwnList own;
  std::string own_error;  // if so, `own` is the last good list

  // Returns the line of `.kvfsignore` that matches, or null.
  const IgnorePattern* MatchShared(ByteView path, bool is_directory) const;
  // Returns the line that makes the name local, unless a group decides, as "line 3 of ...".
  std::optional<std::string> ReasonFor(ByteView path, bool is_directory) const;
  bool Lists(ByteView path, bool is_directory) const {
    return ReasonFor(path, is_directory).has_value();
  }
  // Returns false if Lists() is false for this name in every directory.
  bool MayList(const Bytes& name, bool is_directory) const;
  // Whether a new directory group at `path` is local.
  bool KeepsGroup(const groups::DirectoryKind& kind, const std::string& path) const;
  // Chooses for all entries of a new shared directory, which does not lie in a group.
  Choice Choose(const std::string& path, const std::vector<Entry>& entries) const;
};

}  // namespace kvfs::fs
