// BurstSteps: which step has changed which inodes of the burst and of the held files. Programs that
// run at the same time share bursts, so a record can hold changes of several steps. Not
// thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <unordered_map>
#include <vector>

#include "kvcore/model/handovers.h"
#include "kvcore/model/tree_history.h"
#include "kvcore/proto/journal.pb.h"

namespace kvfs::journal {

class BurstSteps {
 public:
  // Whether history needs the state before such a commit, which only a seal can give it.
  bool NeedsSealBefore(const Step& step, std::span<const uint64_t> inodes);
  void Add(const Step& step, std::span<const uint64_t> inodes);

  // These two set the steps of a record: of the seal, and of one that releases a held file.
  void DescribeSeal(pb::Record* record) const;
  void DescribeRelease(uint64_t ino, pb::Record* record) const;

  // Follows the seal, and keeps the steps of the files that it has left out.
  void Clear(const std::function<bool(uint64_t)>& is_held);

 private:
  std::vector<replication::StepShare> shares_;     // unsorted, in the order of their first commits
  std::unordered_map<uint64_t, StepId> changers_;  // by inode: the latest
  std::map<uint64_t, Step> held_;                  // by inode: the same
  replication::Handovers handovers_;
  StepId newest_ = 0;
};

void SetStep(const Step& step, pb::Record* record);
void ReadSteps(const pb::Record& record, replication::TreeChange* change);

}  // namespace kvfs::journal
