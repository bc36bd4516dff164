#include "fs/names/vacated_names.h"

namespace kvfs::fs {
namespace {

constexpr int64_t kRememberSeconds = 10;

}  // namespace

void VacatedNames::Add(Ino directory, ByteView name, const pb::Inode& file, int64_t now_seconds) {
  const std::lock_guard lock(mutex_);
  entries_[next_] = {directory, Bytes(name), file, now_seconds};
  next_ = (next_ + 1) % entries_.size();
}

std::optional<pb::Inode> VacatedNames::Find(Ino directory, ByteView name,
                                            int64_t now_seconds) const {
  const std::lock_guard lock(mutex_);
  for (size_t age = 1; age <= entries_.size(); ++age) {
    const Entry& entry = entries_[(next_ + entries_.size() - age) % entries_.size()];
    if (entry.directory == directory && entry.name == name &&
        now_seconds - entry.seconds <= kRememberSeconds) {
      return entry.file;
    }
  }
  return std::nullopt;
}

}  // namespace kvfs::fs
