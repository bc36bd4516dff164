#include "fs/meta/model/look_again.h"

#include <utility>

#include "fs/meta/model/keys.h"
#include "kvcore/base/coding.h"
#include "kvcore/base/crc32c.h"

namespace kvfs::fs {

std::pair<client::WorkKey, Bytes> LookAgainLine(InodeRef ref, const std::vector<pb::Link>& places,
                                                int64_t now_millis) {
  pb::SettleWork work;
  work.set_attempt(1);
  for (const pb::Link& place : places) {
    pb::SettleWork::Hint* hint = work.add_hints();
    hint->set_ino(ref.ino);
    hint->set_home(ref.home);
    *hint->mutable_place() = place;
  }
  client::WorkKey line = keys::Work(keys::WorkKind::kSettle, ref, now_millis + kLookAgainMillis[0]);
  line.id.push_back('h');  // beside that of a merged pk
  Bytes value = work.SerializeAsString();
  // Otherwise a job for other places that is due in the same millisecond would replace this one.
  PutFixed32(&line.id, crc32c::Value(value));
  return {std::move(line), std::move(value)};
}

void LookAgainAt(InodeRef ref, const std::vector<pb::Link>& places, int64_t now_millis,
                 ChangeSet* changes) {
  if (!places.empty()) {
    auto [line, work] = LookAgainLine(ref, places, now_millis);
    changes->PutWork(ref.home, std::move(line), std::move(work));
  }
}

}  // namespace kvfs::fs
