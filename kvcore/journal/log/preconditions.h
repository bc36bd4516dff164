// The preconditions of a commit, checked against anything that has Client's Get() and Scan().
#pragma once

#include <vector>

#include "kvcore/api/types.h"
#include "kvcore/model/keys.h"

namespace kvfs::journal {

template <typename Items>
Result<bool> HoldsIn(const Items& items, ByteView pk, const client::Assert& precondition) {
  using Kind = client::Assert::Kind;
  if (precondition.kind == Kind::kPrefixEmpty) {
    KVFS_ASSIGN_OR_RETURN(
        const client::ScanPage page,
        items.Scan(pk, precondition.ck, replication::PrefixEnd(precondition.ck), 0));
    return !page.more;
  }
  KVFS_ASSIGN_OR_RETURN(const auto item, items.Get(pk, precondition.ck));
  if (precondition.kind == Kind::kVersion) {
    return (item.has_value() ? item->version : client::VersionId()) == precondition.version;
  }
  return item.has_value() == (precondition.kind == Kind::kPresent);
}

// Fails with kConflict if one does not hold, and then names it in `result`.
template <typename Items>
Status CheckPreconditions(const Items& items, const std::vector<client::Txn>& txns,
                          client::CommitResult* result) {
  for (size_t i = 0; i < txns.size(); ++i) {
    for (size_t j = 0; j < txns[i].asserts.size(); ++j) {
      KVFS_ASSIGN_OR_RETURN(const bool holds, HoldsIn(items, txns[i].pk, txns[i].asserts[j]));
      if (!holds) {
        result->failed_txn = i;
        result->failed_assert = j;
        return Status::Conflict("a precondition of the transaction failed");
      }
    }
  }
  return Status::Ok();
}

}  // namespace kvfs::journal
