#include "fs/vfs/admin/conflict_list.h"

#include <algorithm>

#include "fs/meta/model/change_set.h"
#include "fs/meta/model/item_pages.h"
#include "fs/meta/model/keys.h"
#include "fs/meta/model/posix.h"
#include "fs/meta/model/records.pb.h"
#include "fs/meta/namespace/namespace.h"
#include "fs/meta/namespace/paths.h"
#include "fs/vfs/core/vfs.h"
#include "fs/vfs/file/content_reader.h"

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

// Compares a copy with `file`, the inode that has the contested name now. That need not be the
// winner, because editors save by renaming. Uses the times at which the mtimes were set, since the
// mtimes themselves can be set to anything.
Task<FsResult<KeepReason>> JudgeCopy(client::Client* client, InodeRef copy, InodeRef file,
                                     client::HybridTime resolved_at) {
  if (file.ino == 0) {
    co_return KeepReason::kOnlyVersion;
  }
  const auto loser = co_await LoadInode(client, copy);
  const auto winner = co_await LoadInode(client, file);
  if (!loser.ok() || !winner.ok()) {
    co_return loser.ok() ? winner.error() : loser.error();
  }
  const uint32_t type = loser->record.mode() & S_IFMT;
  if (type == S_IFDIR || type != (winner->record.mode() & S_IFMT)) {
    co_return KeepReason::kOtherType;
  }
  const client::HybridTime written_at = loser->record.mtime().set_at();
  if (written_at > resolved_at) {
    co_return KeepReason::kEdited;
  }
  co_return written_at > winner->record.mtime().set_at() ? KeepReason::kNewer : KeepReason::kNone;
}

// Unlinks `path` if it still leads to inode `ino`.
Task<Errno> UnlinkCopy(Namespace* names, Bytes path, Ino ino) {
  const size_t slash = path.rfind('/');
  const auto directory = co_await FindPath(names, path.substr(0, slash));
  if (!directory.ok()) {
    co_return directory.error();
  }
  const Bytes name = path.substr(slash + 1);
  const auto there = co_await names->Lookup(*directory, name);
  if (!there.ok() || there->ref.ino != ino) {
    co_return there.ok() ? Errno(ESTALE) : there.error();
  }
  const auto gone = co_await names->Unlink(*directory, name);
  co_return gone.ok() ? Errno() : gone.error();
}

// The same through a mount. Walks the path as the kernel would, because the mount only accepts
// directories that have been looked up.
Task<Errno> UnlinkCopy(Vfs* mount, Bytes path, Ino ino) {
  std::vector<Ino> walked{kRootIno};
  Errno done;
  for (size_t begin = 1; done.ok() && begin < path.size();) {
    const size_t end = std::min(path.find('/', begin), path.size());
    const auto next = co_await mount->Lookup(walked.back(), path.substr(begin, end - begin));
    if (next.ok()) {
      walked.push_back(next->attr.ino);
    } else {
      done = next.error();
    }
    begin = end + 1;
  }
  if (done.ok() && walked.back() != ino) {
    done = Errno(ESTALE);
  }
  if (done.ok()) {
    const Ino parent = walked[walked.size() - 2];
    const Bytes name = path.substr(path.rfind('/') + 1);
    done = co_await mount->Unlink(parent, name);
    co_await mount->ForgetName(parent, name);
  }
  for (size_t i = 1; i < walked.size(); ++i) {
    mount->Forget(walked[i], 1);
  }
  co_return done;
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
  }
  size_t copies = 0;
  size_t gone_copies = 0;
  InodeRef file;  // what has the winner's name now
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
    one.is_there = found.ok() && found->ref.ino == one.ino;
    if (one.is_there && note.kind() == pb::ConflictNote::NAME) {  // what is noted is the name's
      one.size = found->attr.size;
    }
    if (listed.versions.size() > 1 && one.path != listed.versions.front().path) {
      ++copies;
      gone_copies += (found.ok() ? !one.is_there : found.error() == Errno(ENOENT)) ? 1 : 0;
    }
    if (listed.versions.size() == 1) {
      file = found.ok() ? found->ref : InodeRef();
    } else if (one.is_there) {
      const auto reason = co_await JudgeCopy(client, found->ref, file, item->siblings.front().time);
      if (!reason.ok() && reason.error() != Errno(ENOENT)) {
        co_return reason.error();
      }
      // ENOENT: one of the two has just been deleted.
      one.keep_reason = reason.ok() ? *reason : KeepReason::kOnlyVersion;
      if (one.keep_reason == KeepReason::kNone && found->attr.size != one.size) {
        one.keep_reason = KeepReason::kEdited;  // by a mount whose clock is behind
      }
    }
  }
  listed.is_settled =
      (note.kind() == pb::ConflictNote::CONTENT || note.kind() == pb::ConflictNote::NAME ||
       note.kind() == pb::ConflictNote::DIRECTORIES) &&
      copies > 0 && gone_copies == copies;
  co_return listed;
}

// It becomes an orphan like any other.
Task<Errno> ReleaseAncestor(client::Client* client, env::Clock* clock, LoadedInode* ancestor) {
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
  Ino wanted = 0;
  if (!path.empty()) {
    auto ref = co_await Walk(&names, path);
    if (!ref.ok()) {
      co_return ref.error();
    }
    wanted = ref->ino;
  }
  std::vector<ListedConflict> found;
  const Bytes prefix = keys::ConflictNotePrefix();
  ItemPages pages(client, keys::ConflictsPk(client->info().realm), prefix, keys::PrefixEnd(prefix),
                  kPageItems);
  while (pages.HasMore() && found.size() < limit) {
    const auto items = co_await pages.Next();
    if (!items.ok()) {
      co_return items.error();
    }
    for (const client::Item& item : *items) {
      auto listed = co_await ToListed(client, &names, &item);
      if (!listed.ok()) {
        co_return listed.error();
      }
      const bool is_wanted =
          path.empty() ||
          std::any_of(listed->versions.begin(), listed->versions.end(),
                      [&](const ListedVersion& version) {
                        return version.path == path ||
                               (filter.descends && version.path.starts_with(path + "/")) ||
                               (wanted != 0 && version.ino == wanted);
                      });
      if (is_wanted && !(filter.skips_settled && listed->is_settled) && found.size() < limit) {
        found.push_back(std::move(*listed));
      }
    }
  }
  co_return found;
}

Task<FsResult<Bytes>> ReadAncestor(client::Client* client, env::Env env,
                                   const LoadedInode* ancestor, uint64_t offset, uint32_t size) {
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
  if (HasInlineBytes(ancestor->record)) {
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
  Namespace names({.is_shared = true}, client, env, nullptr);
  for (size_t i = 1; newest && i < conflict.versions.size(); ++i) {
    const ListedVersion& version = conflict.versions[i];
    if (!version.is_there) {
      continue;
    }
    Errno removed;
    if (mount != nullptr) {
      removed = co_await UnlinkCopy(mount, version.path, version.ino);
    } else {
      removed = co_await UnlinkCopy(&names, version.path, version.ino);
    }
    if (!removed.ok()) {
      co_return removed;
    }
  }
  if (conflict.ancestor.has_value()) {
    const Errno released = co_await ReleaseAncestor(client, env.clock, &*conflict.ancestor);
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
  auto result = co_await client->Submit(std::move(commit));
  co_return ToErrno(result.status);
}

}  // namespace kvfs::fs
