#include "fs/history/restore/restored_conflicts.h"

#include <algorithm>
#include <optional>

#include "fs/model/change_set.h"
#include "fs/model/conflict.h"
#include "fs/model/groups.h"
#include "fs/model/lineage.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"

namespace kvfs::fs::history {
namespace {

// The ancestry is that of the earlier record, so that a merge finds the common ancestor.
void AddRestoredVersion(const pb::Inode& present, const pb::Inode& earlier, const pb::Link& place,
                        pb::ConflictNote* note) {
  pb::ConflictNote::Version* const version = note->add_versions();
  version->set_time(present.mtime().set_at());
  version->set_ino(present.ino());
  version->set_home(earlier.home());
  *version->mutable_place() = place;
  version->set_size(present.size());
  version->set_writer(present.writer());
  const pb::Inode ancestry = AncestryOf(earlier);
  const bool is_derived_copy = !earlier.has_ancestry() && earlier.ino() >= kCopyInoBit;
  version->mutable_ancestry()->set_origin(is_derived_copy ? earlier.conflict().ino()
                                                          : ancestry.ino());
  *version->mutable_ancestry()->mutable_lineage() = ancestry.lineage();
  note->set_noted_at(std::max(note->noted_at(), version->time()));
  note->set_written_at(note->noted_at());
}

}  // namespace

bool IsRestoredCopy(ByteView path, const pb::Inode& past) {
  const ByteView name = path.substr(path.rfind('/') + 1);
  return S_ISREG(past.mode()) && WithoutConflictMark(name).has_value() &&
         !groups::MainFileOf(name).has_value();
}

Task<Errno> NoteRestoredConflict(const Parts* parts, const Past* past, Bytes path, pb::Inode copy) {
  const size_t slash = path.rfind('/');
  KVFS_CO_ASSIGN_OR_RETURN(const InodeRef directory,
                           co_await FindPath(parts->names, path.substr(0, slash)));
  pb::Link copy_place;
  copy_place.set_parent(directory.ino);
  copy_place.set_name(path.substr(slash + 1));
  pb::Link place = copy_place;
  place.set_name(WithoutConflictMark(copy_place.name()).value_or(Bytes()));
  KVFS_CO_ASSIGN_OR_RETURN(const auto file, co_await FindPresent(parts->client, parts->names,
                                                                 directory.ino, place.name()));
  KVFS_CO_ASSIGN_OR_RETURN(
      const auto restored,
      co_await FindPresent(parts->client, parts->names, directory.ino, copy_place.name()));
  KVFS_CO_ASSIGN_OR_RETURN(
      const auto earlier_file,
      co_await FindPresent(past->client, past->names, copy.sole_link().parent(), place.name()));
  if (!file.has_value() || !restored.has_value() || !S_ISREG(file->record.mode())) {
    co_return Errno();
  }
  pb::ConflictNote note;
  note.set_kind(pb::ConflictNote::CONTENT);
  note.set_ino(file->ref.ino);
  note.set_home(file->ref.home);
  AddRestoredVersion(file->record, earlier_file.value_or(*file).record, place, &note);
  AddRestoredVersion(restored->record, copy, copy_place, &note);
  ChangeSet changes;
  changes.PutNote(keys::ConflictNote(note.noted_at(), restored->ref.ino), note.SerializeAsString());
  co_return co_await changes.Commit(parts->client);
}

}  // namespace kvfs::fs::history
