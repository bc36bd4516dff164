#include "kvcore/journal/log/burst_steps.h"

#include <algorithm>
#include <string>

namespace kvfs::journal {
namespace {

using replication::StepShare;

void WriteStep(const Step& step, pb::StepShare* share) {
  share->set_id(step.id);
  share->set_program(std::string(step.program.text()));
  share->set_undoes(step.undoes);
}

Step StepOfShare(const pb::StepShare& share) {
  return {.id = share.id(), .undoes = share.undoes(), .program = ProgramLabel(share.program())};
}

// A mount numbers its steps in order, from a random start, and the numbers wrap around.
bool IsLaterStep(StepId id, StepId other) {
  return id != 0 && (other == 0 || static_cast<int32_t>(id - other) > 0);
}

}  // namespace

bool BurstSteps::NeedsSealBefore(const Step& step, std::span<const uint64_t> inodes) {
  bool needs_seal = IsLaterStep(step.id, newest_);
  for (const uint64_t ino : inodes) {
    const auto changer = changers_.find(ino);
    // Commits without a step are upkeep, such as the freeing of a deleted file.
    if (step.id != 0 && changer != changers_.end() && changer->second != step.id) {
      needs_seal |= handovers_.IsFirst(ino, changer->second, step.id);
    }
  }
  return needs_seal;
}

void BurstSteps::Add(const Step& step, std::span<const uint64_t> inodes) {
  newest_ = IsLaterStep(step.id, newest_) ? step.id : newest_;
  for (const uint64_t ino : inodes) {
    const auto [changer, is_first] = changers_.try_emplace(ino, step.id);
    if (!is_first && (changer->second == step.id || step.id == 0)) {
      continue;
    }
    changer->second = step.id;
    auto share = std::ranges::find(shares_, step.id, [](const auto& one) { return one.step.id; });
    if (share == shares_.end()) {
      share = shares_.insert(share, {.step = step});
    }
    share->inodes.push_back(ino);
  }
}

// The step with the most inodes lists only those that it has in common with others.
void BurstSteps::DescribeSeal(pb::Record* record) const {
  const auto largest =
      std::ranges::max_element(shares_, {}, [](const StepShare& one) { return one.inodes.size(); });
  if (largest == shares_.end()) {
    return;
  }
  SetStep(largest->step, record);
  if (shares_.size() == 1) {
    return;
  }
  std::vector<uint64_t> of_others;
  for (const StepShare& share : shares_) {
    if (&share != &*largest) {
      of_others.append_range(share.inodes);
    }
  }
  std::ranges::sort(of_others);
  for (const StepShare& share : shares_) {
    std::vector<uint64_t> listed = share.inodes;
    std::erase_if(listed,
                  [&](uint64_t ino) { return !std::ranges::binary_search(of_others, ino); });
    if (!listed.empty()) {
      pb::StepShare* const added = record->add_shares();
      WriteStep(share.step, added);
      added->mutable_inodes()->Assign(listed.begin(), listed.end());
    }
  }
}

void BurstSteps::DescribeRelease(uint64_t ino, pb::Record* record) const {
  if (const auto step = held_.find(ino); step != held_.end()) {
    SetStep(step->second, record);
  }
}

void BurstSteps::Clear(const std::function<bool(uint64_t)>& is_held) {
  std::erase_if(held_, [&](const auto& one) { return !is_held(one.first); });
  for (const StepShare& share : shares_) {
    for (const uint64_t ino : share.inodes) {
      if (share.step.id != 0 && changers_.at(ino) == share.step.id && is_held(ino)) {
        held_[ino] = share.step;
      }
    }
  }
  shares_.clear();
  changers_.clear();
}

void SetStep(const Step& step, pb::Record* record) {
  if (step.id != 0) {
    WriteStep(step, record->mutable_step());
  }
}

void ReadSteps(const pb::Record& record, replication::TreeChange* change) {
  change->step = StepOfShare(record.step());
  for (const pb::StepShare& share : record.shares()) {
    StepShare& read = change->shares.emplace_back(StepOfShare(share));
    read.inodes.assign(share.inodes().begin(), share.inodes().end());
    std::ranges::sort(read.inodes);
  }
}

}  // namespace kvfs::journal
