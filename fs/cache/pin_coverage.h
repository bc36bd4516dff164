// PinCoverage: which inodes of a tree the pins cover. Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>

#include "fs/cache/pin_index.h"
#include "fs/model/inode_store.h"
#include "kvcore/api/content_cache.h"

namespace kvfs::fs {

// The names of an inode, or nullopt if there is no such inode.
using InodeLinks = std::optional<std::vector<pb::Link>>;

// Reads the names from this machine's tree. `or_last` adds the last name of a deleted file.
Task<Result<InodeLinks>> ReadLocalLinks(client::ContentCache* cache, InodeRef ref,
                                        bool or_last = false);

class PinCoverage {
 public:
  using LinkReader = std::function<Task<Result<InodeLinks>>(InodeRef)>;

  PinCoverage(std::shared_ptr<const PinIndex> index, LinkReader read_links)
      : read_links_(std::move(read_links)), index_(std::move(index)) {}

  std::shared_ptr<const PinIndex> index() const;
  void SetPins(pb::Pins pins);
  // Call it after a directory has moved.
  void ForgetDirectories();

  // Whether the inode has a pin, or a name in a directory that is covered. One that does not exist
  // yet goes by its birth directory.
  Task<Result<bool>> Covers(InodeRef ref);

 private:
  Task<Result<bool>> CoversDirectory(Ino directory);
  Task<Result<bool>> HasPin(Ino ino, const pb::Link* link);
  // Returns nullopt if the directory was removed, or never existed.
  Task<Result<std::optional<pb::Link>>> PlaceOf(Ino directory);
  // Returns the path with a final slash, or nothing if the root does not lead to the directory.
  Task<Result<Bytes>> PathOf(Ino directory);

  const LinkReader read_links_;
  mutable std::mutex mutex_;  // guards the rest
  std::shared_ptr<const PinIndex> index_;
  std::unordered_map<Ino, bool> directories_;  // results of CoversDirectory()
  uint64_t version_ = 0;                       // rises whenever these are forgotten
};

}  // namespace kvfs::fs
