// Reads the engine's logs past their damage. The engine itself replays only what precedes the first
// damaged record, because it promises a prefix of the writes. Nothing here changes the store.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "kvcore/engine/util/cipher.h"
#include "kvcore/engine/util/options.h"
#include "kvcore/engine/wal/batch_reader.h"
#include "kvcore/env/env.h"

namespace kvfs::engine {

// Writes that were durable, and are unreadable.
struct LogGap {
  uint64_t batches = 1;  // an upper estimate, unless the records' lengths are intact
  Bytes bytes{};         // what stands there now; good only for hints
};

// An error of either function ends the walk.
struct LogVisitor {
  std::function<Status(const LogPayload& batch)> on_batch;
  std::function<Status(const LogGap& gap)> on_gap;
};

// Visits the batches of one log and the damage between them, in order. A torn tail is no damage.
Status WalkLog(env::FileSystem* files, const std::string& directory, uint64_t number,
               const std::shared_ptr<const Cipher>& cipher, const LogVisitor& visitor);

struct LoggedWriteVisitor {
  // `is_replayed`: the engine has this write, so ForEachReadableKey() shows its effect.
  std::function<Status(const BatchReader::Entry& write, bool is_replayed)> on_write;
  std::function<Status(const LogGap& gap)> on_gap;
};

// Visits the writes of all logs and the gaps between them, in order. Visits nothing if the engine
// can replay the logs.
Status ReplayDamagedLogs(Options options, env::Env env, const std::string& directory,
                         const LoggedWriteVisitor& visitor);

}  // namespace kvfs::engine
