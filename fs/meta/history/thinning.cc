#include "fs/meta/history/thinning.h"

#include <algorithm>
#include <cstdlib>
#include "kvcore/base/hash.h"

namespace kvfs::fs::history {
namespace {

constexpr size_t kBuckets = 65'536;
constexpr int64_t kBurstMicros = 7 * kThinnedPeriod;  // eight small versions

// A version costs a reference per chunk, so larger files get them less often.
int64_t PeriodOf(uint64_t bytes) {
  return kThinnedPeriod *
         static_cast<int64_t>(std::min<uint64_t>(1 + (bytes >> 23), kDay / kThinnedPeriod));
}

uint64_t KeyOfName(Ino directory, const Entry& entry) {
  return SipHash24({directory, 0}, entry.name());
}

}  // namespace

bool HasLasted(int64_t from, int64_t until, uint64_t bytes) {
  // A time in the future is from a machine whose clock is ahead.
  return std::abs(until - from) >=
         kSecond * static_cast<int64_t>(std::clamp<uint64_t>(bytes >> 22, 1, 10));
}

std::optional<int64_t> Thinning::Admit(Ino subject, const Entry& entry) {
  const int64_t now = entry.until();
  if (!HasLasted(entry.born(), now, 0)) {
    return std::nullopt;
  }
  buckets_.resize(kBuckets);
  const uint64_t key = SipHash24({subject, static_cast<uint64_t>(entry.cause())}, entry.name());
  Bucket& bucket = buckets_[key % kBuckets];
  const int64_t debt = bucket.key == key ? std::max<int64_t>(bucket.full_at - now, 0) : 0;
  // A file that is written without a pause still gets one version in each period.
  const bool is_overdue = debt == 0 && now - entry.born() >= kThinnedPeriod;
  const bool is_fleeting = entry.name().empty() && !HasLasted(entry.since(), now, entry.size());
  if (debt > kBurstMicros || (is_fleeting && !is_overdue)) {
    return std::nullopt;
  }
  // A deletion leaves no later version to fall back on, so its size does not count.
  bucket = {key, now + debt + PeriodOf(entry.cause() == Entry::DELETED ? 0 : entry.size())};
  return bucket.full_at - kBurstMicros > now ? bucket.full_at - kBurstMicros : 0;
}

Thinning::Replacement& Thinning::SlotOf(uint64_t key) {
  constexpr size_t kSlots = 16'384;
  replacements_.resize(kSlots);
  return replacements_[key % kSlots];
}

void Thinning::NoteRecorded(Ino directory, const Entry& entry) {
  const uint64_t key = KeyOfName(directory, entry);
  Replacement& slot = SlotOf(key);
  if (entry.cause() == Entry::REPLACED) {
    slot = {.key = key};
  } else if (slot.key == key && entry.cause() != Entry::NAMED) {
    slot = {};
  }
}

bool Thinning::EndsReplacement(Ino directory, const Entry& entry) {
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
