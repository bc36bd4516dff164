#include "fs/model/look_again.h"

#include <utility>

#include "fs/model/keys.h"
#include "kvcore/base/coding.h"
#include "kvcore/base/crc32c.h"

namespace kvfs::fs {
namespace {

std::pair<client::WorkKey, Bytes> JobFor(InodeRef ref, pb::SettleWork work, int64_t now_millis) {
  work.set_attempt(1);
  client::WorkKey line = keys::Work(keys::WorkKind::kSettle, ref, now_millis + kLookAgainMillis[0]);
  line.id.push_back('h');  // beside that of a merged pk
  Bytes value = work.SerializeAsString();
  // Otherwise a job for other places that is due in the same millisecond would replace this one.
  PutFixed32(&line.id, crc32c::Value(value));
  return {std::move(line), std::move(value)};
}

}  // namespace

std::pair<client::WorkKey, Bytes> LookAgainLine(InodeRef ref, const std::vector<pb::Link>& places,
                                                int64_t now_millis) {
  pb::SettleWork work;
  for (const pb::Link& place : places) {
    pb::SettleWork::Hint* hint = work.add_hints();
    hint->set_ino(ref.ino);
    hint->set_home(ref.home);
    *hint->mutable_place() = place;
  }
  return JobFor(ref, std::move(work), now_millis);
}

void LookAgainAt(InodeRef ref, const std::vector<pb::Link>& places, int64_t now_millis,
                 ChangeSet* changes) {
  if (!places.empty()) {
    auto [line, work] = LookAgainLine(ref, places, now_millis);
    changes->PutWork(ref.home, std::move(line), std::move(work));
  }
}

void LookAgainAtEntry(InodeRef directory, const Bytes& ck, int64_t now_millis, ChangeSet* changes) {
  pb::SettleWork work;
  work.add_cks(ck);
  auto [key, value] = JobFor(directory, std::move(work), now_millis);
  changes->PutWork(directory.home, std::move(key), std::move(value));
}

}  // namespace kvfs::fs
