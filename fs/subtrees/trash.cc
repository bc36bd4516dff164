#include "fs/subtrees/trash.h"

#include <algorithm>

#include "fs/model/conflict.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"
#include "fs/subtrees/trash_hour.h"
#include "fs/subtrees/trash_version.h"
#include "fs/subtrees/tree_cloner.h"

namespace kvfs::fs {
namespace {

constexpr size_t kMostPlaces = 10'000;
constexpr size_t kHourDigits = 11;  // 20261218T23

Bytes HourText(client::HybridTime time) { return UtcText(time).substr(0, kHourDigits); }

bool IsBelow(const Bytes& path, ByteView top) {
  const Bytes prefix = "/" + Bytes(top);
  return path.starts_with(prefix) && (path.size() == prefix.size() || path[prefix.size()] == '/');
}

// Returns one name of the file. A file that has ever had several keeps them outside its record.
Task<FsResult<pb::Link>> AnyLinkOf(client::Client* client, const LoadedInode* file) {
  if (file->record.has_sole_link()) {
    co_return file->record.sole_link();
  }
  const Bytes prefix = keys::LinkPrefix(file->ref.ino);
  const auto links =
      co_await client->Scan(keys::DirectoryPk(file->ref.home), prefix, keys::PrefixEnd(prefix), 1);
  if (!links.ok()) {
    co_return ToErrno(links.error());
  }
  if (links->items.empty()) {
    co_return Errno(ENOENT);
  }
  auto link = DecodeLink(links->items.front().value());
  if (!link.ok()) {
    co_return ToErrno(link.error());
  }
  co_return std::move(*link);
}

}  // namespace

void Trash::ForgetPlaces() {
  std::lock_guard lock(mutex_);
  places_.clear();
}

Task<FsResult<InodeRef>> Trash::MakePath(Bytes path) {
  InodeRef at = names_->Root();
  for (size_t begin = 1; begin <= path.size();) {
    const size_t end = std::min(path.find('/', begin), path.size());
    const Bytes name = path.substr(begin, end - begin);
    begin = end + 1;
    if (name.empty()) {
      continue;
    }
    auto next = co_await names_->Lookup(at, name);
    if (!next.ok() && next.error() == Errno(ENOENT)) {
      // The topmost one hides what others had deleted from directories that were closed to some.
      const uint32_t mode =
          at == names_->Root() ? S_IRWXU : S_IRWXU | S_IRGRP | S_IXGRP | S_IROTH | S_IXOTH;
      next = co_await names_->MakeDirectory(at, name, mode, owner_);
      on_name_(at.ino, name);
      if (!next.ok() && next.error() == Errno(EEXIST)) {
        next = co_await names_->Lookup(at, name);
      }
    }
    if (!next.ok()) {
      co_return next.error();
    }
    if (next->ref.ino != next->ref.home) {
      co_return Errno(ENOTDIR);
    }
    at = next->ref;
  }
  co_return at;
}

Task<FsResult<std::optional<InodeRef>>> Trash::PlaceOf(Ino directory) {
  const Bytes hour = HourText(client_->Now());
  {
    std::lock_guard lock(mutex_);
    if (hour_ != hour || places_.size() >= kMostPlaces) {
      hour_ = hour;
      places_.clear();
    }
    if (const auto known = places_.find(directory); known != places_.end()) {
      co_return known->second;
    }
  }
  auto path = co_await PathOfDirectory(client_, directory);
  if (!path.ok()) {
    co_return path.error();
  }
  std::optional<InodeRef> place;
  if (!IsBelow(*path, kTrashName) && !IsBelow(*path, kSnapshotsName)) {
    // One whose ancestors are gone begins with "?".
    const Bytes slash = path->starts_with('/') || path->empty() ? "" : "/";
    auto made = co_await MakePath("/" + Bytes(kTrashName) + "/" + hour + slash + *path);
    if (!made.ok()) {
      co_return made.error();
    }
    place = *made;
  }
  std::lock_guard lock(mutex_);
  if (hour_ == hour) {
    places_[directory] = place;
  }
  co_return place;
}

Task<Errno> Trash::Keep(InodeRef file, bool is_deleted) {
  constexpr int kMostOfOneName = 1000;  // within the hour
  auto inode = co_await LoadInode(client_, file);
  if (!inode.ok()) {
    co_return inode.error() == Errno(ENOENT) ? Errno() : inode.error();
  }
  const pb::Inode& record = inode->record;
  if (!S_ISREG(record.mode()) || record.size() == 0 || record.nlink() == 0 ||
      (is_deleted && record.nlink() > 1)) {
    co_return Errno();  // of a file with several names the content is still to be had by another
  }
  const auto link = co_await AnyLinkOf(client_, &*inode);
  if (!link.ok()) {
    co_return link.error();
  }
  auto place = co_await PlaceOf(link->parent());
  if (!place.ok()) {
    co_return place.error();
  }
  if (!*place) {
    co_return Errno();
  }
  const Bytes name = link->name();
  CloneProgress progress;
  for (int number = 1; number <= kMostOfOneName; ++number) {
    const Bytes suffix = VersionSuffix(name, number);
    TreeCloner cloner({.policy = policy_}, client_, env_, contents_, &progress);
    const Bytes kept_as = name.substr(0, kMaxNameBytes - suffix.size()) + suffix;
    const Errno cloned = co_await cloner.Clone(file, **place, kept_as);
    if (cloned.ok()) {
      on_name_((*place)->ino, kept_as);
    }
    if (cloned == Errno(ENOENT)) {
      ForgetPlaces();  // somebody has emptied the trash
      co_return cloned;
    }
    if (cloned != Errno(EEXIST)) {
      co_return cloned;
    }
  }
  co_return Errno();  // that many versions are enough
}

bool Trash::TakeExpiryTurn() {
  std::lock_guard lock(mutex_);
  const int64_t now = env_.clock->MonotonicMicros();
  if (now < next_expiry_micros_) {
    return false;
  }
  next_expiry_micros_ = now + kExpiryPauseMicros;
  return true;
}

Task<Errno> Trash::Expire() {
  constexpr uint32_t kMostHours = 10'000;
  constexpr uint64_t kTwentieth = 20;
  constexpr int kMillisShift = 16;  // of a hybrid time
  constexpr int64_t kMicrosPerMilli = 1000;
  auto top = co_await names_->Lookup(names_->Root(), Bytes(kTrashName));
  if (!top.ok()) {
    co_return top.error() == ENOENT ? Errno() : top.error();  // ENOENT: nothing was deleted yet
  }
  auto page = co_await names_->ReadDirectory(top->ref, 0, kMostHours, false);
  if (!page.ok()) {
    co_return page.error();
  }
  std::vector<Bytes> hours;
  for (const DirEntry& entry : page->entries) {
    if (entry.ref.ino == entry.ref.home && IsTrashHour(entry.name)) {
      hours.push_back(entry.name);
    }
  }
  std::sort(hours.begin(), hours.end());
  const client::HybridTime keep = static_cast<client::HybridTime>(keep_micros_ / kMicrosPerMilli)
                                  << kMillisShift;
  const Bytes first_kept = HourText(client_->Now() - keep);
  const auto space = co_await client_->Space();
  bool is_short = space.ok() && space->available_bytes < space->total_bytes / kTwentieth;
  Errno removed;
  for (const Bytes& hour : hours) {
    if (hour >= first_kept && !is_short) {
      break;
    }
    is_short = is_short && hour < first_kept;  // one of those that are not due, then look again
    removed = co_await RemoveTree(names_, top->ref, hour);
    on_name_(top->ref.ino, hour);
    if (!removed.ok()) {
      break;  // another mount may be at it
    }
  }
  ForgetPlaces();
  co_return removed;
}

}  // namespace kvfs::fs
