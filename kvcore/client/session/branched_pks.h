// BranchedPks: the partition keys that this client has written or read in a branch that may still
// be unmerged. Each is *pinned* to the replica that served it; SessionGuard acts on the pins. With
// a directory they are logged there and survive a restart.
//
// Bounded: beyond `max_pks`, every other key counts as pinned to the replica that served last,
// until all keys in the table are merged. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/client/session/session_log.h"

namespace kvfs::client {

struct BranchedPksOptions {
  size_t max_pks = 65'536;  // pinned one by one
  size_t max_ops = 65'536;  // in all, that are kept from being forgotten; 1 or more
  std::string directory;    // for the SessionLog; must exist. Empty: pins end with the process
};

class BranchedPks {
 public:
  struct Pin {
    env::NodeId holder = 0;  // 0: none; the entry only keeps operations unsettled
    // The latest writes that a branch acknowledged. A replica or a majority that has recorded
    // their outcomes has all of this client's earlier writes to the key, too.
    std::vector<replication::OpId> writes;
    uint64_t generation = 0;  // changes whenever the client uses the branch
  };

  // `files` is borrowed; it may be null if the options name no directory.
  BranchedPks(BranchedPksOptions options, env::FileSystem* files)
      : options_(std::move(options)), files_(files) {}

  // Restores the pins of the previous process and returns the log's other records. Call it first.
  Result<std::vector<SessionRecord>> Load(uint32_t cluster);
  // Rewrites the log with the pins and `others`, and stops logging.
  void Close(std::vector<SessionRecord> others);

  // Pins `pk` to `holder` (0 keeps the present holder) and adds `write` unless its session is 0.
  void Note(const Bytes& pk, env::NodeId holder, replication::OpId write = {});
  // Keeps the operation unsettled until the merge, which needs its outcome. Returns false if the
  // key has no entry or too many are kept; the caller then settles it.
  bool Keep(const Bytes& pk, uint64_t sequence);
  std::optional<Pin> Find(const Bytes& pk) const;
  // The first key after `pk`, wrapping around; nullopt if the table is empty.
  std::optional<Bytes> Next(const Bytes& pk) const;
  // The replica that was pinned most recently, or 0.
  env::NodeId LastHolder() const;

  // Both do nothing if the branch was used after Find returned `generation`. Unpin keeps the entry
  // and its operations; Remove returns the operations, which the caller settles.
  void Unpin(const Bytes& pk, uint64_t generation);
  std::vector<uint64_t> Remove(const Bytes& pk, uint64_t generation);

  // Whether a holder has changed that a power loss would forget.
  bool NeedsSync() const;
  // Blocks until the present holders are on disk.
  Status Sync();

 private:
  struct Entry {
    Pin pin;
    std::vector<uint64_t> kept;
  };

  // All three require mutex_.
  void Apply(const SessionRecord& record);
  void Log(const SessionRecord& record);
  void CompactLog(std::vector<SessionRecord> records = {});

  const BranchedPksOptions options_;
  env::FileSystem* const files_;
  mutable std::mutex mutex_;  // guards the rest
  std::optional<SessionLog> log_;
  bool log_is_incomplete_ = false;  // a write failed; the next change rewrites it
  std::map<Bytes, Entry> pks_;
  env::NodeId overflow_holder_ = 0;  // of the keys that did not fit
  env::NodeId last_holder_ = 0;
  size_t ops_ = 0;
  uint64_t generation_ = 0;
  uint64_t holder_changes_ = 0;
  uint64_t synced_changes_ = 0;  // <= holder_changes_
};

}  // namespace kvfs::client
