// SessionLog: the file in which a mount records where its writes are, so that the next process on
// the same data directory does not go back behind them (doc/formats/session.md).
//
// Borrows the file system. Not thread-safe, except for SyncJob::Run.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/env/file_system.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/model/epoch.h"
#include "kvcore/model/types.h"

namespace kvfs::client {

inline constexpr char kSessionLogName[] = "kvfs.session";
// Takes its place where the tree is derived.
inline constexpr char kSeenLogName[] = "kvfs.seen";

// A change of the key's pin or, if `written` is set, the state that the client's writes left.
struct SessionRecord {
  Bytes pk{};
  env::NodeId holder = 0;          // 0 removes the pin
  replication::OpId write{};       // acknowledged by the holder; session 0 if there is none
  replication::PkState written{};  // of the trunk

  bool operator==(const SessionRecord&) const = default;
};

class SessionLog {
 public:
  // Makes the records durable that were appended before the job was created.
  struct SyncJob {
    env::FileSystem* files = nullptr;
    std::string directory;
    std::shared_ptr<env::WritableFile> file;

    Status Run() const;
  };

  // Records that were written for another `cluster` read as damaged.
  SessionLog(env::FileSystem* files, std::string directory, uint32_t cluster,
             const char* name = kSessionLogName);

  // Returns the records up to the first torn or damaged one; none if there is no file. Call it
  // before the first Append.
  Result<std::vector<SessionRecord>> Load();
  // The record survives the process when this returns, and a power loss after a SyncJob.
  Status Append(const SessionRecord& record);
  // Replaces all records, atomically. Without records it removes the file.
  Status Rewrite(const std::vector<SessionRecord>& records);
  SyncJob PrepareSync() const { return {files_, directory_, file_}; }

  size_t records() const { return records_; }

 private:
  env::FileSystem* const files_;
  const std::string directory_;
  const std::string path_;
  const uint32_t cluster_;
  std::shared_ptr<env::WritableFile> file_;  // null until the next Append
  uint64_t size_ = 0;                        // end of the last intact record
  size_t records_ = 0;
};

}  // namespace kvfs::client
