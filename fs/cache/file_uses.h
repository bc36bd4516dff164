// FileUses: notes which files this machine uses, and passes that on to the file that takes the name
// of one, so that the cache follows a path through saves. A file is *kept* once all of it was here:
// its new versions are fetched until it is evicted. Borrows its arguments. Thread-safe.
#pragma once

#include <set>
#include <vector>

#include "fs/cache/pin_moves.h"
#include "fs/model/inode_store.h"
#include "kvcore/api/content_cache.h"
#include "kvcore/env/clock.h"

namespace kvfs::fs {

// What one commit, or one record of another machine, has done to names and regular files.
struct TreeEdits {
  std::vector<NameChange> names;
  std::vector<pb::Inode> files;
  std::vector<NameChange> removed_directories;  // each with the name that it had
  std::set<Ino> made_directories;
};

class FileUses {
 public:
  FileUses(client::Client* client, env::Clock* clock);

  // Counts the open of a file that is kept and was opened a moment ago. Returns false, and does
  // nothing, for any other.
  bool NoteReopen(Ino ino);
  Status NoteOpen(const pb::Inode& file);
  // Keeps the file if reads have brought all of it here since its last open.
  Status KeepIfWhole(const pb::Inode& file);
  // Follows a commit of this machine.
  void FollowOwn(const TreeEdits& edits, const client::Commit& commit);
  // Follows another machine's record, while the chunks that it has replaced are still here. Appends
  // the kept files that may lack content now.
  Status FollowForeign(const TreeEdits& edits, std::vector<InodeRef>* to_fetch);
  // Keeps `file` if the file that has or had the name `former` was kept. Returns whether that is
  // new.
  bool Inherit(const NameChange& former, InodeRef file);

  bool IsKept(Ino ino) const { return UseOf(ino).is_kept; }
  // Does the same, but first gives up a file that is larger than the cache.
  bool KeepsIfItFits(const pb::Inode& file);
  void StopKeeping(Ino ino);

 private:
  using Use = client::ContentCache::Use;

  Use UseOf(uint64_t key) const { return cache_->UseOf(key).value_or(Use()); }
  void Touch(Ino ino, Use use);
  // Returns the number under which the table has the use of a name that is vacant.
  uint64_t KeyOf(const NameChange& name) const;
  // Leaves the uses of files at the names that they have lost, and gives them to new holders.
  void PassOn(const TreeEdits& edits, bool passes_keeping);

  client::Client* const client_;
  client::ContentCache* const cache_;
  env::Clock* const clock_;
};

}  // namespace kvfs::fs
