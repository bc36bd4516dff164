// JoinKey: the key pair with which `kvfs join` asks to be admitted. It is on the disk before the
// inviting machine sees it, so that a join that is interrupted and run again gets the same place,
// and leaves no member behind that never comes (doc/design/members.md).
#pragma once

#include <functional>
#include <string>

#include "kvcore/base/status.h"
#include "tools/cluster/security.h"

namespace kvfs::tools {

class JoinKey {
 public:
  struct Parts {
    std::string data_directory;
    std::string folder;  // by which a later run finds the store; empty with --data
    std::shared_ptr<const SecretKey> encryption_key;  // may be null
    std::function<Status()> open_store;               // creates it in an empty data directory
  };

  explicit JoinKey(Parts parts) : parts_(std::move(parts)) {}

  // Returns whether an interrupted join has left its key in this store.
  static bool IsIn(const std::string& store);

  // Returns the key of an interrupted join, and else a new one.
  Result<transport::KeyPair> Obtain();
  // Durably replaces the key. Creates the store if there is none.
  Result<transport::KeyPair> Draw();
  // Removes what Draw() has made. Call it only if no machine can have admitted that key.
  Status TakeBack();
  // Removes the key, once the settings have it and no later run needs it.
  Status Forget() const;

 private:
  const Parts parts_;
  bool has_drawn_ = false;
  // What was there before the first Draw().
  bool had_directory_ = true;
  bool had_files_ = true;
  std::string remembered_store_;
};

}  // namespace kvfs::tools
