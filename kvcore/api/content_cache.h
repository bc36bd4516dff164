// ContentCache: the chunks on the disk of a thin member, which has all metadata but fetches content
// when it is read (doc/design/local-first.md). Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "kvcore/api/types.h"
#include "kvcore/base/task.h"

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
  // How a file has been used on this machine. Times are milliseconds since 1970, or 0 for never.
  struct Use {
    uint64_t home = 0;  // 0 in an entry that stands for a name
    int64_t first_millis = 0;
    int64_t last_millis = 0;
    bool is_kept = false;  // all of the file was here, so its new versions are fetched

    bool operator==(const Use&) const = default;
  };
  // The members that content relies on.
  struct Keepers {
    uint64_t digest = 0;  // changes when a member comes, goes, or changes its role
    bool has_thin = false;
    // Of a new full member: it is getting its content, or has all that the reachable members have.
    bool is_fetching = false;
    bool awaits_absent = false;
  };
  // What the pins will cover after some records that are not applied yet. It only uses ScanLocal(),
  // and may outlive the policy. One task uses it.
  class Forecast {
   public:
    virtual ~Forecast() = default;

    // Adds the next record. Fails with kCorruption if its facts are malformed.
    virtual Task<Status> Follow(ByteView facts) = 0;
    virtual Task<Result<bool>> Covers(File file) = 0;
    // Returns the files that existed before a record changed their names, and still have one.
    virtual const std::set<File>& renamed() const = 0;
  };
  // What only the mount knows. Nothing is evicted without it.
  struct Policy {
    std::function<Task<Result<bool>>(File)> is_pinned;  // may only use ScanLocal()
    std::function<void(const Commit&)> on_commit;       // of this machine; must not wait
    std::function<void(File)> on_lost;  // no member had a chunk of the file; must not wait
    std::function<Task<Result<bool>>(File)> is_deleted;       // may only use ScanLocal()
    std::function<std::unique_ptr<Forecast>()> new_forecast;  // null without pins; must not wait
  };

  virtual ~ContentCache() = default;

  // Whether this machine is thin.
  virtual bool is_on() const = 0;
  // The policy is borrowed. Null ends the calls.
  virtual Task<void> SetPolicy(const Policy* policy) = 0;
  // Says that files may have lost their pins.
  virtual void Reconsider() = 0;
  // Whether the file is fetched for a pin that a record brings it under. That lasts until the mount
  // has been told of the record.
  virtual bool IsIncoming(File file) const = 0;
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
  // Caches a chunk whose bytes the caller has from elsewhere, and has checked.
  virtual Task<Status> Store(ChunkId id, ChunkRef ref, Bytes bytes) = 0;
  // Protects a chunk on which a buffered write builds, until a few hundred others have followed.
  virtual void Hold(const ChunkId& id) = 0;

  // A bounded table by inode, which ranks the files for eviction. Eviction erases a file's entry.
  virtual std::optional<Use> UseOf(uint64_t ino) const = 0;
  virtual void SetUse(uint64_t ino, std::optional<Use> use) = 0;
  virtual std::vector<File> KeptFiles() const = 0;
  // Writes the changed entries to the store, without a sync.
  virtual Status SaveUses() = 0;

  // These two also work on a full member. Locate() succeeds if a reachable member has the chunk,
  // and otherwise fails like Fetch().
  virtual Task<Status> Locate(ChunkId id) = 0;
  virtual Keepers keepers() const = 0;

  virtual uint64_t limit_bytes() const = 0;
  // Returns at how many positions the file has a data chunk here.
  virtual Result<uint64_t> CountChunksOf(File file) = 0;
  virtual Task<Result<Usage>> Measure() = 0;
  virtual Result<uint64_t> UnsentBytesOf(File file) = 0;
  // Evicts all that is neither pinned nor unsent, and returns its bytes. Needs a full member.
  virtual Task<Result<uint64_t>> Evict(std::vector<File> files) = 0;
};

}  // namespace kvfs::client
