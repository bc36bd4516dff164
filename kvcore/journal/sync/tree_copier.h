// TreeCopier: gives a node the derived tree whose records the others have already deleted.
//
// The node replaces its own tree by a snapshot of one peer's. Then it applies again those of its
// stored records that the snapshot lacks, such as its unsent work; they commute with the rest. No
// majority is needed. A new machine leaves out what deleted files held. Thread-safe.
#pragma once

#include <map>
#include <memory>
#include <mutex>

#include "kvcore/journal/state/log_syncer.h"
#include "kvcore/journal/sync/record_stash.h"

namespace kvfs::journal {

bool IsTreeKey(ByteView key);
// Returns a snapshot with all keys of the tree, and some others.
std::unique_ptr<replication::StoreIterator> ScanTree(replication::LocalStore* store);
// Moves the snapshot's next rows to the page, and sets whether there are more.
Status FillTreePage(replication::StoreIterator* rows, size_t max_bytes, pb::TreePage* page);

class TreeCopier {
 public:
  TreeCopier(const Shared& shared, LogSyncer* syncer, const RecordStash* stash)
      : shared_(shared), syncer_(syncer), stash_(stash) {}

  // Copies the peer's tree if this node has none, lacks records of the peer's `floor`, or still has
  // a base, which is then retired with the peer's `digest`. `order` is a Lamport time after those
  // records. A copy that fails leaves the node without a tree.
  Task<Status> CopyIfNeeded(env::NodeId peer, Frontier floor, uint64_t order, uint64_t digest);
  // The same for the tree of a vault, which holds `records`. This node's base is retired already.
  using PageSource = std::function<Task<Result<pb::TreePage>>(uint64_t number)>;
  Task<Status> CopyStored(const PageSource* pages, Frontier records, Frontier floor);
  // Fails with kUnavailable if this node has no tree to give now, or no longer has that snapshot.
  Task<Result<pb::TreePage>> Serve(env::NodeId from, pb::TreeRequest request);
  // Releases the snapshots that nobody has asked for lately.
  void ForgetOldSnapshots();

 private:
  struct Snapshot {
    uint64_t copy = 0;
    uint64_t next_page = 0;
    int64_t used_micros = 0;
    std::unique_ptr<replication::StoreIterator> rows;
  };

  struct Copy {
    uint64_t id = 0;
    Frontier records{};
    Frontier floor{};
    uint64_t order = 0;
    uint64_t digest = 0;
    env::NodeId source = 0;  // 0: a vault
  };

  uint64_t NewCopyId();
  // Replaces the tree, beginning with the first page. Requires the write lock.
  Task<Status> Replace(Copy copy, pb::TreePage page, const PageSource* pages);
  // Erases the keys of the `old` tree up to the end of the page, except those that it has.
  Task<Status> EraseMissing(replication::StoreIterator* old, const pb::TreePage* page);
  Task<Result<pb::TreePage>> AskFor(env::NodeId peer, pb::TreeRequest request);
  // `filter` may be null.
  Task<Status> StorePage(pb::TreePage* page, uint64_t copy, client::CopyFilter* filter);

  const Shared shared_;
  LogSyncer* const syncer_;
  const RecordStash* const stash_;
  std::atomic<bool> is_asking_{false};  // for a first page, under the write lock
  std::mutex mutex_;                    // guards the rest
  std::map<env::NodeId, Snapshot> snapshots_;
  uint64_t copies_ = 0;
};

}  // namespace kvfs::journal
