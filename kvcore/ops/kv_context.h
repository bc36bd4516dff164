// The context of `kvfs-admin kv`: a word that names versions of one item, and what a write that
// carries it does. Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/model/types.h"
#include "kvcore/versioning/version.h"

namespace kvfs::ops {

inline constexpr size_t kMaxKvValueBytes = 1U << 20;
// These two bound an item with all its siblings, which travels in one message.
inline constexpr size_t kMaxKvItemBytes = 4U << 20;
inline constexpr size_t kMaxKvSiblings = 64;

// Returns the context that names these versions of the item; "none" for no version. It lists their
// dots, because a vector would also cover an earlier sibling that the same node wrote.
std::string EncodeKvContext(const replication::ItemKey& key,
                            const std::vector<versioning::Dot>& versions);
// kInvalidArgument: it is no context, or one of another item.
Result<std::vector<versioning::Dot>> DecodeKvContext(const replication::ItemKey& key,
                                                     std::string_view context);

std::vector<versioning::Dot> DotsOf(const std::vector<versioning::Sibling>& siblings);

// Returns the item's vector clock without its siblings: the past that they have in common. With its
// dot, this is the dotted version vector of each.
versioning::Context PastOfSiblings(const versioning::VersionedValue& value);

struct KvChange {
  replication::ItemKey key;
  std::optional<Bytes> value;                            // nullopt: delete
  std::optional<std::vector<versioning::Dot>> replaces;  // nullopt: all versions
  bool if_unchanged = false;  // the item must have exactly the versions in `replaces`
};

// Returns the transaction that makes the change if the item is still `current`. kConflict: the
// condition does not hold. kInvalidArgument: the siblings would exceed their bounds.
Result<replication::Txn> PlanKvChange(const KvChange& change,
                                      const versioning::VersionedValue& current);

}  // namespace kvfs::ops
