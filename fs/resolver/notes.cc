#include "fs/resolver/notes.h"

#include <algorithm>
#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs::resolver {

pb::ConflictNote NewNote(pb::ConflictNote::Kind kind, InodeRef ref) {
  pb::ConflictNote note;
  note.set_kind(kind);
  note.set_ino(ref.ino);
  note.set_home(ref.home);
  return note;
}

void AddVersion(const VersionStamp& stamp, const pb::Inode& content, Ino ino, const pb::Link& place,
                pb::ConflictNote* note) {
  auto* version = note->add_versions();
  version->set_dot_epoch(stamp.dot.epoch);
  version->set_dot_counter(stamp.dot.counter);
  version->set_time(stamp.time);
  version->set_ino(ino);
  *version->mutable_place() = place;
  version->set_size(content.size());
  version->set_root(content.content().tree_root());
  version->set_writer(content.writer());
}

void PutNote(pb::ConflictNote note, ChangeSet* changes) {
  Bytes identity(1, static_cast<char>(note.kind()));
  PutFixed64(&identity, note.ino());
  client::HybridTime time = 0;
  for (const auto& version : note.versions()) {
    PutFixed64(&identity, version.dot_epoch());
    PutFixed64(&identity, version.dot_counter());
    time = std::max<client::HybridTime>(time, version.time());
  }
  note.set_noted_at(time);
  const uint64_t hash = DecodeFixed64(AsBytes(Sha256(identity)).data());
  changes->PutNote(keys::ConflictNote(time, hash), note.SerializeAsString());
}

}  // namespace kvfs::fs::resolver
