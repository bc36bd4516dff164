#include "fs/history/restore/group_restorer.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "fs/model/groups.h"
#include "fs/model/keys.h"
#include "fs/names/paths.h"

namespace kvfs::fs::history {

bool GroupRestorer::Note(const std::vector<client::Change>& changes) {
  bool has_news = false;
  for (const client::Change& change : changes) {
    if (change.pk != keys::ConflictsPk({})) {
      continue;
    }
    for (const std::optional<ByteView>& value : change.values) {
      pb::ConflictNote note;
      if (value.has_value() && note.ParseFromString(Bytes(*value)) &&
          note.kind() == pb::ConflictNote::EDIT_AND_DELETE && note.ino() == note.home()) {
        const std::lock_guard lock(mutex_);
        due_.insert(note.ino());
        has_news = true;
      }
    }
  }
  return has_news;
}

Task<Errno> GroupRestorer::Run() {
  std::set<Ino> due;
  {
    const std::lock_guard lock(mutex_);
    due.swap(due_);
  }
  Errno first;
  for (const Ino directory : due) {
    const Errno done = co_await Restore({.ino = directory, .home = directory});
    if (!done.ok() && done != Errno(ENOENT)) {  // else it is gone again, or was never here
      first = first.ok() ? done : first;
      const std::lock_guard lock(mutex_);
      due_.insert(directory);
    }
  }
  co_return first;
}

Task<FsResult<std::vector<DirEntry>>> GroupRestorer::List(InodeRef directory) {
  constexpr uint32_t kPageEntries = 256;
  std::vector<DirEntry> entries;
  for (DirPage page{.more = true}; page.more;) {
    KVFS_CO_ASSIGN_OR_RETURN(page, co_await parts_.names->ReadDirectory(directory, page.next_cookie,
                                                                        kPageEntries, false));
    std::ranges::move(page.entries, std::back_inserter(entries));
  }
  co_return entries;
}

Task<FsResult<GroupRestorer::LastWrite>> GroupRestorer::FindLastWrite(InodeRef directory,
                                                                      Bytes path) {
  LastWrite last;
  struct Unvisited {
    InodeRef directory;
    Bytes path;
  };
  std::vector<Unvisited> left;
  left.emplace_back(directory, std::move(path));
  while (!left.empty()) {
    const Unvisited next = std::move(left.back());
    left.pop_back();
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<DirEntry> entries, co_await List(next.directory));
    for (const DirEntry& entry : entries) {
      Bytes below = next.path + "/" + entry.name;
      if (entry.ref.ino == entry.ref.home) {
        left.emplace_back(entry.ref, std::move(below));
        continue;
      }
      FsResult<LoadedInode> file = co_await LoadInode(parts_.client, entry.ref);
      if (!file.ok() && file.error() != Errno(ENOENT)) {
        co_return file.error();
      }
      // An empty file has no writer.
      if (file.ok() && !file->record.writer().empty() &&
          file->record.mtime().set_at() > last.record.mtime().set_at()) {
        last.path = std::move(below);
        last.record = std::move(file->record);
      }
    }
  }
  co_return last;
}

// A merge brings back only the changed files of a removed directory, but those of a database or git
// directory are sound only together. The facts cannot tell which others belong to them, so they
// come from the writer's last moment before the merge (doc/design/units.md).
Task<Errno> GroupRestorer::Restore(InodeRef directory) {
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode top, co_await LoadInode(parts_.client, directory));
  const Bytes& name = top.record.sole_link().name();
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<DirEntry> remains, co_await List(directory));
  const bool may_be_group =
      top.record.has_unit() || groups::IsGitDirectoryName(name) ||
      std::ranges::any_of(remains, groups::MayCompleteDirectory, &DirEntry::name);
  if (!may_be_group || !parts_.recorder->uses_moments()) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(parts_.client, directory.ino));
  KVFS_CO_ASSIGN_OR_RETURN(const LastWrite last, co_await FindLastWrite(directory, path));
  if (last.path.empty() || last.record.writer() != parts_.machine) {  // its writer does this
    co_return Errno();
  }

  // A rewind to a directory fills it, and replaces nothing.
  std::set<Bytes> entries;
  bool has_last_write = false;
  size_t missing = 0;
  RewindRequest request{.path = path,
                        .at = MicrosOf(last.record.ctime()),
                        .before_merge = true,
                        .to = path,
                        .is_dry_run = true};
  request.report = [&](const RewindAction& step) {
    const Bytes below = step.path.substr(std::min(step.path.size(), path.size() + 1));
    entries.insert(below.substr(0, below.find('/')));
    has_last_write |= step.path == last.path && step.kind == RewindAction::Kind::kUnchanged;
    missing += step.kind == RewindAction::Kind::kRestored ? 1 : 0;
  };
  for (const DirEntry& entry : remains) {  // an empty directory that exists has no step
    entries.insert(entry.name);
  }
  History::Rewound outcome;
  Errno done = co_await parts_.history->Rewind(&request, &outcome);
  KVFS_CO_RETURN_IF_ERROR(done);
  // The files of another moment would not fit those that have come back.
  if (!has_last_write || missing == 0 ||
      !(top.record.has_unit() || groups::KindOfDirectory(name, entries) != nullptr)) {
    co_return Errno();
  }
  Errno failed;
  request.is_dry_run = false;
  request.report = [&failed](const RewindAction& step) {
    if (step.kind == RewindAction::Kind::kFailed && step.error != Errno(EEXIST)) {
      failed = step.error;
    }
  };
  done = co_await parts_.history->Rewind(&request, &outcome);
  KVFS_CO_RETURN_IF_ERROR(done);
  if (parts_.warn) {
    parts_.warn("another machine removed " + path + " while this one used it; " +
                (failed.ok()
                     ? "it is back whole. Remove it again if you do not need it"
                     : "some files could not be restored. See `kvfs history " + path + "`"));
  }
  co_return Errno();
}

}  // namespace kvfs::fs::history
