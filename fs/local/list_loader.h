// ListLoader: the present content of the `.kvfsignore` files and of `.stignore`. Directories are
// shared ones, by the kernel's number. Callers must not hold the lock of the local store. Borrows
// its parts. Thread-safe.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>

#include "fs/local/ignore_rules.h"
#include "fs/local/last_good_lists.h"
#include "fs/local/list_finder.h"
#include "kvcore/env/async_mutex.h"

namespace kvfs::fs {

class ListLoader {
 public:
  using Warn = std::function<void(const std::string&)>;
  struct Parts {
    Vfs* both = nullptr;               // shows the two stores as one
    client::Client* client = nullptr;  // the shared store's
    Namespace* names = nullptr;
    ShadowStore* shadows = nullptr;
    Warn warn;
    std::function<void(Ino directory)> on_new_patterns;  // must not wait
    std::function<void()> on_noted;  // has LoadNoted() run soon, and must not wait
  };
  // Of all lists that this machine has met.
  struct Survey {
    bool has_shared_patterns = false;
    std::vector<std::string> shared_errors;
    std::string own_error;
  };

  ListLoader(Parts parts, env::Env env)
      : parts_(std::move(parts)), env_(env), mutex_(env.scheduler) {}

  // Follows the start of the local store.
  Task<Errno> Start();
  // Call it after the directory's shared `.kvfsignore` may have come to lead to another file.
  void NoteList(Ino directory);
  // Call it after a shared file may have got other content.
  void NoteContent(Ino file);
  // Reads those lists. A version that no name has needed yet may be the last good one.
  Task<Errno> LoadNoted();
  // Call it after a shared directory may have got another parent, or anything may have changed.
  void NoteMove() { finder_.Forget(); }

  // Whether no list applies in the directory, and no group in the root stays at home. Reads
  // nothing.
  bool IsKnownAbsent(Ino directory) const;
  // The opposite, but it looks if it does not know.
  Task<FsResult<bool>> MayApply(Ino directory);
  Task<FsResult<IgnoreRules>> Get(Ino directory);
  Task<FsResult<Survey>> SurveyAll();

 private:
  // What changes with the content of a file.
  struct Stamp {
    int error = 0;
    Ino ino = 0;
    uint64_t size = 0;
    TimeSpec mtime{};
    TimeSpec ctime{};
    client::VersionId version{};
    std::vector<InodeRef> copies{};  // that its conflicts have made

    bool operator==(const Stamp&) const = default;
  };
  struct Loaded {
    Stamp stamp;
    std::shared_ptr<const SharedList> list = std::make_shared<SharedList>();
  };
  // Is nullopt if the file is as it was.
  using NewText = FsResult<std::optional<Bytes>>;

  void NoteDirectory(Ino directory);
  // These require mutex_.
  Task<std::shared_ptr<const SharedList>> Refresh(ListFinder::Place place);
  // Adds the lists of both sides of a conflict, until the user has resolved it.
  Task<Errno> AddConflictCopies(ListFinder::Place place, IgnoreRules* rules);
  Task<NewText> ReadShared(InodeRef ref, Stamp* stamp);
  Task<NewText> ReadLocal(Ino directory, Stamp* stamp);
  Task<void> NoteAbsent(Ino directory);
  Task<void> RefreshOwn();
  Task<FsResult<HeldNode>> FindOwnFile(std::string path);
  Task<Result<Bytes>> ReadOwnFile(std::string path);
  // These two only warn of a failure, since the present list holds all the same.
  Task<Bytes> LoadLastGood(EntryName list);
  Task<void> SaveLastGood(EntryName list, Bytes text);
  // Says where the list of an error is.
  Task<std::string> Locate(Ino directory, std::string error);
  static Stamp StampOf(const FsResult<HeldNode>& file);

  const Parts parts_;
  const env::Env env_;
  ListFinder finder_{parts_.names, parts_.shadows};
  std::mutex noted_mutex_;          // guards the next two
  std::set<Ino> noted_{kRootIno};   // directories whose lists are to be read
  std::map<Ino, Ino> directories_;  // of the shared lists that have been read, by their files

  env::AsyncMutex mutex_;  // guards the rest
  LastGoodLists last_good_{parts_.shadows};
  std::map<Ino, Loaded> loaded_{{kRootIno, {}}};  // the root's may have gone since the last mount
  std::map<std::string, Stamp> own_files_{{std::string(kOwnListName), {}}};
  std::shared_ptr<const MachineList> own_ = std::make_shared<MachineList>();
};

}  // namespace kvfs::fs
