// JobIndex: reads the stored jobs of the tree for the mount. Any number of them may wait for an
// absent machine, so it reads those again only when something has changed for them. Thread-safe.
#pragma once

#include <mutex>
#include <vector>

#include "kvcore/api/local_replica.h"
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class JobIndex {
 public:
  explicit JobIndex(const Shared& shared) : shared_(shared) {}

  // As Client::DueWork(), with WorkItem::visits. Leaves out the jobs up to `after`.
  Result<std::vector<client::WorkItem>> Due(int64_t now_millis, uint32_t limit,
                                            const std::optional<client::WorkKey>& after = {}) const;

  // These three are those of client::LocalReplica.
  Result<std::vector<client::WorkItem>> Runnable(int64_t now_millis, uint32_t limit);
  bool SetAside(const client::WorkItem& job);
  Result<std::vector<client::LocalReplica::UnmergedJob>> TakeUnmerged();

  // Call it when the tree has gained a job that is due at that time.
  void NoteJob(int64_t due_millis);

 private:
  // What decides whether a job can get on.
  struct Conditions {
    Frontier settled;
    uint64_t connectivity = 0;
    bool awaits_bases = false;
    bool is_any_disk_full = false;

    bool operator==(const Conditions&) const = default;
  };

  const Shared shared_;
  std::mutex mutex_;  // guards the next three
  Conditions conditions_;
  std::optional<client::WorkKey> last_set_aside_;  // under `conditions_`
  int64_t read_until_ = INT64_MIN;  // the last read has seen all jobs that are due before that
  std::mutex taken_mutex_;          // guards the rest
  Frontier taken_;
  uint64_t taken_in_ = 0;  // connectivity
};

}  // namespace kvfs::journal
