#include "tools/kvfsd/tree_digest.h"

#include <set>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/model/writers.h"
#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::tools {
namespace {

// Returns what all machines must agree on.
Result<Bytes> CommonPart(ByteView ck, Bytes value) {
  if (ck == fs::keys::Times()) {
    return Bytes();  // they may be those of an arrival
  }
  if (!fs::keys::ParseInode(ck).has_value()) {
    return value;
  }
  KVFS_ASSIGN_OR_RETURN(fs::pb::Inode record, fs::DecodeInode(value));
  record.clear_content_conflicts();
  return record.SerializeAsString();
}

// Tells, in the order of the items, which hold the bytes of a file without a name. A new machine
// has none of those.
class NamelessBytes {
 public:
  Result<bool> Holds(ByteView ck, ByteView value) {
    if (const std::optional<fs::Ino> ino = fs::keys::ParseInode(ck)) {
      KVFS_ASSIGN_OR_RETURN(const fs::pb::Inode record, fs::DecodeInode(value));
      if (record.nlink() == 0 && fs::HasInlineBytes(record)) {
        expected_.insert(fs::keys::Inline(*ino));
      }
    }
    return expected_.erase(Bytes(ck)) > 0;
  }

 private:
  std::set<Bytes> expected_;
};

// Only its writer shows a draft.
bool IsDraft(ByteView pk, ByteView ck, ByteView value) {
  const auto writer = pk == fs::writers::Pk() ? fs::writers::Parse(ck, value) : std::nullopt;
  return writer.has_value() && writer->stage == fs::writers::Stage::kDraft;
}

}  // namespace

Task<ops::AdminResponse> TreeDigestAdmin::Handle(ops::AdminRequest /*request*/) {
  Result<admin::TreeDigest> digest = co_await Digest();
  if (!digest.ok()) {
    co_return ops::ErrorResponse(digest.status());
  }
  ops::AdminResponse response;
  *response.mutable_tree_digest() = std::move(*digest);
  co_return response;
}

Task<Result<admin::TreeDigest>> TreeDigestAdmin::Digest() {
  constexpr uint64_t kItemsPerTurn = 4096;
  const journal::Shared& shared = node_->journal()->shared();
  const Bytes table = journal::TablePrefix(journal::Table::kTreeItem);
  std::unique_ptr<replication::StoreIterator> items;
  Bytes records;
  {
    const auto lock = shared.journal->LockTree();
    if (shared.mode() != journal::Mode::kLocal || !shared.journal->is_tree_current() ||
        shared.journal->is_unfinished() || !shared.journal->is_derived() || shared.awaits_bases()) {
      co_return admin::TreeDigest();
    }
    items = node_->store()->Scan(table, replication::PrefixEnd(table));
    records = replication::EncodeCounts(shared.journal->extent().applied.ToCounts());
  }
  Bytes tree;
  NamelessBytes nameless;
  for (uint64_t count = 1; items->Valid(); items->Next(), ++count) {
    const auto [pk, ck] = replication::SplitItemKey(items->key());
    KVFS_CO_ASSIGN_OR_RETURN(const auto value, versioning::Decode(items->value()));
    for (const versioning::Sibling& one : value.siblings) {
      if (IsDraft(pk, ck, one.value)) {
        co_return admin::TreeDigest();
      }
      if (!shared.journal->tree()->rules()->IsDerived(pk, ck)) {
        continue;
      }
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_nameless, nameless.Holds(ck, one.value));
      if (!is_nameless) {
        KVFS_CO_ASSIGN_OR_RETURN(const Bytes common, CommonPart(ck, one.value));
        PutLengthPrefixed(&tree, items->key());
        tree = Bytes(AsBytes(Sha256(tree + common)));
      }
    }
    if (count % kItemsPerTurn == 0) {
      co_await env::SleepFor(shared.scheduler, 0);
    }
  }
  KVFS_CO_RETURN_IF_ERROR(items->status());
  admin::TreeDigest digest;
  digest.set_records(Bytes(AsBytes(Sha256(records))));
  digest.set_tree(std::move(tree));
  co_return digest;
}

}  // namespace kvfs::tools
