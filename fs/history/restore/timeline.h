// Chooses among history entries the one that held at a given time. Pure.
#pragma once

#include <optional>
#include "fs/history/entries/items.h"

namespace kvfs::fs::history {

struct Choice {
  const Entry* entry = nullptr;  // null: the present state
  bool is_exact = true;          // false: the state of that time was thinned out
};

// Returns what a name led to at `at`, or nullopt if it did not exist. `born` is of the inode that
// has the name now.
std::optional<Choice> ChooseName(const Entries& entries, std::optional<int64_t> born, int64_t at);

// Returns an inode's version at `at`, or nullopt if none is left. `since` is of its present one.
std::optional<Choice> ChooseVersion(const Entries& entries, std::optional<int64_t> since,
                                    int64_t at);

}  // namespace kvfs::fs::history
