// What follows from the files of a vault: which batches count, which records it has, and which
// files may go (doc/design/vault.md). Pure functions.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "kvcore/env/message_bus.h"
#include "kvcore/journal/log/frontier.h"
#include "kvcore/journal/vault/retention.h"
#include "kvcore/proto/vault.pb.h"

namespace kvfs::journal::vault {

using Files = std::map<std::string, pb::KnownFile>;  // by path
using CountList = google::protobuf::RepeatedPtrField<replication::pb::BranchCount>;

inline bool IsReadable(const pb::KnownFile& file) { return !file.is_torn() && !file.is_void(); }
// Whether a writer may rely on the file's chunks.
inline bool IsReliable(const pb::KnownFile& file) {
  return IsReadable(file) && !file.is_retired() && !file.is_damaged();
}
inline bool IsCheckpoint(const pb::Batch& batch) { return !batch.pages().empty(); }
uint64_t StoredBytes(const Files& files);

Frontier RecordsOf(const pb::Batch& batch);
Frontier BaseOf(const pb::Batch& batch);
Frontier FloorOf(const pb::Batch& batch);
// Sets the three. `records` covers the others.
void SetFrontiers(const Frontier& records, const Frontier& base, const Frontier& floor,
                  pb::Batch* batch);

struct Contents {
  std::vector<std::string> batches;  // the log files that count, by time
  // A checkpoint, and then the batches that add to it, in an order in which they apply. It is empty
  // if the vault has no tree.
  std::vector<std::string> chain;
  Frontier records;                           // of the chain
  std::map<env::NodeId, std::string> latest;  // the last batch of each writer
};

// Which batches count.
struct Selection {
  enum class Rule : uint8_t {
    kSound,     // without known damage; a writer's last one only once all its packs are visible
    kTwice,     // those of them whose twin is sound too
    kReadable,  // all whose messages may be readable, whatever has become of their chunks
  };
  Rule rule = Rule::kSound;
  int64_t until_millis = INT64_MAX;
  std::set<std::string> left_out{};
};
Contents Summarize(const Files& files, const Selection& selection = {});

// Returns the batches that lead on from `applied`, in an order in which they apply.
std::vector<std::string> BatchesAfter(const Frontier& applied, const Files& files,
                                      const Contents& contents);
// Whether a machine with the records of `batch` has noticed that the file at `path` is damaged,
// lost or retired, and so has uploaded all that it had and needed of it.
bool IsReplaced(const std::string& path, const pb::Batch& batch, const Files& files,
                const Contents& contents);

// Returns the files that a checkpoint has retired, that are still there, and that no kept state
// needs, packs first. It leaves out a batch with further records, and a pack with messages of a
// batch that stays.
std::vector<std::string> DoomedBy(const pb::KnownFile& checkpoint, const Files& files,
                                  const Retention& retention);
// Returns the files that the checkpoints from before a time have retired.
std::set<std::string> RetiredBefore(int64_t millis, const Files& files, const Contents& contents);
// Returns the users that may still need them.
std::set<env::NodeId> AwaitedFor(const pb::Batch& checkpoint, const std::set<env::NodeId>& users,
                                 const Files& files, const Contents& contents,
                                 const Frontier& applied);

}  // namespace kvfs::journal::vault
