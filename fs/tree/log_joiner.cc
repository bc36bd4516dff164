#include "fs/tree/log_joiner.h"

#include <algorithm>

#include "fs/model/appended_lines.h"
#include "fs/model/change_set.h"
#include "fs/model/conflict.h"
#include "fs/model/item_pages.h"
#include "fs/model/lineage.h"

namespace kvfs::fs::derive {
namespace {

constexpr uint32_t kLogsPerPage = 64;

struct LogVersion {
  LoadedInode inode;
  FileBytes bytes;
};

// Fails with kRetry if the version has gone.
Task<FsResult<LogVersion>> ReadLogVersion(client::Client* client, InodeRef ref) {
  std::vector<client::ItemKey> wanted;
  wanted.push_back(keys::RecordItem(ref));
  wanted.emplace_back(keys::DirectoryPk(ref.home), keys::Inline(ref.ino));
  const auto items = co_await client->GetMany(std::move(wanted));
  KVFS_CO_RETURN_IF_ERROR(ToErrno(items.status()));
  if (!items->front().has_value() || !items->back().has_value()) {
    co_return kRetry;
  }
  KVFS_CO_ASSIGN_OR_RETURN(LoadedInode inode,
                           InodeFromItems(ref, *items->front(), nullptr, nullptr));
  FileBytes bytes{inode.record, InlineBytesOf(inode.record, *items->back()).value_or(Bytes())};
  co_return LogVersion{std::move(inode), std::move(bytes)};
}

// Returns `first` with the lines that only `second` has, or nullopt if the bytes are no lines after
// all. Fails with kRetry if there are none to join any more.
Task<FsResult<std::optional<FileBytes>>> AppendMissing(ContentKeeper* contents,
                                                       const FileBytes* first,
                                                       const FileBytes* second) {
  const auto plan = appended_lines::PlanJoin(first->record, second->record);
  if (!plan.has_value()) {
    co_return kRetry;
  }
  Bytes lines;
  for (const appended_lines::Piece& piece : plan->pieces) {
    KVFS_CO_ASSIGN_OR_RETURN(
        const Bytes text, co_await contents->Read(second, piece.offset, piece.offset + piece.size));
    lines += text;
  }
  constexpr uint64_t kCheckedBytes = 4096;
  const uint64_t end = first->record.size();
  const uint64_t appended = end - first->record.appends().base_size();
  KVFS_CO_ASSIGN_OR_RETURN(
      const Bytes tail,
      co_await contents->Read(first, end - std::min(appended, kCheckedBytes), end));
  if (!appended_lines::AreLines(tail) || !appended_lines::AreLines(lines)) {
    co_return std::optional<FileBytes>();
  }
  KVFS_CO_ASSIGN_OR_RETURN(FileBytes joined, co_await contents->Append(first, &lines));
  *joined.record.mutable_appends() = plan->joined;
  joined.record.mutable_appends()->set_ends_line(true);
  co_return std::optional(std::move(joined));
}

Task<Errno> JoinPair(client::Client* client, ContentKeeper* contents, InodeRef log_ref,
                     InodeRef other_ref) {
  KVFS_CO_ASSIGN_OR_RETURN(LogVersion log, co_await ReadLogVersion(client, log_ref));
  KVFS_CO_ASSIGN_OR_RETURN(LogVersion other, co_await ReadLogVersion(client, other_ref));
  const pb::Inode& rival = other.inode.record;
  // A copy's chunks are kept for its original, so the earlier lines can come first, as in a log
  // with one writer.
  const bool is_copy = other_ref.ino > kCopyInoBit && rival.conflict().ino() == log_ref.ino;
  if (is_copy) {
    other.bytes.record.set_ino(log_ref.ino);
  }
  const bool other_goes_first = is_copy && ContentTime(rival) < ContentTime(log.inode.record) &&
                                appended_lines::PlanJoin(other.bytes.record, log.bytes.record);
  auto* const first = other_goes_first ? &other.bytes : &log.bytes;
  auto* const second = other_goes_first ? &log.bytes : &other.bytes;
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<FileBytes> joined,
                           co_await AppendMissing(contents, first, second));
  pb::Inode& record = log.inode.record;
  const pb::Inode before = record;
  const Bytes& inline_bytes = joined.has_value() ? joined->inline_bytes : log.bytes.inline_bytes;
  if (joined.has_value()) {
    CopyContent(joined->record, &record);
    JoinLineages(other_goes_first ? before : rival, &record);
    AddRevision(static_cast<uint32_t>(client->info().storage_epoch), &record);
    JoinTime(record.mutable_mtime(), rival.mtime());
    record.set_digest(ContentDigest(record, inline_bytes));
  } else {
    record.mutable_appends()->set_has_binary(true);  // which makes the other a conflict copy
  }
  ChangeSet changes;
  KVFS_CO_ASSIGN_OR_RETURN(const auto replaced,
                           co_await contents->Surplus(log_ref, before, record));
  for (const client::ChunkDrop& drop : replaced) {
    changes.Drop(drop);
  }
  changes.Update(log.inode);
  changes.Put(log_ref.home, keys::Inline(log_ref.ino), ContentMark(record) + inline_bytes);
  co_return co_await changes.Commit(client);
}

// Fails with kRetry after each version, until none is left.
Task<Errno> JoinNextVersion(client::Client* client, ContentKeeper* contents, Ino log) {
  const client::ItemKey key = keys::LinesToJoin(log);
  const auto page = co_await client->Scan(key.pk, key.ck, keys::PrefixEnd(key.ck), 1);
  if (!page.ok() || page->items.empty()) {
    co_return ToErrno(page.status());
  }
  pb::ConflictNote note;
  if (!note.ParseFromString(page->items.front().value()) || note.versions_size() < 2) {
    co_return Errno(EIO);
  }
  const InodeRef own{.ino = note.ino(), .home = note.home()};
  const InodeRef other{.ino = note.versions(1).ino(), .home = note.versions(1).home()};
  const Errno joined = co_await JoinPair(client, contents, own, other);
  co_return joined.ok() ? kRetry : joined;
}

}  // namespace

Task<Errno> JoinLog(client::Client* client, ContentKeeper* contents, Ino log) {
  co_return co_await RetryOnConflict([&] { return JoinNextVersion(client, contents, log); });
}

Task<Errno> JoinLogsOf(client::Client* client, ContentKeeper* contents, std::string writer) {
  const Bytes prefix = keys::ConflictNotePrefix();
  ItemPages pages(client, keys::LinesToJoin(0).pk, prefix, keys::PrefixEnd(prefix), kLogsPerPage);
  writer.resize(std::min(writer.size(), kMaxWriterBytes));
  Errno failure;
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::Item> items, co_await pages.Next());
    for (const client::Item& item : items) {
      pb::ConflictNote note;
      if (note.ParseFromString(item.value()) &&
          std::ranges::contains(note.versions(), writer, &pb::ConflictNote::Version::writer)) {
        const Errno joined = co_await JoinLog(client, contents, note.ino());
        failure = failure.ok() ? joined : failure;  // one log must not hold up the others
      }
    }
  }
  co_return failure;
}

}  // namespace kvfs::fs::derive
