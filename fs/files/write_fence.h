// WriteFence: lets the owner of file locks stop the commits of a file whose lock has expired.
// Thread-safe.
#pragma once

#include "fs/model/records.pb.h"
#include "fs/model/types.h"
#include "kvcore/base/task.h"

namespace kvfs::fs {

struct FileState;

class WriteFence {
 public:
  virtual ~WriteFence() = default;

  // Precedes each attempt to commit a program's writes. Returns ESTALE if they must never be
  // committed, and another error if that cannot be decided now.
  virtual Task<Errno> Admit(Ino ino) = 0;
  // Reports that a loaded file is about to adopt `next` from the store. REQUIRES: its mutex held.
  virtual void NoteReload(const FileState& state, const pb::Inode& next) = 0;
};

}  // namespace kvfs::fs
