#include "fs/admin/conflict_list.h"

#include <algorithm>

#include "fs/model/change_set.h"
#include "fs/model/conflict.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/model/records.pb.h"
#include "fs/names/namespace.h"
#include "fs/names/paths.h"
#include "fs/admin/conflict_count.h"
#include "fs/admin/repository_finder.h"
#include "fs/files/content_reader.h"
#include "fs/history/entries/thinning.h"
#include "fs/history/restore/history.h"
#include "fs/mount/vfs.h"
#include "fs/programs/program_files.h"

namespace kvfs::fs {
namespace {

const char* KindName(pb::ConflictNote::Kind kind) {
  switch (kind) {
    case pb::ConflictNote::CONTENT:
      return "content";
    case pb::ConflictNote::NAME:
      return "name";
    case pb::ConflictNote::DIRECTORIES:
      return "directories";
    case pb::ConflictNote::EDIT_AND_DELETE:
      return "edit-and-delete";
    case pb::ConflictNote::MOVED_TWICE:
      return "moved-twice";
    case pb::ConflictNote::RESCUED:
      return "rescued";
    case pb::ConflictNote::XATTR:
      return "xattr";
    default:
      return "?";
  }
}

// What a path leads to; ino 0: nothing.
Task<FsResult<InodeRef>> Walk(Namespace* names, Bytes path) {
  auto found = co_await FindPath(names, std::move(path));
  if (!found.ok() && (found.error() == Errno(ENOENT) || found.error() == Errno(ENOTDIR))) {
    co_return InodeRef();
  }
  co_return found;
}

// A file, with the companions that it has if it is a SQLite database.
struct FileGroup {
  Attr attr;
  std::vector<ListedCompanion> companions;
  // When an mtime was last set. The mtimes themselves can be set to anything.
  client::HybridTime written_at = 0;
  client::HybridTime content_time = 0;  // see ContentTime()
};

Task<FsResult<FileGroup>> LoadGroup(client::Client* client, Namespace* names, InodeRef ref,
                                    const pb::Link* place) {
  const auto file = co_await LoadInode(client, ref);
  if (!file.ok()) {
    co_return file.error();
  }
  FileGroup group{.attr = AttrOf(file->record), .written_at = file->record.mtime().set_at()};
  group.content_time = ContentTime(file->record);
  constexpr uint64_t kSmallestPageBytes = 512;  // a database consists of whole pages
  if (!S_ISREG(group.attr.mode) || group.attr.size % kSmallestPageBytes != 0) {
    co_return group;
  }
  const InodeRef directory{.ino = place->parent(), .home = place->parent()};
  for (const std::string suffix : kSqliteCompanions) {
    const auto found = co_await names->Lookup(directory, place->name() + suffix);
    if (!found.ok() && found.error() != Errno(ENOENT) && found.error() != Errno(ENAMETOOLONG)) {
      co_return found.error();
    }
    if (!found.ok() || !S_ISREG(found->attr.mode)) {
      continue;
    }
    const auto companion = co_await LoadInode(client, found->ref);
    if (!companion.ok()) {
      co_return companion.error();
    }
    group.companions.push_back({suffix, FileStamp::Of(AttrOf(companion->record))});
    // Readers create the others.
    if (!HasRole(suffix, FileRole::kWalIndex) && companion->record.size() > 0) {
      group.written_at = std::max(group.written_at, companion->record.mtime().set_at());
      group.content_time = std::max(group.content_time, ContentTime(companion->record));
    }
  }
  co_return group;
}

// Compares a copy with `file`, which has the contested name now. That need not be the winner,
// because editors save by renaming.
KeepReason JudgeCopy(const FileGroup& copy, const std::optional<FileGroup>& file,
                     uint64_t noted_size, client::HybridTime resolved_at) {
  if (!file.has_value()) {
    return KeepReason::kOnlyVersion;
  }
  if (S_ISDIR(copy.attr.mode) || (copy.attr.mode & S_IFMT) != (file->attr.mode & S_IFMT)) {
    return KeepReason::kOtherType;
  }
  // The size reveals a write by a mount whose clock is behind.
  if (copy.written_at > resolved_at || copy.attr.size != noted_size) {
    return KeepReason::kEdited;
  }
  if (file->attr.size == 0 && copy.attr.size > 0 && file->written_at <= resolved_at) {
    return KeepReason::kOnlyVersion;  // an empty file won only in 0.2 and before
  }
  return copy.content_time > file->content_time ? KeepReason::kNewer : KeepReason::kNone;
}

Task<FsResult<ListedConflict>> ToListed(client::Client* client, Namespace* names,
                                        const client::Item* item) {
  ListedConflict listed;
  pb::ConflictNote note;
  if (!note.ParseFromString(item->value())) {
    co_return Errno(EIO);
  }
  listed.id = item->ck;
  listed.kind = KindName(note.kind());
  listed.time = note.noted_at();
  listed.is_of_import = client->derives_tree() && note.written_at() == 0;
  if (note.ancestor() != 0) {
    const InodeRef ref{.ino = note.ancestor(), .home = note.home()};
    auto ancestor = co_await LoadInode(client, ref);
    if (!ancestor.ok() && ancestor.error() != Errno(ENOENT)) {
      co_return ancestor.error();
    }
    if (ancestor.ok() && ancestor->record.nlink() == 0 &&
        ancestor->record.conflict().ino() == note.ino()) {
      listed.ancestor = std::move(*ancestor);
    }
  } else if (client->derives_tree()) {
    KVFS_CO_ASSIGN_OR_RETURN(listed.kept, co_await derive::FindKeptAncestor(client, &note));
    if (listed.kept.has_value()) {
      const pb::Inode& record = listed.ancestor.emplace().record = listed.kept->record;
      listed.ancestor->ref = {.ino = record.ino(), .home = record.home()};
    }
  }
  std::vector<int> unsettled = VersionsToSettle(note);
  const bool can_settle = !unsettled.empty();
  std::optional<FileGroup> file;  // what has the winner's name now
  for (const auto& version : note.versions()) {
    ListedVersion& one = listed.versions.emplace_back();
    one.dot = {version.dot_epoch(), version.dot_counter()};
    one.time = version.time();
    one.ino = version.ino();
    one.size = version.size();
    one.machine = version.writer();
    if (!version.has_place() || version.place().parent() == 0) {
      continue;
    }
    const Ino parent = version.place().parent();
    auto directory = co_await PathOfDirectory(client, parent);
    if (!directory.ok()) {
      co_return directory.error();
    }
    one.path = *directory + "/" + version.place().name();
    auto found = co_await names->Lookup({.ino = parent, .home = parent}, version.place().name());
    if (found.ok() && version.ino() == version.home() && S_ISDIR(found->attr.mode)) {
      KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode unit, co_await LoadInode(client, found->ref));
      one.ino = unit.record.has_unit() ? unit.ref.ino : one.ino;  // a copy may have taken its place
    }
    one.is_there = found.ok() && found->ref.ino == one.ino;
    if (one.is_there && note.kind() == pb::ConflictNote::NAME) {  // what is noted is the name's
      one.size = found->attr.size;
    }
    const int index = static_cast<int>(listed.versions.size()) - 1;
    if (found.ok() ? !one.is_there : found.error() == Errno(ENOENT)) {
      std::erase(unsettled, index);
    }
    if (index == 0 ? !found.ok() : !one.is_there) {
      continue;
    }
    auto group = co_await LoadGroup(client, names, found->ref, &version.place());
    if (!group.ok() && group.error() != Errno(ENOENT)) {
      co_return group.error();
    }
    // A derived note has the time at which the file got its name.
    if (group.ok() && one.is_there && note.kind() == pb::ConflictNote::NAME &&
        client->derives_tree() && !S_ISDIR(group->attr.mode)) {
      one.time = std::max(one.time, group->content_time);
      listed.time = std::max(listed.time, one.time);
    }
    if (!group.ok()) {  // it has just been deleted
      one.keep_reason = index == 0 ? KeepReason::kNone : KeepReason::kEdited;
    } else if (index == 0) {
      file = std::move(*group);
    } else {
      // A derived note has no time of its own, and follows the versions until a copy is changed.
      one.keep_reason =
          JudgeCopy(*group, file, one.size,
                    note.written_at() != 0 ? note.written_at() : item->siblings.front().time);
      one.stamp = FileStamp::Of(group->attr);
      one.companions = std::move(group->companions);
    }
  }
  listed.is_settled = can_settle && unsettled.empty();
  co_return listed;
}

// Whether a note can be about the file with that name and inode, or one of its versions. It reads
// nothing, so that resolving 1,000 conflicts one by one does not load each of them 1,000 times.
bool MayConcern(const client::Item& item, ByteView name, Ino ino) {
  pb::ConflictNote note;
  const std::string plain = WithoutConflictMarks(name);
  const auto matches = [&](const pb::ConflictNote::Version& version) {
    return version.ino() == ino || WithoutConflictMarks(version.place().name()) == plain;
  };
  return !note.ParseFromString(item.value()) || std::ranges::any_of(note.versions(), matches);
}

// It becomes an orphan like any other. The record may have changed since it was listed.
Task<Errno> TryReleaseAncestor(client::Client* client, env::Clock* clock, InodeRef ref) {
  auto ancestor = co_await LoadInode(client, ref);
  if (!ancestor.ok()) {
    co_return ancestor.error() == Errno(ENOENT) ? Errno() : ancestor.error();
  }
  if (!ancestor->record.has_conflict()) {  // another machine has settled the conflict
    co_return Errno();
  }
  ChangeSet changes;
  changes.AllowReserve();
  changes.EraseWork(ancestor->ref.home, OrphanWork(ancestor->record));
  ancestor->record.clear_conflict();
  ancestor->record.set_orphan_due_millis(clock->WallNanos() / 1'000'000);
  changes.PutWork(ancestor->ref.home, OrphanWork(ancestor->record));
  changes.Update(*ancestor);
  co_return co_await changes.Commit(client);
}

}  // namespace

Task<FsResult<std::vector<ListedConflict>>> ListConflicts(client::Client* client, env::Env env,
                                                          Bytes path, size_t limit,
                                                          ConflictFilter filter) {
  constexpr uint32_t kPageItems = 256;
  Namespace names({}, client, env, nullptr);
  RepositoryFinder repositories(&names);
  Ino wanted = 0;
  if (!path.empty()) {
    auto ref = co_await Walk(&names, path);
    if (!ref.ok()) {
      co_return ref.error();
    }
    wanted = ref->ino;
  }
  std::vector<ListedConflict> found;
  std::set<std::string> copies;
  const Bytes prefix = keys::ConflictNotePrefix();
  ItemPages pages(client, keys::ConflictsPk(client->info().realm), prefix, keys::PrefixEnd(prefix),
                  kPageItems);
  while (pages.HasMore() && found.size() < limit) {
    const auto items = co_await pages.Next();
    if (!items.ok()) {
      co_return items.error();
    }
    for (const client::Item& item : *items) {
      if (!path.empty() && !filter.descends && !filter.only_repository &&
          !MayConcern(item, ByteView(path).substr(path.rfind('/') + 1), wanted)) {
        continue;
      }
      auto listed = co_await ToListed(client, &names, &item);
      if (!listed.ok()) {
        co_return listed.error();
      }
      // A conflict that has gained a version since its note was saved has a second one.
      for (size_t i = 1; client->derives_tree() && i < listed->versions.size(); ++i) {
        ListedVersion& version = listed->versions[i];
        if (version.is_there && version.path != listed->versions.front().path &&
            !copies.insert(version.path).second) {
          version.is_there = false;
          version.companions.clear();
          listed->is_settled = std::none_of(listed->versions.begin() + 1, listed->versions.end(),
                                            [](const ListedVersion& one) { return one.is_there; });
        }
      }
      if (!listed->versions.empty()) {
        auto repository = co_await repositories.Find(listed->versions.front().path);
        if (!repository.ok()) {
          co_return repository.error();
        }
        listed->repository = std::move(*repository);
      }
      const auto matches = [&](const ListedVersion& version) {
        return version.path == path || (filter.descends && version.path.starts_with(path + "/")) ||
               (wanted != 0 && version.ino == wanted);
      };
      const bool is_wanted = filter.only_repository
                                 ? listed->repository == path
                                 : path.empty() || std::ranges::any_of(listed->versions, matches);
      if (is_wanted && !(filter.skips_settled && listed->is_settled) && found.size() < limit) {
        found.push_back(std::move(*listed));
      }
    }
  }
  co_return found;
}

Task<FsResult<Bytes>> ReadAncestor(client::Client* client, env::Env env,
                                   const LoadedInode* ancestor, uint64_t offset, uint32_t size,
                                   const derive::KeptAncestor* kept) {
  constexpr uint64_t kCacheBytes = 1u << 20;  // for the nodes of its tree
  Geometry geometry;
  geometry.chunk_bytes = client->info().chunk_bytes;
  auto content = ParseContent(ancestor->record, geometry);
  if (!content.ok()) {
    co_return ToErrno(content.error());
  }
  if (offset >= content->size) {
    co_return Bytes();
  }
  const uint64_t end = std::min(offset + size, content->size);
  FileState state(ancestor->ref, env.scheduler);
  state.content = std::make_shared<const Content>(std::move(*content));
  if (HasInlineBytes(ancestor->record) && kept != nullptr) {
    state.inline_bytes = std::make_shared<const Bytes>(kept->inline_bytes);
  } else if (HasInlineBytes(ancestor->record)) {
    const auto item =
        co_await client->Get({keys::DirectoryPk(state.ref.home), keys::Inline(state.ref.ino)});
    if (!item.ok() || !item->has_value()) {
      co_return item.ok() ? Errno(ENOENT) : ToErrno(item.error());
    }
    auto bytes = InlineBytesOf(ancestor->record, **item);
    if (!bytes.has_value()) {
      co_return Errno(EIO);
    }
    state.inline_bytes = std::make_shared<const Bytes>(std::move(*bytes));
  }
  ChunkReader chunks(client, env, geometry, kCacheBytes);
  ContentReader reader(client, &chunks);
  const Snapshot snapshot = state.TakeSnapshot();
  const auto pieces = co_await reader.Read(&state, snapshot, offset, end, true);
  if (!pieces.ok()) {
    co_return pieces.error();
  }
  co_return JoinPieces(*pieces);
}

Task<Errno> SettleConflict(client::Client* client, env::Env env, ListedConflict conflict,
                           bool newest, Vfs* mount) {
  const auto must_stay = [](const ListedVersion& version) {
    return version.keep_reason != KeepReason::kNone;
  };
  if (newest && std::any_of(conflict.versions.begin(), conflict.versions.end(), must_stay)) {
    co_return Errno(EBUSY);
  }
  for (size_t i = 1; newest && i < conflict.versions.size(); ++i) {
    const ListedVersion& version = conflict.versions[i];
    if (!version.is_there) {
      continue;
    }
    Errno removed = co_await RemoveCopy(client, env, mount, version.path, version.stamp);
    for (const ListedCompanion& companion : version.companions) {
      if (removed.ok()) {
        removed = co_await RemoveCopy(client, env, mount, version.path + companion.suffix,
                                      companion.stamp);
      }
    }
    if (!removed.ok()) {
      co_return removed;
    }
  }
  if (conflict.ancestor.has_value() && !conflict.kept.has_value()) {
    const Errno released = co_await RetryOnConflict(
        [&] { return TryReleaseAncestor(client, env.clock, conflict.ancestor->ref); });
    if (!released.ok()) {
      co_return released;
    }
  }
  client::Commit commit;
  client::Txn txn;
  txn.pk = keys::ConflictsPk(client->info().realm);
  client::Write& erase = txn.writes.emplace_back();
  erase.kind = client::Write::Kind::kErase;
  erase.ck = conflict.id;
  commit.txns.push_back(std::move(txn));
  if (conflict.kept.has_value()) {
    int64_t due_millis = env.clock->WallNanos() / 1'000'000;
    if (mount != nullptr) {  // after an undo of the resolve, a merge needs the ancestor again
      KVFS_CO_ASSIGN_OR_RETURN(const auto setting, co_await mount->history()->Reach());
      due_millis += std::min(setting.has_value() ? setting->keep_micros() : 0, history::kHour) / 1000;
    }
    client::Txn& job = commit.txns.emplace_back();
    job.pk = conflict.kept->key.pk;
    job.work_puts.emplace_back(derive::AncestorsJob(*conflict.kept, due_millis), Bytes());
  }
  auto result = co_await client->Submit(std::move(commit));
  co_return ToErrno(result.status);
}

}  // namespace kvfs::fs
