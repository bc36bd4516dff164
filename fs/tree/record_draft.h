// RecordDraft: the facts of a local record while it is put together. Each change takes effect in
// the deriver at once, so that the next one can look at the result. Not thread-safe.
#pragma once

#include <map>
#include <vector>

#include "fs/tree/deriver.h"

namespace kvfs::fs::derive {

class RecordDraft {
 public:
  RecordDraft(client::TreeReader* tree, const SipHashKey& name_key, const pb::Stamp& stamp)
      : stamp_(stamp), workspace_(tree), deriver_(&workspace_, name_key) {}

  const pb::Stamp& stamp() const { return stamp_; }
  Workspace& workspace() { return workspace_; }
  Deriver& deriver() { return deriver_; }

  // Writes `fact` in place of all values of its register, or of those in `replaced`.
  void Put(Node* node, pb::Fact fact);
  void Replace(Node* node, pb::Fact fact, const std::vector<VersionStamp>& replaced);
  // Removes one value, or all values of the register.
  void Remove(Node* node, pb::Fact value);
  void Clear(Node* node, const pb::Fact& name);
  // An empty note says that the conflict is resolved.
  void PutNote(const Bytes& ck, Bytes note);

  // ---- Steps of several operations ----

  void PutAttributes(Node* node, const pb::Inode& record);
  // Says that a content holds no work of its own, and lets it go wherever it is pinned.
  void Spare(Node* file, const VersionStamp& content, bool was_shown = false);
  // Takes away the marks of a file without links. Its contents stay, for a concurrent change.
  void Kill(Node* file);
  // Has the file reclaimed once it is due. `record` gets that time.
  void ScheduleReclaim(pb::Inode* record);

  Result<client::Translation> Finish();

 private:
  std::vector<VersionStamp> StampsIn(Node* node, const pb::Fact& name);
  void Add(InodeRef ref, pb::FactChange change, const std::vector<VersionStamp>& replaced);

  const pb::Stamp stamp_;
  Workspace workspace_;
  Deriver deriver_;
  pb::FactChanges changes_;
  std::map<Ino, pb::FactChanges::OfInode*> by_inode_;
  std::vector<std::pair<Bytes, client::WorkKey>> jobs_;
};

}  // namespace kvfs::fs::derive
