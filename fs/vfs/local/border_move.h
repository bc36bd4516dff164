// BorderMover: renames between the shared and the local store, by copying, syncing and deleting.
// Borrows its arguments. Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <mutex>

#include "fs/meta/model/entry_name.h"
#include "fs/vfs/local/kernel_relay.h"
#include "fs/vfs/local/vfs_tree.h"

namespace kvfs::fs {

// The copy is built under a name with one of these prefixes, which choose its side.
inline constexpr ByteView kLocalCopyPrefix = ".kvfs-to-local-";
inline constexpr ByteView kSharedCopyPrefix = ".kvfs-to-shared-";

class BorderMover {
 public:
  // `vfs` shows both stores.
  BorderMover(Vfs* vfs, env::Env env, KernelRelay* kernel)
      : vfs_(vfs), env_(env), kernel_(kernel) {}

  // Fails with EXDEV, and changes nothing, if the source is too large or in use. A crash leaves the
  // source, the destination or both.
  Task<Errno> Move(EntryName from, EntryName to, bool is_to_local, RenameMode mode);
  // Whether the inode was just replaced by its copy. The kernel still has it under the new name,
  // and looks that up again when it is answered ESTALE.
  bool IsReplaced(Ino ino);

 private:
  using Tree = std::vector<TreeEntry>;  // each directory after its children

  Task<FsResult<Tree>> ReadSource(const EntryName* from);
  Task<Errno> Copy(const Tree* tree, const EntryName* to);
  Task<FsResult<HeldNode>> CopyNode(const Attr* source, Ino parent, Bytes name);
  Task<Errno> CopyContent(const Attr* source, Ino copy);
  Task<Errno> CopyAttributes(const Attr* source, Ino copy);
  // Locks later opens out, and checks that nothing has changed since the source was read.
  Task<Errno> Seal(const Tree* tree);
  void MarkReplaced(Ino ino, int64_t micros);

  Vfs* const vfs_;
  const env::Env env_;
  KernelRelay* const kernel_;
  std::atomic<bool> has_replaced_{false};
  std::mutex mutex_;                 // guards the rest
  std::map<Ino, int64_t> replaced_;  // until when
  int64_t next_tidy_micros_ = 0;
};

}  // namespace kvfs::fs
