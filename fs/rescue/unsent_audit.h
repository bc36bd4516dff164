// UnsentAudit: finds out from the readable journal records of a damaged store which unsent work is
// lost, and which records must be left out because they would send a file without its bytes.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "fs/rescue/lost_commits.h"
#include "fs/tree/facts.pb.h"
#include "kvcore/engine/rescue/damaged_log.h"
#include "kvcore/journal/log/record.h"

namespace kvfs::fs {

class UnsentAudit {
 public:
  struct Findings {
    uint64_t lost_changes = 0;
    // The damage follows the last readable change, so nothing tells whether it held further ones.
    bool is_end_lost = false;
    int64_t lost_after_millis = 0;  // the last readable change before the first lost one, or 0
    std::set<Ino> unfilled;         // files whose latest save is lost
    std::set<Ino> mentioned;        // files that a lost change may have concerned
    std::set<Bytes> withdrawn;      // the journal::RescuedKey() of each record to leave out
    // The chunks that the unsent records have added and not dropped, with their files.
    std::set<std::pair<replication::ChunkId, Ino>> new_chunks;
    std::vector<journal::pb::Record> lost_commits;  // the readable ones of the lost bursts
  };

  // First these four, with all that is readable. The last three need the order of the logs.
  void AddKey(ByteView key, ByteView value);
  void EraseKey(ByteView key) { held_.erase(Bytes(key)); }
  void AddLoggedRecord(const journal::pb::Record& record);
  void AddGap(const engine::LogGap& gap);

  // Returns the dot, order and dependencies of the record that the daemon had yet to make: of a
  // burst that no seal is known to have followed, or else of the held files.
  std::optional<journal::pb::Record> FindUnsealed() const;

  // Then this, in the order of journal::RescuedKey().
  void AddRecord(const journal::pb::Record& record);

  Findings Finish();

 private:
  struct Actor {
    uint64_t last = 0;  // of the records that are readable or elsewhere
    int64_t millis = 0;
    RecentFiles recent;
  };
  // A file that a record has left empty, and that no later one has filled or deleted.
  struct EmptyFile {
    std::vector<Bytes> records;  // the keys of that record and the later ones about the file
    bool is_unfilled = false;
  };

  void AddCommit(ByteView key, ByteView value);
  void AddHeldFile(ByteView key, ByteView value);
  void ForgetReleased(const pb::FactChanges::OfInode& file, uint64_t order);
  std::optional<journal::pb::Record> FindRelease() const;
  // The `count` records of an actor that follow its record `after` are lost.
  void AddLoss(uint64_t id, uint64_t after, uint64_t count);
  void AddLostCommit(const journal::pb::Record& commit, RecentFiles* recent);
  void FollowFile(const pb::FactChanges::OfInode& file, const Bytes& record_key);

  journal::Frontier elsewhere_;  // the records that another machine has
  journal::Counts heads_;        // those that this one had
  uint64_t head_order_ = 0;      // the Lamport time of the latest of those
  // The commits of bursts, also of sealed ones: by the dot of their seal, and by their key.
  std::map<journal::Dot, std::map<Bytes, journal::pb::Record>> bursts_;
  std::map<Bytes, journal::pb::Record> held_;  // by key
  std::optional<journal::Dot> last_logged_;
  uint64_t batches_lost_at_end_ = 0;  // after that record
  std::vector<InodeRef> mentioned_;

  std::map<uint64_t, Actor> actors_;
  std::map<Ino, EmptyFile> empty_;
  Findings findings_;
};

}  // namespace kvfs::fs
