// IgnoreRules: what the lists that apply in one directory say of new names, for a group as a whole
// (doc/design/local-paths.md). Paths begin at the root, with a slash. Pure.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fs/local/ignore_list.h"
#include "fs/local/own_list.h"
#include "fs/model/groups.h"

namespace kvfs::fs {

// Whether the name in the root is machine-local without any list.
bool IsAlwaysLocal(ByteView name);

// One `.kvfsignore`.
struct SharedList {
  IgnoreList present;
  IgnoreList last_good{};  // holds too while `present` has errors; else it is empty
};

// The same for `.stignore`.
struct MachineList {
  OwnList present;
  OwnList last_good{};

  bool is_empty() const { return present.is_empty() && last_good.is_empty(); }
  const std::string* Match(ByteView path) const;
};

struct IgnoreRules {
  struct Level {
    size_t depth = 0;  // of the list's directory; the root has 0
    std::shared_ptr<const SharedList> list;
  };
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

  std::vector<Level> shared;  // the outermost first
  std::shared_ptr<const MachineList> own = std::make_shared<MachineList>();

  // Returns the rules for a directory at or below this one that has `list`.
  IgnoreRules WithList(ByteView directory, IgnoreList list) const;
  // Returns the line of a `.kvfsignore` that matches. Each list decides alone, so a `!` undoes only
  // the lines of its own.
  std::optional<std::string> MatchShared(ByteView path, bool is_directory) const;
  bool MayMatchShared(const Bytes& name, bool is_directory) const;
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
