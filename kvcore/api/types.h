// The vocabulary of the store as its users see it. Values, no synchronisation.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/hash.h"
#include "kvcore/model/merged_work.h"
#include "kvcore/model/realm.h"
#include "kvcore/model/types.h"
#include "kvcore/versioning/hybrid_clock.h"
#include "kvcore/versioning/version.h"

namespace kvfs::client {

using versioning::Dot;
using versioning::HybridTime;
using versioning::MillisOf;
using versioning::Sibling;
using versioning::VersionId;

using replication::Assert;
using replication::ChunkDrop;
using replication::ChunkId;
using replication::ChunkInfo;
using replication::ChunkPut;
using replication::ChunkRef;
using replication::Commit;
using replication::CommitResult;
using replication::DecodeMergedWork;
using replication::EncodeRealm;
using replication::HomeOfPk;
using replication::Item;
using replication::ItemKey;
using replication::kMergedWork;
using replication::kReferenceWork;
using replication::kRealmCk;
using replication::MergedItem;
using replication::MergedWork;
using replication::OpId;
using replication::PkOfHome;
using replication::Realm;
using replication::ScanPage;
using replication::Txn;
using replication::WorkItem;
using replication::WorkKey;
using replication::Write;

// What the store was made with; fixed for ever.
struct StoreInfo {
  Bytes cluster_id;             // 16 bytes
  SipHashKey name_hash_key;     // of directory entries
  uint32_t chunk_bytes = 0;     // 131072
  uint32_t partition_bits = 0;  // 8
  uint64_t storage_epoch = 0;   // of this node
  Realm realm;                  // what this client is limited to
};

// What somebody else has changed.
struct Change {
  Bytes pk;                // empty: perhaps anything
  std::vector<Bytes> cks;  // none: perhaps all items of the pk
  bool is_from_journal = false;  // a local-first machine has made it without asking a majority
  // From a local replica, for each of `cks`: the new value, or nullopt if it was erased. Valid only
  // during the listener's call.
  std::vector<std::optional<ByteView>> values{};
};

// Which of the nodes that are to keep a chunk have its bytes, as they say now. All empty: it is
// kept by this process alone.
struct ChunkCopies {
  std::vector<uint64_t> holders;
  std::vector<uint64_t> lacking;
  std::vector<uint64_t> silent;
};

// Where a listing of all references goes on.
struct ReferenceCursor {
  uint32_t partition = 0;
  Bytes after;  // the name of a chunk; empty: from the first
};
struct ListedReference {
  ChunkId id{};
  ChunkRef ref;
  bool is_stamped = false;  // it was put by a commit with a transaction
};
struct ReferencePage {
  std::vector<ListedReference> references;
  std::optional<ReferenceCursor> next;  // nothing: that was all
};

struct SpaceInfo {
  uint64_t total_bytes = 0;
  uint64_t available_bytes = 0;
};

}  // namespace kvfs::client
