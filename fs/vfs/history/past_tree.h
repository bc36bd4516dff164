// PastTree: reads the filesystem as it was at one time. ENODATA means that history no longer has
// the file, and EACCES that the reader had no access to it. Borrows its arguments.
#pragma once

#include <optional>
#include <set>
#include <vector>
#include "fs/meta/history/items.h"
#include "fs/meta/namespace/namespace.h"

namespace kvfs::fs::history {

// Of the walks through a tree, which recurse.
inline constexpr size_t kMaxDepth = 512;

struct PastFile {
  InodeRef origin{};     // the inode that it was
  LoadedInode source{};  // the inode that holds this version now
  Xattrs xattrs{};       // only of a directory
  int64_t since = 0;
  bool is_exact = true;
  bool was_unlinked = false;  // from this name

  bool is_directory() const { return origin.ino == origin.home; }
};

std::vector<Bytes> SplitPath(ByteView path);
// Adds the present names in a directory.
Task<Errno> AddPresentNames(client::Client* client, Ino directory, std::set<Bytes>* names);
// Returns the inode that has the name now, if any.
Task<FsResult<std::optional<LoadedInode>>> FindPresent(client::Client* client, Namespace* names,
                                                       Ino directory, Bytes name);

class PastTree {
 public:
  PastTree(client::Client* client, Namespace* names, Credentials reader, int64_t at)
      : client_(client), names_(names), reader_(reader), at_(at) {}

  // Whether the mode certainly lets the reader read the file, or list and enter the directory.
  bool MayRead(const pb::Inode& record) const;

  Task<FsResult<PastFile>> Load(InodeRef ref);
  // Returns nullopt if the name did not exist.
  Task<FsResult<std::optional<PastFile>>> Find(const PastFile* directory, Bytes name);
  // Returns the root and the files along `path`, as far as they existed. A name that did not exist
  // stands for the file that has been renamed to it since.
  Task<FsResult<std::vector<PastFile>>> Resolve(std::vector<Bytes> path);
  // Adds all names that the directory may have had, and returns its mtime.
  Task<FsResult<TimeSpec>> AddNames(const PastFile* directory, std::set<Bytes>* names);

 private:
  client::Client* const client_;
  Namespace* const names_;
  const Credentials reader_;
  const int64_t at_;
};

}  // namespace kvfs::fs::history
