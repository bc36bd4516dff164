// Publisher: brings a change of one file into the store in one commit, and the
// FileState up to date with it. Owned by the FileManager; thread-safe; the caller
// holds state->publishing.
#pragma once

#include <functional>

#include "fs/model/attributes.h"
#include "fs/model/mount_policy.h"
#include "fs/names/ancestor_keeper.h"
#include "fs/names/database_family.h"
#include "fs/names/namespace.h"
#include "fs/files/content_planner.h"
#include "fs/files/file_table.h"

namespace kvfs::fs {

struct PublishOptions {
  std::optional<TimeSpec> mtime;           // and ctime
  std::vector<HeldAttributes> attributes;  // changed after that, in order
  bool sync = false;
  bool may_use_reserve = false;
  bool of_writer = false;  // a program has asked for it
  // The buffered writes that are being published. They follow their version if it loses.
  Generation* generation = nullptr;
  // For other changes: FileState::losses when they began. They fail with ESTALE after another.
  std::optional<uint64_t> losses;
  bool revives = false;  // set by the Publisher: the commit gives a deleted file its name back
};

class Publisher {
 public:
  // An overlay is folded when it has lain idle for `fold_after_micros`. `policy` and `machine`
  // as in FileManagerOptions.
  Publisher(client::Client* client, env::Clock* clock, env::Scheduler* scheduler,
            ContentPlanner* planner, ChunkReader* chunks, ContentKeeper* contents, FileTable* files,
            int64_t fold_after_micros, MountPolicy policy, std::string machine)
      : client_(client),
        clock_(clock),
        scheduler_(scheduler),
        planner_(planner),
        chunks_(chunks),
        contents_(contents),
        files_(files),
        fold_after_micros_(fold_after_micros),
        policy_(policy),
        machine_(std::move(machine)),
        ancestors_(client, clock) {}

  void SetConflictHandler(ConflictHandler* handler) { conflicts_ = handler; }
  void SetQuotaMeter(QuotaMeter* quotas) { quotas_ = quotas; }
  void SetWriteFence(WriteFence* fence) { fence_ = fence; }
  void SetWriterRule(std::function<WriterRule(InodeRef)> rule_of) { rule_of_ = std::move(rule_of); }
  void SetCopyListener(std::function<void(Ino)> listener) { on_copy_ = std::move(listener); }

  // Reads the record, if that has not been done. ESTALE: there is none.
  Task<Errno> Load(FileState* state);
  // Whether a new content waits for FileState::readers.
  enum class Readers : uint8_t { kIgnore, kAwait };
  Task<Errno> Reload(FileState* state, Freshness freshness = Freshness::kNow,
                     Readers readers = Readers::kIgnore);
  // The line of the work index for folding the file's overlay, if nothing is written from now on.
  client::WorkKey FoldWork(InodeRef ref) const;

  // `published` runs under state->mutex together with the switch to the new content: what was
  // buffered and what is published are never both missing. ESTALE: the inode is gone. ENOENT:
  // a chunk is.
  Task<Errno> Publish(FileState* state, const ContentChange* change, PublishOptions options,
                      std::function<void()> published);
  // Whether other machines are told which files are being written.
  bool announces_writers() const { return policy_.announces_writers; }
  // Says that the file is not being written any more, unless a commit has.
  Task<Errno> CloseWriter(FileState* state);

 private:
  client::Txn AnnouncementOf(const FileState& state, writers::Stage stage) const;
  // Returns the stage in which a commit leaves the writer. `record` is the one that it writes.
  writers::Stage NextStage(FileState* state, const PublishOptions& options,
                           const pb::Inode& record) const;
  // kRetry: it changed meanwhile.
  Task<Errno> TryReload(FileState* state, Freshness freshness, Readers readers);
  // Returns whether it had to wait.
  Task<bool> AwaitReaders(FileState* state);
  // Whether `read` is older than what the open file has been written on, and only so because
  // the home that told it is behind. Notes it in the state.
  Task<bool> IsAheadOf(FileState* state, const LoadedInode* read);
  // As Publish. `state` is `owner`, which has buffered the writes, or its conflict copy.
  Task<Errno> PublishTo(FileState* state, FileState* owner, const ContentChange* change,
                        PublishOptions options, std::function<void()> published);
  // The caller holds state->publishing, and not its mutex.
  WriterRule RuleOf(const FileState& state) const;
  // Returns whether a program's write to the file must bring it back, because another machine has
  // deleted it. ESTALE: it must, but cannot; the handles fail from then on.
  Task<FsResult<bool>> PrepareRevival(FileState* state);
  // Returns the file in which the writers of a version go on. ESTALE: there can be none.
  Task<FsResult<FileState*>> CopyFor(FileState* state, LostVersion* lost);
  // Reads the files that are committed together with this one.
  Task<Errno> LoadFamily(FileState* state, const ContentChange* change, DatabaseFamily* family);
  // Updates what conflict resolution needs to know of a write, before `record` gets its content.
  void StampContent(const PublishOptions& options, pb::Inode* record) const;
  Task<Errno> Commit(FileState* state, ContentPlan* plan, DatabaseFamily* family,
                     const PublishOptions* options, const std::function<void()>* published);
  // The plan has been committed. REQUIRES: state->mutex held.
  void Take(FileState* state, LoadedInode inode, ContentPlan* plan);

  client::Client* const client_;
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  ContentPlanner* const planner_;
  ChunkReader* const chunks_;
  ContentKeeper* const contents_;
  FileTable* const files_;
  const int64_t fold_after_micros_;
  const MountPolicy policy_;
  const std::string machine_;
  AncestorKeeper ancestors_;
  ConflictHandler* conflicts_ = nullptr;
  QuotaMeter* quotas_ = nullptr;
  WriteFence* fence_ = nullptr;
  std::function<WriterRule(InodeRef)> rule_of_;
  std::function<void(Ino)> on_copy_;
};

}  // namespace kvfs::fs
