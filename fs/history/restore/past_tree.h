// PastTree: reads the filesystem as it was at one time. ENODATA means that history no longer has
// the file, and EACCES that the reader had no access to it. Borrows its arguments.
#pragma once

#include <optional>
#include <set>
#include <vector>
#include "fs/history/entries/items.h"
#include "fs/history/restore/selection.h"
#include "fs/names/namespace.h"

namespace kvfs::fs::history {

struct PastFile {
  InodeRef origin{};     // the inode that it was
  LoadedInode source{};  // the inode that holds this version now
  Xattrs xattrs{};       // only of a directory
  int64_t since = 0;
  bool is_exact = true;
  bool may_rejoin = false;  // the name was one of several, and the others may still be there

  bool is_directory() const { return origin.ino == origin.home; }
};

std::vector<Bytes> SplitPath(ByteView path);
// These add the names that the client has in a directory: all, or those of directories.
Task<Errno> AddPresentNames(client::Client* client, Ino directory, std::set<Bytes>* names);
Task<Errno> AddDirectoryNames(client::Client* client, Ino directory, std::set<Bytes>* names);
// Returns the inode that has the name now, if any.
Task<FsResult<std::optional<LoadedInode>>> FindPresent(client::Client* client, Namespace* names,
                                                       Ino directory, Bytes name);

// Where the past is read: from items, through the entries that lead back from them if any do.
struct Past {
  client::Client* client = nullptr;   // a moment, or the present
  Namespace* names = nullptr;         // on that client
  std::optional<int64_t> at{};        // how far the entries are followed
  std::optional<InodeRef> version{};  // what the path leads to, whatever its name says
  bool is_whole = true;               // false: only that version is certain, and no moment
  // Whether a path that did not exist then is known to have been deleted. Absent: ask the entries.
  std::optional<bool> was_removed{};
  // If not null, a name that did not exist stands for the file that has it here.
  Namespace* present = nullptr;
  // If it is known: the only directories in or below which the present differs.
  std::optional<std::set<Ino>> changed{};
  // An undo has both: the paths that it takes back, and the tree as their changes have left it.
  const Selection* selection = nullptr;
  const Past* after = nullptr;
  std::set<Ino> written_elsewhere{};  // of an undo: the files that another machine is writing
  // The tree for which the user has confirmed the plan. Null without moments.
  const Past* confirmed = nullptr;
};

class PastTree {
 public:
  PastTree(const Past& past, Credentials reader)
      : past_(past), client_(past.client), reader_(reader) {}

  bool MayRead(const pb::Inode& record) const { return history::MayRead(reader_, record); }

  Task<FsResult<PastFile>> Load(InodeRef ref);
  // Returns nullopt if the name did not exist.
  Task<FsResult<std::optional<PastFile>>> Find(const PastFile* directory, Bytes name);
  // Returns the root and the files along `path`, as far as they existed.
  Task<FsResult<std::vector<PastFile>>> Resolve(std::vector<Bytes> path);
  // Adds all names that the directory may have had, and returns its mtime.
  Task<FsResult<TimeSpec>> AddNames(const PastFile* directory, std::set<Bytes>* names);

 private:
  // Returns the file that has been renamed to the name since, as it was.
  Task<FsResult<std::optional<PastFile>>> FindRenamed(Ino directory, Bytes name);

  const Past past_;
  client::Client* const client_;
  const Credentials reader_;
};

}  // namespace kvfs::fs::history
