#include "kvcore/journal/cache/incoming_pins.h"

namespace kvfs::journal {

void IncomingPins::Add(File file, Dot record) {
  const Frontier itself{{record.epoch, record.counter}};
  const std::lock_guard lock(mutex_);
  if (!journal_->HasApplied(itself)) {
    files_[file] = record;
  }
}

void IncomingPins::Release() {
  const std::lock_guard lock(mutex_);
  if (files_.empty()) {
    return;
  }
  released_ = journal_->extent().applied;
  if (files_.size() > 2 * pruned_size_) {  // so that a stash of many records takes linear time
    std::erase_if(files_, [this](const auto& one) { return Has(released_, one.second); });
    pruned_size_ = files_.size();
  }
}

bool IncomingPins::Contains(File file) const {
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(file);
  return found != files_.end() && !Has(released_, found->second);
}

}  // namespace kvfs::journal
