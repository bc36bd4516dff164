#include "tools/kvfsd/conversion_check.h"

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "kvcore/model/store_items.h"

namespace kvfs::tools {

Status CheckBeforeConversion(const node::Identity& identity, replication::LocalStore* store) {
  // By a node's rules, since what a crash has left over does no harm there.
  KVFS_ASSIGN_OR_RETURN(
      const node::StoreReport report,
      node::CheckStore(identity, {.skip_chunk_bytes = true, .is_shared = true}, store));
  if (!report.problems.empty()) {
    return Status::Corruption(report.problems.front().message);
  }
  KVFS_ASSIGN_OR_RETURN(const auto root, replication::StoreItems(store).Get(fs::keys::RecordItem(
                                             {.ino = fs::kRootIno, .home = fs::kRootIno})));
  return root.has_value() && !fs::DecodeInode(root->value()).ok()
             ? Status::Corruption("the record of the root directory is malformed")
             : Status::Ok();
}

}  // namespace kvfs::tools
