// Trash: keeps files that are deleted or overwritten, for a time: each as a clone in
// /.trash/<hour of UTC>/<the path it had>. What is there is ordinary files, found with ls and taken
// out with mv; deleting there deletes.
//
// Owned by the Vfs; borrows the rest. Thread-safe. Memory: some 100 bytes for each directory that
// files were deleted from within the hour, at most 10,000 of them.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <utility>

#include "fs/resolver/conflict_resolver.h"
#include "fs/model/mount_policy.h"
#include "fs/model/own_names.h"
#include "fs/names/namespace.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

class Trash {
 public:
  // Told of each name that is put into a directory. Must not wait.
  using NameListener = std::function<void(Ino directory, const Bytes& name)>;

  // `keep_micros`: how long, up to an hour more. 0: nothing is kept.
  Trash(int64_t keep_micros, MountPolicy policy, client::Client* client, env::Env env,
        Namespace* names, ContentKeeper* contents, NameListener on_name)
      : keep_micros_(keep_micros),
        policy_(policy),
        client_(client),
        env_(env),
        names_(names),
        contents_(contents),
        on_name_(std::move(on_name)) {}

  bool is_on() const { return keep_micros_ > 0; }

  // The file, all of it published, is about to lose its content: the last name, if `is_deleted`. A
  // clone of it is kept, unless it is empty, or lies in the trash. ENOSPC: there is no room;
  // whoever frees space then goes on.
  Task<Errno> Keep(InodeRef file, bool is_deleted);
  // Directories have other names now.
  void ForgetPlaces();
  // Sets the owner of new directories in the trash, who alone may enter it. Before any other call.
  void SetOwner(const Credentials& owner) { owner_ = owner; }
  // Removes what has been kept for long enough; and of the rest the oldest hour, if less than a
  // twentieth of the space is free.
  Task<Errno> Expire();
  static constexpr int64_t kExpiryPauseMicros = 60'000'000;
  // Returns true once in each such pause; Expire() is due then.
  bool TakeExpiryTurn();

 private:
  // Where files of the directory go; nothing: nowhere.
  Task<FsResult<std::optional<InodeRef>>> PlaceOf(Ino directory);
  Task<FsResult<InodeRef>> MakePath(Bytes path);

  const int64_t keep_micros_;
  const MountPolicy policy_;
  client::Client* const client_;
  const env::Env env_;
  Namespace* const names_;
  ContentKeeper* const contents_;
  const NameListener on_name_;
  Credentials owner_;
  std::mutex mutex_;  // guards the rest
  Bytes hour_;        // of the places
  std::map<Ino, std::optional<InodeRef>> places_;
  int64_t next_expiry_micros_ = 0;
};

}  // namespace kvfs::fs
