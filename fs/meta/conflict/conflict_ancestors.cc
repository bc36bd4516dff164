// ConflictResolver: the common ancestor of contents in conflict
// (doc/design/conflict-resolution.md).

#include <algorithm>

#include "fs/meta/conflict/conflict_resolver.h"
#include "fs/meta/model/keys.h"
#include "fs/meta/model/lineage.h"
#include "fs/meta/model/posix.h"

namespace kvfs::fs {
namespace {

// An ancestor is an orphan that is not due before somebody settles the conflict.
constexpr int64_t kNeverMillis = INT64_MAX / 2;
constexpr int64_t kNameConflictMillis = 60'000;

std::optional<Revision> CommonToAll(const std::vector<pb::Inode>& contents) {
  const pb::Inode winner = AncestryOf(contents.front());
  std::optional<Revision> common = RevisionOf(winner);
  for (size_t i = 1; i < contents.size(); ++i) {
    const pb::Inode lost = AncestryOf(contents[i]);
    if (lost.ino() != winner.ino()) {
      return std::nullopt;
    }
    common = std::min(common, CommonRevision(winner, lost));  // nothing is least
  }
  return common;
}

pb::Inode OrphanOf(const pb::Ancestor& ancestor, InodeRef ref, const pb::Inode& file) {
  pb::Inode record;
  record.set_ino(ref.ino);
  record.set_home(ref.home);
  record.set_mode(S_IFREG);
  record.set_realm(file.realm());
  record.set_size(ancestor.size());
  record.set_allocated_bytes(ancestor.allocated_bytes());
  *record.mutable_content() = ancestor.content();
  *record.mutable_mtime() = ancestor.mtime();
  record.mutable_conflict()->set_ino(file.ino());
  record.set_orphan_due_millis(kNeverMillis);
  return record;
}

}  // namespace

Task<Errno> ConflictResolver::PutAncestor(const std::vector<pb::Inode>* contents, client::Dot dot,
                                          pb::ConflictNote* note, ChangeSet* changes) {
  const pb::Inode& winner = contents->front();
  const InodeRef original{.ino = winner.ino(), .home = winner.home()};
  const std::optional<Revision> common = CommonToAll(*contents);
  if (!common.has_value()) {
    co_return 0;
  }
  // It lies in the birth directory of the version whose side saved it.
  const Bytes ck = keys::Ancestor(AncestryOf(winner).ino(), *common);
  auto item = co_await Get(original.home, ck);
  if (const Ino other = contents->back().home(); item.ok() && !*item && other != original.home) {
    item = co_await Get(other, ck);
  }
  if (!item.ok()) {
    co_return item.error();
  }
  // One that is damaged must not stand in the way of the versions that people have written.
  pb::Ancestor ancestor;
  if (!item->has_value() || !ancestor.ParseFromString((*item)->value())) {
    co_return 0;
  }
  const InodeRef ref{.ino = CopyIno(CopyIno(original.ino, dot), dot), .home = original.home};
  const pb::Inode record = OrphanOf(ancestor, ref, winner);
  if (!RecordFits(record)) {
    co_return 0;
  }
  if (HasChunks(record) && contents_ != nullptr) {
    const auto is_whole = co_await contents_->AddReferences(ref, record);
    if (!is_whole.ok() && is_whole.error() != Errno(ENOENT) && is_whole.error() != Errno(EIO)) {
      co_return is_whole.error();
    }
    if (!is_whole.ok() || !*is_whole) {
      co_return 0;
    }
  }
  if (HasInlineBytes(record)) {
    changes->Put(ref.home, keys::Inline(ref.ino), ContentMark(record) + ancestor.inline_content());
  }
  changes->Put(ref.home, keys::Inode(ref.ino), EncodeInode(record));
  changes->PutWork(ref.home, OrphanWork(record));
  note->set_ancestor(ref.ino);
  co_return 0;
}

// All sides have met: once the file is resolved, nobody asks what they began with.
Task<FsResult<bool>> ConflictResolver::RunAncestors(client::WorkItem line) {
  constexpr uint32_t kMostErases = 1000;
  const auto ref = keys::ParseWorkId(line.key.id);
  if (!ref) {
    co_return Errno(EIO);
  }
  if (line.value == kOfSuccessor) {
    // The conflict would be over a name, which the line does not know. Its job gets time to run.
    ChangeSet later;
    later.AllowReserve();
    later.EraseWork(ref->home, line.key);
    later.PutWork(ref->home,
                  keys::Work(keys::WorkKind::kAncestors, *ref, NowMillis() + kNameConflictMillis));
    const Errno put_off = co_await later.Commit(client_);
    co_return put_off.ok() ? FsResult<bool>(true) : put_off;
  }
  const auto file = co_await LoadResolved(client_, this, *ref, Freshness::kNow);
  if (!file.ok() && file.error() != Errno(ENOENT)) {
    co_return file.error();
  }
  if (file.ok() && file->in_conflict) {
    co_return false;
  }
  const Bytes prefix = keys::AncestorPrefix(ref->ino);
  auto kept = co_await client_->Scan(keys::DirectoryPk(ref->home), prefix, keys::PrefixEnd(prefix),
                                     kMostErases);
  if (!kept.ok()) {
    co_return ToErrno(kept.error());
  }
  ChangeSet changes;
  changes.AllowReserve();
  for (client::Item& item : kept->items) {
    changes.Erase(ref->home, std::move(item.ck));
  }
  if (!kept->more) {
    changes.EraseWork(ref->home, line.key);
  }
  const Errno done = co_await changes.Commit(client_);
  if (!done.ok()) {
    co_return done;
  }
  co_return true;
}

}  // namespace kvfs::fs
