#include "fs/history/entries/thinning.h"

#include <algorithm>
#include <cstdlib>
#include "fs/model/posix.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs::history {
namespace {

uint64_t KeyOfName(Ino directory, const Entry& entry) {
  return SipHash24({directory, 0}, entry.name());
}

// Whether the two are entries of one name or inode, with one cause.
bool AreAlike(const StoredEntry& a, const StoredEntry& b) {
  constexpr size_t kTimeAndInode = 2 * sizeof(uint64_t);
  return a.entry.cause() == b.entry.cause() && a.entry.name() == b.entry.name() &&
         a.ck.substr(0, a.ck.size() - kTimeAndInode) == b.ck.substr(0, b.ck.size() - kTimeAndInode);
}

}  // namespace

int64_t AllowedGap(int64_t age_micros) {
  if (age_micros < kHour) {
    return 0;
  }
  return age_micros < kDay ? kThinnedPeriod : kHour;
}

uint64_t LackingBytes(uint64_t total, uint64_t available, uint64_t needed) {
  constexpr uint64_t kMaxSpareBytes = uint64_t{1} << 30;
  const uint64_t wanted = needed + std::min(total / 20, kMaxSpareBytes);
  return wanted - std::min(wanted, available);
}

bool HasRested(const Entry& entry) {
  // A time in the future is from a machine whose clock is ahead.
  if (!entry.name().empty()) {
    return std::abs(entry.until() - entry.born()) >= kSecond;
  }
  constexpr uint64_t kBytesPerSecondOfRest = 64U << 20;
  const uint64_t seconds = std::max<uint64_t>(entry.size() / kBytesPerSecondOfRest, 1);
  return std::abs(entry.until() - entry.since()) >= kSecond * static_cast<int64_t>(seconds);
}

// The first and the last of a run stay. A directory's entries stay, since its files need them.
Thinned ThinEntries(const Entries& entries, int64_t now) {
  Thinned thinned;
  size_t kept = 0;
  for (size_t i = 1; i + 1 < entries.size(); ++i) {
    const Entry& next = entries[i + 1].entry;
    if (!AreAlike(entries[kept], entries[i]) || !AreAlike(entries[i], entries[i + 1]) ||
        S_ISDIR(entries[i].entry.mode()) ||
        next.until() - entries[kept].entry.until() >= AllowedGap(now - next.until())) {
      kept = i;
      continue;
    }
    if (thinned.extended.empty() || thinned.extended.back().ck != entries[kept].ck) {
      thinned.extended.push_back(entries[kept]);
    }
    thinned.extended.back().entry.set_thinned_until(next.until());
    thinned.erased.push_back(entries[i]);
  }
  return thinned;
}

Replacements::Replacement& Replacements::SlotOf(uint64_t key) {
  constexpr size_t kSlots = 16'384;
  replacements_.resize(kSlots);
  return replacements_[key % kSlots];
}

void Replacements::NoteRecorded(Ino directory, const Entry& entry) {
  const uint64_t key = KeyOfName(directory, entry);
  Replacement& slot = SlotOf(key);
  if (entry.cause() == Entry::REPLACED) {
    slot = {.key = key};
  } else if (slot.key == key && entry.cause() != Entry::NAMED) {
    slot = {};
  }
}

bool Replacements::IsEndedBy(Ino directory, const Entry& entry) {
  const uint64_t key = KeyOfName(directory, entry);
  Replacement& slot = SlotOf(key);
  if (slot.key != key || (entry.cause() != Entry::DELETED && entry.cause() != Entry::RENAMED)) {
    return false;
  }
  if (slot.removed == 0) {
    slot.removed = entry.ino();
    slot.removed_at = entry.until();
  }
  return slot.removed == entry.ino() && entry.until() - slot.removed_at < kSecond;
}

}  // namespace kvfs::fs::history
