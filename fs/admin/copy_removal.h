// Removes a conflict copy without losing what another mount writes to it at the same time.
#pragma once

#include <cstdint>

#include "fs/model/types.h"
#include "kvcore/api/client.h"
#include "kvcore/base/task.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

class Vfs;

// The state in which a file was judged dispensable. Times are nanoseconds, modulo 2^64.
struct FileStamp {
  Ino ino = 0;
  uint64_t size = 0;
  uint64_t mtime = 0;
  uint64_t ctime = 0;

  static FileStamp Of(const Attr& attr);
  bool operator==(const FileStamp&) const = default;
};

// Unlinks `path`. Fails with EBUSY, and leaves the file, if it differs from `judged` or is written
// during the call. A write that is committed later gives the file its name back.
//
// Goes through `mount`, if given, so that its trash, quotas and kernel cache take part.
Task<Errno> RemoveCopy(client::Client* client, env::Env env, Vfs* mount, Bytes path,
                       FileStamp judged);

}  // namespace kvfs::fs
