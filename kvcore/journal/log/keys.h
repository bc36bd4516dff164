// The keys of the journal in the local store (doc/formats/journal.md). Pure functions.
#pragma once

#include <cstdint>

#include "kvcore/journal/log/frontier.h"
#include "kvcore/model/keys.h"

namespace kvfs::journal {

// The byte after replication::kJournalSpace.
enum class Table : char {
  kHeldDrop = 'D',    // reference, chunk -> pb::Reference that a held file has dropped
  kHeldFile = 'H',    // birth directory, inode -> pb::Record with the items of a held file
  kLateFile = 'L',    // birth directory, inode -> how far LateDeletions has come with the file
  kHeldPut = 'P',     // reference, chunk -> pb::Reference that a held file has put
  kLateSeal = 'S',    // the two dots of a LateSeal -> the facts of its record
  kHead = 'a',        // actor -> its last record here
  kBaseItem = 'b',    // pk, ck -> pb::BaseItem
  kDrop = 'd',        // reference, chunk -> pb::PendingDrop
  kBaseState = 'e',   // pb::BaseState; exists once the tree is derived
  kFloor = 'f',       // actor -> a number that only 0.4 and earlier read, and its floor
  kBaseKey = 'g',     // pk -> pb::BaseKey
  kContentJob = 'j',  // inode, actor, counter -> pb::ContentJob
  kCached = 'k',      // reference, chunk -> pb::CachedReference, on a thin member
  kCacheState = 'l',  // a CacheState -> its value
  kMissing = 'm',     // reference, chunk -> pb::PendingDrop of a chunk that is still to be fetched
  kPeer = 'n',        // node -> frontier that it last reported as durable
  kUnsealed = 'o',    // 0, 1, 2, ... -> a commit of the Burst
  kTreeCopy = 'q',    // the records that a copied tree holds; empty while it is being copied
  kRecord = 'r',      // actor, counter -> pb::Record
  kState = 's',       // exists once the journal is enabled
  kTreeItem = 't',    // pk, ck -> versioned value, where the tree is derived
  kUnstashing = 'u',  // the frontier up to which stashed records are being applied
  kTreeRow = 'v',     // a key of client::TreeRules -> its value
  kTreeJob = 'w',     // due, kind, id, pk, length of pk -> versioned value
  kSalvage = 'x',     // inode -> its client::Salvage, until it has been stated again
  kRescued = 'y',  // order, actor, counter -> pb::Record from a damaged store, until it is applied
  kUnfinished = 'z',  // pb::Record without its changes, while the tree has only some of its effects

  // From before the conversion, which reads and erases them.
  kReceipt = 'c',   // node -> which chunks it holds
  kUnpruned = 'h',  // pk -> frontier of the records with pending items
  kIndex = 'i',     // pk, actor, counter of each of those -> nothing
  kPending = 'p',   // pk, ck -> PendingItem
};

// This and a client's session are the key of a derived tree that lists its unfinished operations.
inline constexpr char kOperationsPk[] = "operations";

// The values of kState.
inline constexpr char kCompleteState[] = "c";
inline constexpr char kIncompleteState[] = "i";

enum class CacheState : char {
  kUse = 'f',      // then an inode -> its ContentCache::Use
  kIndexed = 'i',  // exists once kCached lists all references
  kPins = 'p',     // the mount's
  kStore = 's',    // node and store id of the only full member
  kUses = 'u',     // only for kvcore/node/migrate: inode -> time of its last use
};

Bytes TablePrefix(Table table);
inline Bytes CacheStateKey(CacheState state) {
  return TablePrefix(Table::kCacheState) + static_cast<char>(state);
}
// For the tables whose keys begin with an actor or a node.
Bytes NumberKey(Table table, uint64_t number);
// For the tables whose keys begin with a pk.
Bytes PkKey(Table table, ByteView pk);

// For the tables whose keys begin with a file.
Bytes FileKey(Table table, const replication::ChunkRef& file);
Bytes RecordKey(const Dot& dot);
// For the tables whose keys are a chunk reference.
Bytes ReferenceKey(Table table, const replication::ChunkId& id, const replication::ChunkRef& ref);

// Returns the number in the last eight bytes of a key. Fails with kCorruption if it is too short.
Result<uint64_t> LastNumberOf(ByteView key);

// The values of kHead and kFloor: two numbers. Decoding fails with kCorruption.
Bytes EncodePair(uint64_t first, uint64_t second);
Result<std::pair<uint64_t, uint64_t>> DecodePair(ByteView value);

}  // namespace kvfs::journal
