#include "fs/local/shared_matches.h"

#include <algorithm>

#include "fs/model/own_names.h"
#include "fs/names/paths.h"
#include "fs/subtrees/trash.h"

namespace kvfs::fs {
namespace {

constexpr size_t kMaxChangedNames = 50'000;
constexpr size_t kMaxSharedMatches = 10'000;  // then the walk rests until some have gone

// Whether the path is in a snapshot, in the trash, or in a directory that has been removed.
bool IsOutsideLiveTree(ByteView path) {
  const ByteView top = path.substr(1, path.find('/', 1) - 1);
  return path.starts_with('?') || top == kSnapshotsName || top == kTrashName;
}

}  // namespace

void SharedMatches::NoteName(const EntryName& entry) {
  const std::lock_guard lock(mutex_);
  if (!needs_walk_ && changed_.names.insert(entry).second &&
      changed_.names.size() > kMaxChangedNames) {
    changed_ = {};
    needs_walk_ = true;
  }
}

void SharedMatches::NoteDirectory(Ino directory) {
  const std::lock_guard lock(mutex_);
  if (needs_walk_ || directory == kRootIno || changed_.directories.size() > kMaxChangedNames) {
    changed_ = {};
    needs_walk_ = true;
  } else {
    changed_.directories[directory] = 0;
  }
}

// A machine's own list does not count, since it often names what the others share.
Task<FsResult<bool>> SharedMatches::Matches(EntryName entry, bool is_directory,
                                            const IgnoreRules* rules) {
  if (!rules->MayMatchShared(entry.name, is_directory)) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(border_->parts().client, entry.parent));
  if (!rules->MatchShared(path + "/" + entry.name, is_directory).has_value()) {
    co_return false;
  }
  co_return co_await border_->Matches(std::move(entry), is_directory);
}

Task<Errno> SharedMatches::Consider(EntryName entry, Border::Found found,
                                    const IgnoreRules* rules) {
  if (found.side == Side::kNone ||
      (entry.parent == kRootIno && IsOutsideLiveTree("/" + entry.name))) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool matches, co_await Matches(entry, found.is_directory, rules));
  if (matches) {
    found_.insert(std::move(entry));
    co_return Errno();
  }
  if (found.is_directory) {
    work_.directories[found.ino] = 0;
  }
  co_return Errno();
}

Task<Errno> SharedMatches::Step() {
  constexpr uint32_t kPageEntries = 512;
  ListLoader* const lists = border_->parts().lists;
  if (!work_.names.empty()) {
    const EntryName entry = *work_.names.begin();
    KVFS_CO_ASSIGN_OR_RETURN(const Border::Found found,
                             co_await border_->FindShared(entry.parent, entry.name));
    KVFS_CO_ASSIGN_OR_RETURN(const IgnoreRules rules, co_await lists->Get(entry.parent));
    KVFS_CO_RETURN_IF_ERROR(co_await Consider(entry, found, &rules));
    work_.names.erase(entry);
    co_return Errno();
  }
  const auto next = work_.directories.begin();
  const InodeRef directory{next->first, next->first};
  const auto page = co_await border_->parts().names->ReadDirectory(
      directory, next->second, kPageEntries, /*with_attrs=*/false, Freshness::kRecent);
  KVFS_CO_RETURN_IF_ERROR(page.ok() || page.error() == Errno(ENOENT) ? Errno() : page.error());
  KVFS_CO_ASSIGN_OR_RETURN(const IgnoreRules rules, co_await lists->Get(directory.ino));
  for (size_t i = 0; page.ok() && i < page->entries.size(); ++i) {
    const DirEntry& child = page->entries[i];
    const EntryName entry{directory.ino, child.name};
    const Border::Found found{Side::kShared, child.ref.ino == child.ref.home, child.ref.ino};
    KVFS_CO_RETURN_IF_ERROR(co_await Consider(entry, found, &rules));
  }
  if (page.ok() && page->more) {
    next->second = page->next_cookie;
  } else {
    work_.directories.erase(next);
  }
  co_return Errno();
}

bool SharedMatches::CanSearch() const {
  return found_.size() < kMaxSharedMatches && !(work_.names.empty() && work_.directories.empty());
}

Task<Errno> SharedMatches::Search(int64_t micros) {
  const int64_t deadline = env_.clock->MonotonicMicros() + micros;
  while (CanSearch() && env_.clock->MonotonicMicros() < deadline) {
    const Errno stepped = co_await Step();
    KVFS_CO_RETURN_IF_ERROR(stepped);
  }
  co_return Errno();
}

void SharedMatches::SearchSoon() {
  if (CanSearch() && !is_scheduled_.exchange(true)) {
    tasks_.Post(env::Priority::kBackground, [this] { return SearchInBackground(); });
  }
}

Task<void> SharedMatches::SearchInBackground() {
  const auto guard = co_await searching_.Lock();
  is_scheduled_ = false;
  // A step that fails stays first in line, so the next Get() returns its error.
  const Errno searched = co_await Search(50'000);
  if (searched.ok()) {
    SearchSoon();
  }
}

Task<FsResult<SharedMatches::Report>> SharedMatches::Get(std::string path, size_t limit) {
  const auto guard = co_await searching_.Lock();
  ListLoader* const lists = border_->parts().lists;
  KVFS_CO_ASSIGN_OR_RETURN(const ListLoader::Survey survey, co_await lists->SurveyAll());
  {
    const std::lock_guard lock(mutex_);
    if (needs_walk_ || work_.names.size() > kMaxChangedNames) {
      found_.clear();
      work_ = {};
      changed_ = {};
      needs_walk_ = !survey.has_shared_patterns;
      if (!needs_walk_) {
        changed_.directories[kRootIno] = 0;
      }
    }
    work_.names.merge(changed_.names);
    changed_.directories.merge(work_.directories);  // a changed directory is read from its start
    work_.directories = std::exchange(changed_, {}).directories;
  }
  const Errno searched = co_await Search(1'000'000);
  KVFS_CO_RETURN_IF_ERROR(searched);
  path += path.ends_with('/') ? "" : "/";
  Report report{.has_more = found_.size() >= kMaxSharedMatches};
  for (auto next = found_.begin(); next != found_.end() && report.paths.size() <= limit;) {
    KVFS_CO_ASSIGN_OR_RETURN(const Border::Found found,
                             co_await border_->Find(next->parent, next->name));
    KVFS_CO_ASSIGN_OR_RETURN(const IgnoreRules rules, co_await lists->Get(next->parent));
    KVFS_CO_ASSIGN_OR_RETURN(const bool matches,
                             co_await Matches(*next, found.is_directory, &rules));
    KVFS_CO_ASSIGN_OR_RETURN(std::string its_path,
                             co_await PathOfDirectory(border_->parts().client, next->parent));
    its_path += "/" + next->name;
    if (found.side == Side::kNone || !matches || IsOutsideLiveTree(its_path)) {
      next = found_.erase(next);
      continue;
    }
    if (found.side == Side::kShared && (its_path + "/").starts_with(path)) {
      report.paths.push_back(std::move(its_path));
    }
    ++next;
  }
  report.has_more = report.has_more || report.paths.size() > limit;
  report.paths.resize(std::min(report.paths.size(), limit));
  std::ranges::sort(report.paths);
  report.is_searching = CanSearch();
  SearchSoon();
  co_return report;
}

}  // namespace kvfs::fs
