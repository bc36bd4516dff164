// Realms: subtrees that keys can be limited to (doc/operations/keys.md). Everything in one says so,
// in its record and under its partition key; what is made there inherits it, and nothing is renamed
// or linked across the border.
#pragma once

#include <string>
#include <vector>

#include "fs/model/inode_store.h"
#include "kvcore/api/client.h"

namespace kvfs::fs {

// Why a subtree cannot be a realm, for people. None: it is one now.
struct RealmReport {
  std::vector<std::string> reasons;  // at most kMostReasons
  bool has_more = false;

  static constexpr size_t kMostReasons = 10;
};

// Makes the directory the topmost one of a realm, with all that is below it. A file that was born
// outside, or has a name there, is a reason against it: its records would be of two realms. Others
// may change the tree meanwhile. Interrupted, it is to be done again. ETIMEDOUT: not all homes of a
// directory answer; one that does not know would go on letting nobody in, or would write without a
// majority what says nothing of the realm.
Task<FsResult<RealmReport>> MakeRealm(client::Client* client, Ino directory);

}  // namespace kvfs::fs
