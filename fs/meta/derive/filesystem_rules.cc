#include "fs/meta/derive/filesystem_rules.h"

#include "fs/meta/derive/translator.h"

namespace kvfs::fs {

bool FilesystemRules::IsDerived(ByteView pk, ByteView ck) const {
  return derive::IsDerivedItem(pk, ck);
}

Result<client::Translation> FilesystemRules::Translate(const std::vector<client::Txn>& txns,
                                                       const client::RecordId& record,
                                                       client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(const derive::CommitItems commit, derive::SortWrites(txns));
  derive::RecordDraft draft(tree, name_key_, derive::ToProto({record.time, record.dot}));
  derive::Translate(commit, &draft);
  return draft.Finish();
}

Result<client::TreeEffects> FilesystemRules::Apply(ByteView facts, const client::RecordId& record,
                                                   client::TreeReader* tree) const {
  pb::FactChanges changes;
  if (!changes.ParseFromArray(facts.data(), static_cast<int>(facts.size()))) {
    return Status::Corruption("the facts of a record are malformed");
  }
  KVFS_RETURN_IF_ERROR(derive::CheckChanges(changes));
  const pb::Stamp stamp = derive::ToProto({record.time, record.dot});
  derive::Workspace workspace(tree);
  derive::Deriver deriver(&workspace, name_key_);
  for (const pb::FactChanges::OfInode& inode : changes.inodes()) {
    for (const pb::FactChange& change : inode.changes()) {
      deriver.Apply({.ino = inode.ino(), .home = inode.home()}, change, stamp);
    }
  }
  deriver.Render();
  return workspace.Finish();
}

}  // namespace kvfs::fs
