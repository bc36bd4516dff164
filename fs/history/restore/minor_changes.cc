#include "fs/history/restore/minor_changes.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "fs/history/restore/moment_client.h"
#include "fs/history/restore/restorer.h"
#include "fs/model/appended_lines.h"
#include "fs/model/git_format.h"
#include "fs/model/posix.h"

namespace kvfs::fs::history {
namespace {

constexpr uint64_t kMaxComparedBytes = 64U << 20;

Task<std::optional<Bytes>> ReadRange(const Parts* parts, const FileVersion* file, uint64_t begin,
                                     uint64_t end) {
  const PastFile past{.origin = file->inode.ref, .source = file->inode};
  Restorer reader(parts, file->items, /*rejoins_links=*/false);
  FsResult<Bytes> bytes = co_await reader.Read(&past, begin, end);
  co_return bytes.ok() ? std::optional(std::move(*bytes)) : std::nullopt;
}

Task<bool> AreEqualIn(const Parts* parts, const FileVersion* a, const FileVersion* b,
                      uint64_t begin, uint64_t end) {
  constexpr uint64_t kPieceBytes = 1U << 20;
  for (uint64_t at = begin; at < end; at += kPieceBytes) {
    const uint64_t until = std::min(at + kPieceBytes, end);
    const std::optional<Bytes> first = co_await ReadRange(parts, a, at, until);
    if (!first.has_value()) {
      co_return false;
    }
    const std::optional<Bytes> second = co_await ReadRange(parts, b, at, until);
    if (first != second) {
      co_return false;
    }
  }
  co_return true;
}

// Returns nothing unless it is an index.
Task<Bytes> DigestOfIndexFile(const Parts* parts, const FileVersion* file) {
  const pb::Inode& record = file->inode.record;
  if (!record.edition().digest().empty() || record.size() > kMaxComparedBytes) {
    co_return record.edition().digest();
  }
  const std::optional<Bytes> index = co_await ReadRange(parts, file, 0, record.size());
  co_return index.and_then([](const Bytes& bytes) { return git::DigestOfIndex(bytes); })
      .value_or(Bytes());
}

ByteView LastNameOf(ByteView path) { return path.substr(path.rfind('/') + 1); }
bool IsInGitDirectory(ByteView path) { return path.contains(Bytes(git::kDirectoryName) + "/"); }

Task<MinorChange> ClassifyChange(const Parts* parts, const pb::PathChange* change, bool is_named) {
  const ByteView name = LastNameOf(change->path());
  if (IsSessionFile(name) && !is_named) {
    co_return MinorChange::kSessionFile;
  }
  // git also touches the files that a split index needs.
  if (IsInGitDirectory(change->path()) &&
      (name.starts_with(git::kIndexLockName) || (change->kind() == pb::PathChange::ATTRIBUTES &&
                                                 MatchesPattern(git::kSharedIndexPattern, name)))) {
    co_return MinorChange::kRefreshedIndex;
  }
  if (!change->has_before() || !S_ISREG(change->mode()) ||
      change->kind() == pb::PathChange::ATTRIBUTES) {
    co_return MinorChange::kNone;
  }
  pb::MomentView view;
  view.set_tag(change->before().tag());
  MomentClient earlier(parts->client, /*node=*/0, view);
  view.set_tag(change->after().tag());
  MomentClient later(parts->client, /*node=*/0, view);
  const InodeRef old_ref{.ino = change->before().ino(), .home = change->before().home()};
  const InodeRef new_ref{.ino = change->after().ino(), .home = change->after().home()};
  const FsResult<LoadedInode> old_inode = co_await LoadInode(&earlier, old_ref);
  const FsResult<LoadedInode> new_inode = co_await LoadInode(&later, new_ref);
  if (!old_inode.ok() || !new_inode.ok()) {
    co_return MinorChange::kNone;
  }
  const FileVersion before{.items = &earlier, .inode = *old_inode};
  const FileVersion after{.items = &later, .inode = *new_inode};
  if (change->has_grown() && !is_named) {
    const bool is_text = co_await HasOnlyAppendedText(parts, &before, &after);
    co_return is_text ? MinorChange::kAppendedLines : MinorChange::kNone;
  }
  if (change->kind() != pb::PathChange::SAVED) {
    co_return MinorChange::kNone;
  }
  co_return co_await CompareMeaning(parts, change->path(), &before, &after);
}

}  // namespace

// A log can be gigabytes long, so only both ends of its earlier content are compared.
Task<bool> HasOnlyAppendedText(const Parts* parts, const FileVersion* before,
                               const FileVersion* after) {
  constexpr uint64_t kEndBytes = 64U << 10;
  const pb::Inode& record = after->inode.record;
  const uint64_t old_size = before != nullptr ? before->inode.record.size() : 0;
  if (!S_ISREG(record.mode()) || record.size() <= old_size) {
    co_return false;
  }
  if (before != nullptr) {
    const uint64_t head_end = std::min(old_size, kEndBytes);
    const uint64_t tail_begin = std::max(head_end, old_size - head_end);
    if (!HaveSameAccess(before->inode.record, record) ||
        !co_await AreEqualIn(parts, before, after, 0, head_end) ||
        !co_await AreEqualIn(parts, before, after, tail_begin, old_size)) {
      co_return false;
    }
  }
  const std::optional<Bytes> added =
      co_await ReadRange(parts, after, old_size, std::min(old_size + kEndBytes, record.size()));
  co_return added.has_value() && appended_lines::AreLines(*added + "\n");  // it may end mid-line
}

Task<MinorChange> CompareMeaning(const Parts* parts, Bytes path, const FileVersion* before,
                                 const FileVersion* after) {
  const pb::Inode& a = before->inode.record;
  const pb::Inode& b = after->inode.record;
  if (!S_ISREG(a.mode()) || !HaveSameAccess(a, b)) {
    co_return MinorChange::kNone;
  }
  if (LastNameOf(path) == git::kIndexName && IsInGitDirectory(path)) {
    const Bytes staged = co_await DigestOfIndexFile(parts, before);
    if (!staged.empty() && staged == co_await DigestOfIndexFile(parts, after)) {
      co_return MinorChange::kRefreshedIndex;
    }
  }
  bool is_equal = a.size() == b.size();
  if (is_equal && (a.digest().empty() || a.digest() != b.digest())) {
    is_equal =
        a.size() <= kMaxComparedBytes && co_await AreEqualIn(parts, before, after, 0, a.size());
  }
  co_return is_equal ? MinorChange::kUnchangedSave : MinorChange::kNone;
}

Task<MinorChange> ClassifyStep(const Parts* parts, const pb::StepSummary* step, Bytes named) {
  if (std::cmp_greater(step->count(), step->changes_size())) {
    co_return MinorChange::kNone;
  }
  MinorChange kind = MinorChange::kNone;
  for (const pb::PathChange& change : step->changes()) {
    kind = co_await ClassifyChange(parts, &change, change.path() == named);
    if (kind == MinorChange::kNone) {
      break;
    }
  }
  co_return kind;
}

}  // namespace kvfs::fs::history
