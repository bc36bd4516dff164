// Quotas: limits on what lies below a directory, and how much does.
//
// The item `quota` of the directory has both. A mount counts what it changes, adds that to the item
// every few seconds, and sees then what other mounts have added: until that, they do not know of
// each other. What a daemon that dies had not added is found by counting anew (SetQuota).
//
// Owned by the Vfs; borrows the client. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>

#include "fs/model/change_set.h"
#include "fs/model/quota_meter.h"
#include "kvcore/api/client.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

struct QuotaState {
  uint64_t limit_bytes = 0;  // 0: none
  uint64_t limit_files = 0;
  uint64_t used_bytes = 0;
  uint64_t used_files = 0;
};

class Quotas final : public QuotaMeter {
 public:
  Quotas(client::Client* client, env::Clock* clock) : client_(client), clock_(clock) {}

  Task<Errno> Admit(Ino project, uint64_t bytes, uint64_t files) override;
  void Note(Ino project, int64_t bytes, int64_t files) override;
  // Adds what was counted here to the items. To be called every few seconds, and last of all.
  Task<Errno> Flush();
  // Of the directory: what is known, and what was counted here and not added yet. Somebody counts
  // anew.
  void Forget(Ino project);
  // Of a directory that has one, what is counted here included.
  Task<FsResult<std::optional<QuotaState>>> Get(Ino directory);

 private:
  struct Known {
    std::optional<pb::Quota> item;
    int64_t read_at_micros = 0;
    int64_t bytes = 0;  // counted here and not in the item yet
    int64_t files = 0;
  };

  static bool Fits(const Known& known, uint64_t bytes, uint64_t files);
  // Reads the item; adds `bytes` and `files` to it, if they are something.
  Task<Errno> Refresh(Ino project, int64_t bytes, int64_t files);

  client::Client* const client_;
  env::Clock* const clock_;
  std::mutex mutex_;  // guards the next
  std::map<Ino, Known> known_;
};

// Has everything below the directory count for its quota, or (`limits` empty) for that of the one
// above it, and counts it; directories below with quotas of their own, and realms, stay as they
// are. Nobody may change the tree meanwhile.
Task<FsResult<QuotaState>> SetQuota(client::Client* client, Ino directory,
                                    std::optional<QuotaState> limits);

// The part of SetQuota that marks and counts the inodes. `first` is committed with the directory.
Task<FsResult<QuotaState>> AssignQuota(client::Client* client, Ino directory, bool has_own,
                                       ChangeSet first);

}  // namespace kvfs::fs
