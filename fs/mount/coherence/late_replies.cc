#include "fs/mount/coherence/late_replies.h"

namespace kvfs::fs {
namespace {

// The first two rounds end within the 50 ms in which another machine's change should show.
constexpr std::array<int64_t, 3> kRoundPausesMicros = {10'000, 25'000, kMaxReplyMicros};

}  // namespace

// A reply writes its time and then reads the change, and a change does the reverse. So at least one
// of the two sees the other.
bool LateReplies::HasChangedSince(Ino ino, uint64_t mark) {
  if (!parts_.is_on) {
    return false;
  }
  Slot& slot = SlotOf(ino);
  slot.reply_micros = parts_.clock->MonotonicMicros();
  return slot.change > mark;
}

bool LateReplies::NoteChange(Ino ino) {
  if (!parts_.is_on) {
    return false;
  }
  Slot& slot = SlotOf(ino);
  const uint64_t change = ++change_count_;
  for (uint64_t known = slot.change; known < change;) {
    slot.change.compare_exchange_weak(known, change);
  }
  return slot.reply_micros > parts_.clock->MonotonicMicros() - kMaxReplyMicros;
}

void LateReplies::NoteReply(Ino ino, uint64_t mark) {
  if (HasChangedSince(ino, mark)) {
    Repeat(ino);
  }
}

void LateReplies::NoteReply(const EntryName& entry, uint64_t mark) {
  if (HasChangedSince(entry.parent, mark)) {
    Repeat(entry);
  }
}

void LateReplies::Repeat(Ino ino) {
  const std::lock_guard lock(mutex_);
  OpenBatchLocked()->inodes.insert(ino);
}

void LateReplies::Repeat(const EntryName& entry) {
  const std::lock_guard lock(mutex_);
  OpenBatchLocked()->names.insert(entry);
}

LateReplies::Batch* LateReplies::OpenBatchLocked() {
  if (open_ == nullptr) {
    open_ = std::make_shared<Batch>();
    Schedule(open_, 0);
  }
  return open_.get();
}

void LateReplies::Schedule(std::shared_ptr<Batch> batch, size_t round) {
  parts_.tasks->PostAfter(kRoundPausesMicros.at(round), env::Priority::kForeground,
                          [this, batch = std::move(batch), round] { return Run(batch, round); });
}

Task<void> LateReplies::Run(std::shared_ptr<Batch> batch, size_t round) {
  if (const std::lock_guard lock(mutex_); open_ == batch) {
    open_ = nullptr;
  }
  for (const EntryName& entry : batch->names) {
    co_await parts_.check_name(entry);
  }
  for (const Ino ino : batch->inodes) {
    parts_.forget_inode(ino);
  }
  if (round + 1 < kRoundPausesMicros.size()) {
    Schedule(std::move(batch), round + 1);
  }
}

}  // namespace kvfs::fs
