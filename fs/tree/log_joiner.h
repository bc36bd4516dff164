// Joins the lines that several machines have appended to one log. That takes the bytes, which
// deriving does not read, so it is the one merge that is written (doc/design/local-first.md).
#pragma once

#include "fs/model/content_keeper.h"
#include "kvcore/api/client.h"

namespace kvfs::fs::derive {

// Appends to a log the lines of its other versions. The commit sets no mark, so a concurrent
// deletion wins, and any number of machines may join at once. Does nothing if no version waits.
Task<Errno> JoinLog(client::Client* client, ContentKeeper* contents, Ino log);

// Does that for each log of which this machine, named `writer`, has written a version.
Task<Errno> JoinLogsOf(client::Client* client, ContentKeeper* contents, std::string writer);

}  // namespace kvfs::fs::derive
