// ContentCache: the chunks on the disk of a thin member, which has all metadata but fetches content
// when it is read (doc/design/thin-members.md). Thread-safe.
#pragma once

#include <functional>
#include <vector>

#include "kvcore/base/task.h"
#include "kvcore/client/api/types.h"

namespace kvfs::client {

class ContentCache {
 public:
  // The part of a ChunkRef that names its owner.
  struct File {
    uint64_t home = 0;
    uint64_t ino = 0;

    auto operator<=>(const File&) const = default;
  };
  // Sizes before compression. A chunk counts once for each file that has it.
  struct Usage {
    uint64_t cached_bytes = 0;  // which may be evicted
    uint64_t pinned_bytes = 0;
    uint64_t unsent_bytes = 0;  // which no full member has yet
  };
  // What only the mount knows. Nothing is evicted without it.
  struct Policy {
    std::function<Task<Result<bool>>(File)> is_pinned;  // may only use ScanLocal()
    std::function<void(const Commit&)> on_commit;       // of this machine; must not wait
  };

  virtual ~ContentCache() = default;

  // Whether this machine is thin.
  virtual bool is_on() const = 0;
  // The policy is borrowed. Null ends the calls.
  virtual Task<void> SetPolicy(const Policy* policy) = 0;
  // Says that files may have lost their pins.
  virtual void Reconsider() = 0;
  // As Client::Scan, but never waits for another machine, not even in a strong directory.
  virtual Task<Result<ScanPage>> ScanLocal(Bytes pk, Bytes begin, Bytes end, uint32_t limit) = 0;
  // A value of the mount's that stays on this machine. Saving is durable, and returns after all
  // evictions that went by earlier pins.
  virtual Result<Bytes> LoadPins() = 0;
  virtual Task<Status> SavePins(Bytes pins) = 0;

  // Reads a chunk from a full member, and caches it if there is room. Fails at once with
  // kUnavailable if none is reachable, and with kNotFound if none has it.
  virtual Task<Result<Bytes>> Fetch(ChunkId id, ChunkRef ref) = 0;
  // Makes sure that the chunk is on the disk for this reference. Returns the bytes that it had to
  // fetch. Fails like Fetch(), or with kNoSpace.
  virtual Task<Result<uint64_t>> Keep(ChunkId id, ChunkRef ref) = 0;
  // Protects a chunk on which a buffered write builds, until a few hundred others have followed.
  virtual void Hold(const ChunkId& id) = 0;
  // Makes the file the last to be evicted.
  virtual void Touch(uint64_t ino) = 0;

  virtual Task<Result<Usage>> Measure() = 0;
  virtual Result<uint64_t> UnsentBytesOf(File file) = 0;
  // Evicts all that is neither pinned nor unsent, and returns its bytes. Needs a full member.
  virtual Task<Result<uint64_t>> Evict(std::vector<File> files) = 0;
};

}  // namespace kvfs::client
