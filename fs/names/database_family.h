// DatabaseFamily: a SQLite database with its WAL or journal, for one commit to one of them.
//
// That commit rewrites the others too. Changes on two sides then always meet in the database, and
// each of its versions keeps the companions that belong to it. Not thread-safe.
#pragma once

#include "fs/model/content_keeper.h"
#include "fs/model/sqlite_format.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

class DatabaseFamily {
 public:
  // The pointers are borrowed, and only `client` is required.
  struct Parts {
    client::Client* client = nullptr;
    ConflictHandler* conflicts = nullptr;
    ContentKeeper* contents = nullptr;
    Freshness freshness = Freshness::kNow;
  };
  struct Member {
    LoadedInode inode;
    Bytes content{};  // the item c/<ino>
  };
  enum class Event : uint8_t { kWrite, kOther };

  explicit DatabaseFamily(const Parts& parts) : parts_(parts) {}

  // Reads the other members. `head` is what the commit writes at the start of `file`, if anything.
  // Reads nothing for an ordinary file. Fails with kUnresolved if a member stays in conflict.
  Task<Errno> Load(const pb::Inode* file, Bytes head);
  // The database, if the file is one of its companions.
  std::optional<InodeRef> database() const;

  // Updates the file's new record, and returns the other members to be committed with it.
  std::vector<Member> Stamp(Event event, pb::Inode* file);
  // The same for a change other than a write. Adds the other members to `changes`.
  void Stamp(pb::Inode* file, ChangeSet* changes);

 private:
  // Both return nullopt unless there is a regular file with a name.
  Task<FsResult<std::optional<Member>>> Read(InodeRef ref) const;
  Task<FsResult<std::optional<Member>>> Find(Ino directory, Bytes name) const;
  Task<Errno> LoadDatabase(Ino directory, Bytes name, bool is_certain);
  Task<Errno> LoadCompanions(const pb::Inode* database, Ino skipped);

  const Parts parts_;
  bool is_family_ = false;
  client::HybridTime content_time_ = 0;  // of the file, before the commit
  std::optional<Member> database_;
  std::vector<Member> companions_;  // other than the file; none is empty
};

}  // namespace kvfs::fs
