// SuperJournals: keeps SQLite from discarding a journal that only another machine can interpret.
//
// In a transaction over several databases, each journal holds the absolute path of a super-journal,
// whose removal is the commit. Where that path leads nowhere, SQLite takes an interrupted
// transaction for committed and deletes the journal, which leaves the database half written.
//
// Owned by the Vfs; borrows its arguments. Thread-safe.
#pragma once

#include <atomic>
#include "fs/mount/vfs.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

class SuperJournals {
 public:
  SuperJournals(const VfsOptions* options, client::Client* client, Namespace* names,
                FileManager* files)
      : options_(options), client_(client), names_(names), files_(files) {}

  // Precedes an open for writing, which SQLite needs to recover. Returns EBUSY, and logs what to
  // do, if the file is such a journal. Reading it stays possible, for backups.
  Task<Errno> CheckWritable(const LoadedInode* file);

 private:
  // Returns the path that a hot journal names, or "".
  Task<FsResult<Bytes>> ReadPath(const LoadedInode* journal);
  // Whether the filesystem has this path, which starts at its root.
  Task<FsResult<bool>> Exists(Bytes path);
  // Whether the absolute path is beside a database in this mount, and so means the same here.
  Task<FsResult<bool>> IsInThisMount(Bytes path);
  // Returns the mount point under which the absolute path leads to a file of this filesystem. The
  // name of a super-journal is random, so no other file has it.
  Task<FsResult<std::optional<Bytes>>> FindMountPoint(Bytes path);

  const VfsOptions* const options_;
  client::Client* const client_;
  Namespace* const names_;
  FileManager* const files_;
  std::atomic<Ino> last_refused_{0};  // programs retry; one line in the log is enough
};

}  // namespace kvfs::fs
