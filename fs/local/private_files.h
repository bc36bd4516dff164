// PrivateFiles: new shared files that may turn out to be the next version of a machine-local one
// (doc/design/local-paths.md). Such a file has its name, number and attributes in the shared store,
// where it is empty, and its content in a Spool until its hold ends. Borrows its arguments.
// Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <set>

#include "fs/local/border.h"
#include "fs/local/kernel_relay.h"
#include "fs/local/private_rules.h"
#include "fs/local/spool.h"
#include "kvcore/env/background_job.h"

namespace kvfs::fs {

class PrivateFiles {
 public:
  struct File {
    explicit File(env::Scheduler* scheduler) : mutex(scheduler) {}

    Ino ino = 0;
    EntryName entry{};
    HeldNode node;       // null if a restart has not found the file
    HeldNode directory;  // only after a restart, and null for the root
    int64_t made_micros = 0;
    Step step = StepScope::Current();  // which has made it, and so also shares it

    env::AsyncMutex mutex;         // held during each call on the content
    std::shared_ptr<Spool> spool;  // guarded by it; null before the first write and after the hold

    // The rest is guarded by PrivateFiles::mutex_. Changing the next four also requires `mutex`.
    std::optional<Attr> content;  // of the spool
    std::optional<int64_t> ended_micros;
    TimeSpec shared_ctime;    // of the file once it had the content
    bool is_removed = false;  // by a program on this machine, so it is never shared
    int pins = 0;
    PrivateHold hold;
    std::set<uint64_t> writers;  // their handles
  };
  using FilePtr = std::shared_ptr<File>;

  PrivateFiles(Border* border, KernelRelay* kernel, env::Env env, env::JobBoard* jobs,
               ListLoader::Warn warn);

  // Follows the start of the local store. Finds the files that the last mount has left.
  Task<Errno> Load();
  // Follows the start of the shared store, and ends their holds.
  Task<void> Start();
  // Precedes the stop of the stores, and ends the holds of the closed files.
  Task<Errno> Stop();

  bool any() const { return any_; }
  // Returns null unless the file is held.
  FilePtr Find(Ino ino) const;
  // Gives attributes from the shared store the size and times of the held content.
  void Overlay(Attr* attr) const;

  // ---- A program's calls (private_files.cc) ----

  // Creates a file in the shared store, and holds it if it is private.
  Task<FsResult<CreateReply>> Create(EntryName entry, uint32_t mode, int flags, Credentials who,
                                     PathAttempt attempt);
  Task<FsResult<OpenReply>> Open(FilePtr file, int flags, PathAttempt attempt, Credentials who);
  Task<Errno> Release(FilePtr file, uint64_t handle);
  Task<FsResult<Attr>> SetAttr(FilePtr file, SetAttrRequest request, Credentials who);
  // Calls `call` with the StoredHandle that has the content.
  template <typename Call, typename Reply = std::invoke_result_t<Call&, StoredHandle>>
  Reply Use(FilePtr file, uint64_t handle, Call call) {
    const auto guard = co_await file->mutex.Lock();
    co_return co_await call(ContentOf(*file, handle));
  }
  // The same for a call that changes the content, up to the offset `end`.
  template <typename Call, typename Reply = std::invoke_result_t<Call&, StoredHandle>>
  Reply Change(FilePtr file, uint64_t handle, uint64_t end, Call call) {
    const auto guard = co_await file->mutex.Lock();
    const Errno prepared = co_await PrepareChange(file.get(), end);
    KVFS_CO_RETURN_IF_ERROR(prepared);
    auto result = co_await call(ContentOf(*file, handle));
    const Errno noted = co_await NoteChange(file.get());
    KVFS_CO_RETURN_IF_ERROR(noted);
    co_return result;
  }
  // Returns the file that has this shared name, or null if that is not held. Its hold then lasts
  // until Unpin(), so that it can lose the name.
  Task<FsResult<FilePtr>> Pin(EntryName entry);
  // Takes null too.
  Task<Errno> Unpin(FilePtr file, bool is_removed);
  // Precedes a sync of both stores.
  void NoteSync() { synced_micros_ = Now(); }

  // ---- Ending a hold (private_sharing.cc) ----

  // Both put the content into the shared store now, if the file is held.
  Task<Errno> Share(Ino ino);
  Task<Errno> ShareNamed(EntryName entry);
  // Waits for the files that are held now, except for those that stay in use.
  Task<Errno> AwaitShared();

 private:
  enum class When : uint8_t { kIfDue, kIfClosed, kNow };
  // A spool whose file has got its content.
  struct Spent {
    std::shared_ptr<Spool> spool;
    int64_t made_micros = 0;
  };

  int64_t Now() const { return env_.clock->MonotonicMicros(); }
  Task<FsResult<bool>> IsPrivate(EntryName entry, uint32_t mode, int flags);
  Task<FsResult<bool>> HasLocalFile(Ino directory);
  void Add(const FilePtr& file);
  std::vector<FilePtr> All() const;
  Task<FsResult<FilePtr>> FindNamed(EntryName entry);
  Task<Errno> NoteOpen(FilePtr file, uint64_t handle, int flags);
  // These three require the file's mutex.
  StoredHandle ContentOf(const File& file, uint64_t handle) const;
  Task<Errno> PrepareChange(File* file, uint64_t end);
  Task<Errno> NoteChange(File* file);

  // Returns nullopt if no time ends the hold.
  std::optional<int64_t> EndOf(const File& file) const;
  bool MayEnd(const File& file, When when) const;
  Task<Errno> ShareOne(FilePtr file, When when);
  // Adds the spool to `spent`, which the caller passes to Discard().
  Task<Errno> End(FilePtr file, When when, std::vector<Spent>* spent);
  Task<Errno> Discard(std::vector<Spent> spent);
  // Gives the content a local name of its own, since its file has gone or has other content. It may
  // be that of a local file, so only the user can share it. Requires the file's mutex.
  Task<Errno> Rescue(File* file);
  // Makes the file a local one, since its program has ended before it showed what the file is for.
  Task<Errno> KeepHome(File* file);
  // Gives the spool a local name.
  Task<Errno> MoveSpool(File* file, EntryName place);
  Task<Errno> ResumeAbandoned();
  Task<Errno> Resume(Spool::Owner owner);
  // Sets the file's name, node and directory, if it is still in that directory.
  Task<Errno> FindAbandoned(File* file);
  Task<Errno> ShareAll(When when);
  // Forgets the files that no call can concern any more.
  Task<Errno> Prune(When when);
  Task<env::PassResult> RunPass();

  Border* const border_;
  Vfs* const shared_;
  ShadowStore* const shadows_;
  KernelRelay* const kernel_;
  const env::Env env_;
  const ListLoader::Warn warn_;
  env::BackgroundJob job_;
  std::vector<Spool::Owner> abandoned_;  // only Start() and the job's passes use it
  std::atomic<int64_t> synced_micros_{INT64_MIN};
  std::atomic<bool> any_{false};
  mutable std::mutex mutex_;  // guards files_; innermost
  std::map<Ino, FilePtr> files_;
};

}  // namespace kvfs::fs
