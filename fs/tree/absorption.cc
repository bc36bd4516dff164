#include "fs/tree/absorption.h"

#include <algorithm>

#include "fs/model/appended_lines.h"
#include "fs/model/lineage.h"
#include "fs/model/posix.h"

namespace kvfs::fs::derive {
namespace {

// Whether it is a database with a WAL or journal, or one of these. It is then sound only together
// with the other files of its commit.
bool IsTied(const pb::Inode& record) {
  return !record.family().companions().empty() ||
         (record.family().has_database() && record.size() > 0);
}

bool HaveSameFamily(const pb::Inode& a, const pb::Inode& b) {
  return a.family().commit() == b.family().commit() || (!IsTied(a) && !IsTied(b));
}

Bytes DigestOf(const Subject& subject) {
  return subject.withheld.empty() ? ContentDigest(subject.record, subject.bytes) : subject.withheld;
}

}  // namespace

bool AreEqual(const Subject& a, const Subject& b) {
  if (a.record.size() != b.record.size() || !HaveSameFamily(a.record, b.record)) {
    return false;
  }
  return (!a.record.digest().empty() && a.record.digest() == b.record.digest()) ||
         DigestOf(a) == DigestOf(b);
}

bool Absorbs(const Subject& heir, const Subject& version) {
  if (AreEqual(heir, version)) {
    return true;
  }
  const pb::Inode& own = version.record;
  // An empty heir has nothing to offer, and the files of one commit are only sound together.
  if (!S_ISREG(own.mode()) || heir.record.size() == 0 || IsTied(own)) {
    return false;
  }
  if (!own.edition().digest().empty()) {
    return IsRefreshedIndex(own, heir.record);
  }
  return own.size() == 0 || IsSavedUnchanged(own, heir.record) ||
         (appended_lines::HaveSameBase(own, heir.record) &&
          appended_lines::MissingBytes(heir.record.appends(), own.appends()) == 0);
}

Reduction Reduce(size_t count, const std::function<bool(size_t heir, size_t version)>& absorbs) {
  Reduction reduction;
  std::vector<size_t>& kept = reduction.kept;
  for (size_t next = 0; next < count; ++next) {
    const auto heir = std::ranges::find_if(kept, [&](size_t one) { return absorbs(one, next); });
    reduction.heir.push_back(heir != kept.end() ? *heir : next);
    if (heir != kept.end()) {
      continue;
    }
    // It is kept, and takes the place of the best version that it absorbs, so that the work that
    // ranked there keeps its rank.
    std::vector<size_t> rest;
    bool is_placed = false;
    for (const size_t one : kept) {
      if (!absorbs(next, one)) {
        rest.push_back(one);
        continue;
      }
      std::ranges::replace(reduction.heir, one, next);
      if (!std::exchange(is_placed, true)) {
        rest.push_back(next);
      }
    }
    if (!is_placed) {
      rest.push_back(next);
    }
    kept = std::move(rest);
  }
  return reduction;
}

}  // namespace kvfs::fs::derive
