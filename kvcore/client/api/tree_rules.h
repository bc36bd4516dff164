// TreeRules: how the items that a mount reads follow from the records of a journal
// (doc/design/derived-tree.md). The filesystem implements it, and the node that stores the journal
// calls it, so that the store need not know what an inode is.
//
// A record carries *facts*, which only the rules can read. The rules keep them, and whatever else
// they need, in *rows* of the local store. Items that are not derived are *plain*: the store keeps
// their siblings itself.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/client/api/types.h"

namespace kvfs::client {

// The rows and items before a record. They do not change during a call of TreeRules.
class TreeReader {
 public:
  // Returns false to end the scan.
  using Visit = std::function<bool(ByteView key, ByteView value)>;

  virtual ~TreeReader() = default;

  virtual Result<std::optional<Bytes>> GetRow(ByteView key) = 0;
  virtual Status ScanRows(ByteView prefix, const Visit& visit) = 0;
  virtual Result<std::optional<Bytes>> GetItem(ByteView pk, ByteView ck) = 0;
};

struct RecordId {
  Dot dot;
  HybridTime time = 0;
};

// What a record changes in the local store. nullopt erases.
struct TreeEffects {
  std::map<Bytes, std::optional<Bytes>> rows;
  std::map<std::pair<Bytes, Bytes>, std::optional<Bytes>> items;  // by pk and ck
};

struct Translation {
  Bytes facts;  // for the record; empty if the commit changes none
  TreeEffects effects;
  std::vector<std::pair<Bytes, WorkKey>> jobs;  // further ones for the record, each with its pk
};

// Implementations read no clock, chunk or peer. Thread-safe.
class TreeRules {
 public:
  virtual ~TreeRules() = default;

  virtual bool IsDerived(ByteView pk, ByteView ck) const = 0;

  // Turns the writes of a local commit to derived items into facts. The caller has checked the
  // preconditions. Fails with kInvalidArgument if the writes make no sense.
  virtual Result<Translation> Translate(const std::vector<Txn>& txns, const RecordId& record,
                                        TreeReader* tree) const = 0;

  // Returns the effects of another machine's record, which must follow all records that its author
  // had. Fails with kCorruption if the facts are malformed.
  virtual Result<TreeEffects> Apply(ByteView facts, const RecordId& record,
                                    TreeReader* tree) const = 0;
};

}  // namespace kvfs::client
