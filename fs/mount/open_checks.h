// OpenChecks: decides whether an open may go ahead.
//
// The kernel resolves the path and checks permissions from its caches before it asks to open. On a
// cluster these may be out of date. ESTALE makes the kernel do both again, but only once per call.
// Owned by the Vfs; borrows its parts. Thread-safe.
#pragma once

#include "fs/model/mount_policy.h"
#include "fs/mount/coherence/kernel_view.h"
#include "fs/mount/open/open_set.h"
#include "fs/mount/super_journals.h"
#include "fs/mount/vfs.h"
#include "fs/names/namespace.h"
#include "fs/programs/git_index.h"

namespace kvfs::fs {

struct OpenIntent {
  int flags = 0;
  Freshness freshness = Freshness::kNow;
  PathAttempt attempt = PathAttempt::kFirst;
  bool is_by_inode = false;   // the kernel has resolved the name, not this call
  bool is_unchecked = false;  // the kernel has not checked permissions
  Credentials who;
};

class OpenChecks {
 public:
  struct Parts {
    client::Client* client = nullptr;
    Namespace* names = nullptr;
    ConflictHandler* conflicts = nullptr;
    FileManager* files = nullptr;
    OpenSet* open_set = nullptr;
    GitIndex* git = nullptr;
    SuperJournals* super_journals = nullptr;
    KernelView* kernel = nullptr;
    env::Clock* clock = nullptr;
    MountPolicy policy{};
    Freshness read_freshness = Freshness::kNow;  // for opens that only read
  };
  explicit OpenChecks(const Parts& parts) : parts_(parts) {}

  // Also loads the file, as freshly as `intent` asks. ENOENT: the inode is gone.
  Task<Errno> Check(InodeRef ref, OpenIntent intent);

 private:
  enum class KernelCheck : uint8_t {
    kDoubted,  // there was none, or it went by a mode or owner that has changed
    kLikelyRight,
  };
  // Checks permissions against `attr` and the ACL. On a first attempt, ESTALE hands a doubted check
  // back to the kernel.
  Task<Errno> CheckAccess(const LoadedInode* file, Attr attr, OpenIntent intent,
                          KernelCheck kernel);
  // Returns ESTALE on the first attempt if a name cached by the kernel no longer leads to the file.
  Task<Errno> CheckCachedNames(const LoadedInode* file, PathAttempt attempt);

  const Parts parts_;
};

}  // namespace kvfs::fs
