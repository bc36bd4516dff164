// BurstRule: which commits may wait in a burst, to be translated as one
// (doc/design/local-first.md). The mount reads their items as it has written them, so the
// translation must have no other effect that a program could see. And the other machines must find
// in the one record all that they need of the single steps. Not thread-safe.
#pragma once

#include <map>
#include <set>

#include "fs/tree/commit_items.h"
#include "fs/tree/workspace.h"

namespace kvfs::fs::derive {

class BurstRule final : public client::BurstRule {
 public:
  Result<bool> Admit(const std::vector<client::Txn>& txns, client::TreeReader* tree) override;

 private:
  // What the burst has done to an inode.
  enum class State : uint8_t { kNew, kChanged, kDeleted };

  bool AdmitCommit(const CommitItems& commit, Workspace* tree);
  void NoteSuccessors(const CommitItems& commit, Workspace* tree);
  bool AdmitFile(const InodeWrites& writes, const CommitItems& commit, Workspace* tree);
  bool AdmitDirectory(const InodeWrites& writes, const CommitItems& commit, Workspace* tree);
  // For an inode that neither the tree nor the burst has.
  bool AdmitNew(const InodeWrites& writes, const CommitItems& commit);
  // For a file that keeps its name, or its lack of a name in the tree.
  bool AdmitChange(InodeRef file, Workspace* tree);
  bool AdmitTimes(Ino directory, const pb::DirectoryTimes& times, Workspace* tree);
  bool Is(Ino ino, State state) const;

  SipHashKey name_key_{};
  std::map<Ino, State> inodes_;
  std::set<Ino> successors_;           // inodes that have taken the name of another
  std::set<Ino> touched_directories_;  // whose times the burst has set
};

}  // namespace kvfs::fs::derive
