#include "fs/local/local_history.h"

#include <algorithm>
#include <map>
#include <ranges>

#include "fs/history/entries/items.h"
#include "fs/history/moments/change_groups.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"

namespace kvfs::fs {
namespace {

// The user who may ask owns the data directory, and the shadows belong to root.
constexpr uint32_t kLocalReader = 0;

Bytes ShadowPath(Ino directory) { return "/" + std::to_string(directory); }

// The root becomes "".
Bytes WithoutEndSlash(Bytes path) {
  path.resize(path.find_last_not_of('/') + 1);
  return path;
}

// A path of the local store that was deleted with all below it.
struct DeletedTree {
  int64_t began = INT64_MAX;
  std::set<uint64_t> file_sizes{};
};

// Returns the topmost paths below the shadows that were deleted while `group` was made.
std::map<Bytes, DeletedTree> TreesDeletedDuring(const history::History::Listing& listing,
                                                const pb::ChangeGroup& group) {
  // A move deletes its source only when the whole copy is on the disk.
  constexpr int64_t kLongestFlushMicros = 60 * history::kSecond;
  const auto is_deleted_during = [&](const pb::MomentReply::Version& version) {
    const history::Entry& entry = version.entry();
    const bool is_shadow = version.path().rfind('/') == 0;
    // A move may first rename its source out of the way.
    const bool is_gone =
        entry.cause() == history::Entry::DELETED || entry.cause() == history::Entry::RENAMED;
    return !is_shadow && is_gone &&
           entry.until() >= group.wall_first() - moments::kGroupPauseMicros &&
           entry.until() <= group.wall_last() + kLongestFlushMicros;
  };
  auto deletions = listing.newest | std::views::filter(is_deleted_during);
  std::set<Bytes> paths;
  for (const pb::MomentReply::Version& version : deletions) {
    paths.insert(version.path());
  }
  std::map<Bytes, DeletedTree> trees;
  for (const pb::MomentReply::Version& version : deletions) {
    Bytes top = version.path();
    while (paths.contains(top.substr(0, top.rfind('/')))) {
      top.resize(top.rfind('/'));
    }
    DeletedTree& tree = trees[top];
    tree.began = std::min(tree.began, version.entry().until());
    if (!S_ISDIR(version.entry().mode())) {
      tree.file_sizes.insert(version.entry().size());
    }
  }
  return trees;
}

}  // namespace

LocalHistory::Fingerprint LocalHistory::Fingerprint::Of(const pb::Inode& record) {
  return {.size = record.size(), .mtime_micros = history::MicrosOf(record.mtime())};
}

Task<Errno> LocalHistory::FollowPeriod() {
  KVFS_CO_ASSIGN_OR_RETURN(const auto setting,
                           co_await border_->parts().shared->history()->Reach());
  const auto guard = co_await shadows_->Lock();
  co_return co_await shadows_->SetHistoryPeriod(setting.has_value() ? setting->keep_micros() : 0);
}

Task<FsResult<history::Usage>> LocalHistory::Measure() {
  if (shadows_->vfs() == nullptr) {
    co_return history::Usage();
  }
  co_return co_await shadows_->vfs()->history()->Measure();
}

Task<FsResult<int64_t>> LocalHistory::HoldPresent() {
  Vfs* const local = shadows_->vfs();
  int64_t tag = 0;
  if (local == nullptr) {
    co_return tag;
  }
  const std::function<Task<Errno>()> hold = [&]() -> Task<Errno> {
    KVFS_CO_ASSIGN_OR_RETURN(tag, co_await local->history()->HoldPresent());
    co_return Errno();
  };
  const Errno held = co_await local->WhileStill(hold);
  KVFS_CO_RETURN_IF_ERROR(held);
  co_return tag;
}

Task<FsResult<std::vector<LocalHistory::Mapping>>> LocalHistory::MappingsOf(Bytes path) {
  std::vector<Mapping> mappings;
  if (shadows_->vfs() == nullptr) {
    co_return mappings;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto setting, co_await shadows_->vfs()->history()->Reach());
  if (!setting.has_value() || setting->keep_micros() == 0) {
    co_return mappings;
  }
  path = WithoutEndSlash(std::move(path));
  for (const auto& [directory, place] : shadows_->places()) {
    if ((place + "/").starts_with(path + "/")) {
      mappings.push_back({directory, ShadowPath(directory), place, /*is_shadow=*/true});
    } else if (path.starts_with(place + "/")) {
      mappings.push_back({directory, ShadowPath(directory) + path.substr(place.size()), path});
    }
  }
  co_return mappings;
}

Task<Errno> LocalHistory::List(Bytes path, size_t limit, History::Listing* listing) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto mappings, co_await MappingsOf(std::move(path)));
  const Credentials reader{.uid = kLocalReader};
  Errno found = ENOENT;
  for (const Mapping& mapping : mappings) {
    auto own = co_await shadows_->vfs()->history()->List(mapping.stored, reader, limit);
    if (!own.ok() && own.error() == Errno(ENOENT)) {
      continue;
    }
    if (!own.ok()) {
      co_return own.error();
    }
    found = Errno();
    listing->count += own->count;
    for (pb::MomentReply::Version& version : own->newest) {
      if (mapping.is_shadow && version.path() == mapping.stored) {
        --listing->count;  // the shadow itself is no file of the user's
      } else {
        version.set_path(mapping.shown + version.path().substr(mapping.stored.size()));
        listing->newest.push_back(std::move(version));
      }
    }
  }
  auto& newest = listing->newest;
  std::ranges::stable_sort(newest, {}, [](const auto& one) { return one.entry().until(); });
  newest.erase(newest.begin(),
               newest.end() - static_cast<ptrdiff_t>(std::min(limit, newest.size())));
  co_return found;
}

Task<FsResult<uint64_t>> LocalHistory::Purge(Bytes path) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto mappings, co_await MappingsOf(std::move(path)));
  const Credentials reader{.uid = kLocalReader};
  std::optional<uint64_t> count;
  for (const Mapping& mapping : mappings) {
    const auto purged = co_await shadows_->vfs()->history()->Purge(mapping.stored, reader);
    if (purged.ok()) {
      count = count.value_or(0) + *purged;
    } else if (purged.error() != Errno(ENOENT)) {
      co_return purged.error();
    }
  }
  if (!count.has_value()) {
    co_return Errno(ENOENT);
  }
  co_return *count;
}

Task<FsResult<LocalHistory::History::Piece>> LocalHistory::Read(history::RewindRequest request,
                                                                uint64_t offset) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto mappings, co_await MappingsOf(request.path));
  request.reader = {.uid = kLocalReader};
  for (const Mapping& mapping : mappings) {
    if (!mapping.is_shadow) {
      request.path = mapping.stored;
      auto piece = co_await shadows_->vfs()->history()->Read(&request, offset);
      if (piece.ok() || piece.error() != Errno(ENOENT)) {
        co_return piece;
      }
    }
  }
  co_return Errno(ENOENT);
}

Task<Errno> LocalHistory::Browse(history::RewindRequest request, const history::NameRange* range,
                                 history::PastEntries* entries) {
  const Bytes shown = WithoutEndSlash(request.path);
  KVFS_CO_ASSIGN_OR_RETURN(const auto mappings, co_await MappingsOf(shown));
  Errno found = ENOENT;
  if (mappings.empty()) {
    co_return found;
  }
  History* const local = shadows_->vfs()->history();
  KVFS_CO_ASSIGN_OR_RETURN(const auto setting, co_await local->Reach());
  if (!setting.has_value() || request.at < setting->since()) {
    co_return found;
  }
  request.reader = {.uid = kLocalReader};
  for (const Mapping& mapping : mappings) {
    if (mapping.shown != shown) {
      continue;  // the shadow of a directory further down
    }
    request.path = mapping.stored;
    const Errno listed = co_await local->Browse(request, range, entries);
    if (listed.ok()) {
      found = Errno();
    } else if (listed != Errno(ENOENT)) {
      co_return listed;
    }
  }
  co_return found;
}

// Without the store's lock, because the kernel may wait for that while it is told of the names.
Task<Errno> LocalHistory::Run(history::RewindRequest request, Ino directory, Bytes shown,
                              History::Rewound* outcome) {
  const Bytes stored = request.to.value_or(request.path);
  const size_t shadow_bytes = ShadowPath(directory).size();
  const auto to_shown = [&](const Bytes& path) {
    return shown.substr(0, shown.size() - (stored.size() - shadow_bytes)) +
           path.substr(shadow_bytes);
  };
  std::set<Bytes> changed;  // in the shadow
  const auto report = request.report;
  request.reader = {.uid = kLocalReader};
  request.report = [&](history::RewindStep step) {
    if (step.kind != history::RewindStep::Kind::kUnchanged && step.path.size() > shadow_bytes) {
      changed.insert(history::SplitPath(step.path).at(1));
    }
    step.path = to_shown(step.path);
    report(step);
  };
  const Errno done = co_await shadows_->vfs()->history()->Rewind(&request, outcome);
  if (outcome->in_use.has_value()) {
    outcome->in_use->path = to_shown(outcome->in_use->path);
  }
  outcome->undo_path = shown;
  auto guard = co_await shadows_->Lock();
  const Errno refreshed = co_await shadows_->Refresh(directory);
  guard.Release();
  for (const Bytes& name : changed) {
    co_await border_->parts().shared->ForgetName(directory, name);
  }
  co_return done.ok() ? refreshed : done;
}

Task<Errno> LocalHistory::Rewind(const history::RewindRequest* request, History::Rewound* outcome) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto mappings, co_await MappingsOf(request->path));
  for (const Mapping& mapping : mappings) {
    if (!mapping.is_shadow && shadows_->Find(mapping.directory) != 0) {
      history::RewindRequest own = *request;
      own.path = mapping.stored;
      const Errno done = co_await Run(std::move(own), mapping.directory, mapping.shown, outcome);
      if (done != Errno(ENOENT)) {
        co_return done;
      }
    }
  }
  co_return ENOENT;
}

Task<Errno> LocalHistory::RewindShadow(const Mapping* mapping,
                                       const history::RewindRequest* request) {
  history::RewindRequest own = *request;
  own.path = mapping->stored;
  own.only_brings_back = true;
  const Bytes shown = WithoutEndSlash(request->to.value_or(request->path)) +
                      mapping->shown.substr(WithoutEndSlash(request->path).size());
  const auto target = co_await FindPath(border_->parts().names, shown);
  const bool is_there = target.ok() && target->ino == target->home;
  if (!is_there && !request->is_dry_run) {
    co_return Errno();  // the directory did not exist at that time
  }
  const Ino directory = is_there ? target->ino : 0;  // a dry run has not made it
  if (is_there && !request->is_dry_run) {
    const auto guard = co_await shadows_->Lock();
    const auto prepared = co_await border_->PrepareParent(directory);
    if (!prepared.ok()) {
      co_return prepared.error();
    }
  }
  own.to = ShadowPath(directory);
  if (directory == mapping->directory && shadows_->Find(directory) != 0) {
    own.to.reset();
  }
  own.report = [&](const history::RewindStep& step) {
    if (step.path != shown) {  // that is the shared directory
      request->report(step);
    }
  };
  History::Rewound outcome;
  const Errno done = co_await Run(std::move(own), directory, shown, &outcome);
  if (outcome.in_use.has_value()) {
    request->report({history::RewindStep::Kind::kFailed, outcome.in_use->path, nullptr, done});
    co_return Errno();
  }
  co_return done == Errno(ENOENT) ? Errno() : done;
}

Task<Errno> LocalHistory::RewindBelow(const history::RewindRequest* request) {
  const Errno followed = co_await follow_();  // the rewind may have moved directories back
  KVFS_CO_RETURN_IF_ERROR(followed);
  KVFS_CO_ASSIGN_OR_RETURN(const auto mappings, co_await MappingsOf(request->path));
  if (mappings.empty()) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto setting, co_await shadows_->vfs()->history()->Reach());
  for (const Mapping& mapping : mappings) {
    if (mapping.is_shadow && setting.has_value() && request->at >= setting->since()) {
      const Errno done = co_await RewindShadow(&mapping, request);
      KVFS_CO_RETURN_IF_ERROR(done);
    }
  }
  co_return Errno();
}

Task<Errno> LocalHistory::UndoBelow(history::RewindRequest request,
                                    const std::vector<Bytes>* directories,
                                    const pb::ChangeGroup* group) {
  constexpr uint32_t kMaxGroups = 1000;
  if (shadows_->vfs() == nullptr) {
    co_return Errno();
  }
  // `rm -r` may have deleted local files for a long time before it reached a shared one.
  const Credentials reader{.uid = kLocalReader};
  KVFS_CO_ASSIGN_OR_RETURN(
      const auto own, co_await shadows_->vfs()->history()->Changes("/", reader, kMaxGroups, 0));
  int64_t first = group->wall_first();
  for (const pb::ChangeGroup& local : own.groups()) {
    if (local.wall_last() + moments::kGroupPauseMicros > group->wall_first()) {
      first = std::min(first, local.wall_first());
    }
  }
  request.at = first - 1;
  for (const Bytes& directory : *directories) {
    request.path = directory;
    const Errno done = co_await RewindBelow(&request);
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  co_return Errno();
}

Task<FsResult<bool>> LocalHistory::HeldAnyOf(history::RewindRequest request,
                                             const std::set<Fingerprint>* files) {
  bool is_found = false;
  request.is_dry_run = true;
  request.to = "/unused";  // no shadow has that name, so each file is reported as restored
  request.reader = {.uid = kLocalReader};
  request.report = [&](const history::RewindStep& step) {
    if (step.version != nullptr && files->contains(Fingerprint::Of(step.version->source.record))) {
      is_found = true;
    }
  };
  History::Rewound outcome;
  const Errno done = co_await shadows_->vfs()->history()->Rewind(&request, &outcome);
  if (!done.ok() && done != Errno(ENOENT)) {
    co_return done;
  }
  co_return is_found;
}

// Neither store records such a move, so it is recognised by a deletion of an equal local file.
Task<Errno> LocalHistory::UndoSharing(history::RewindRequest request,
                                      const std::set<Fingerprint>* displaced,
                                      const pb::ChangeGroup* group) {
  constexpr size_t kMaxVersions = 100'000;
  if (shadows_->vfs() == nullptr || displaced->empty() || group->author() != 0) {
    co_return Errno();
  }
  const Errno followed = co_await follow_();  // the undo may have moved directories back
  KVFS_CO_RETURN_IF_ERROR(followed);
  KVFS_CO_ASSIGN_OR_RETURN(const auto mappings, co_await MappingsOf("/"));
  if (mappings.empty()) {
    co_return Errno();
  }
  const Credentials reader{.uid = kLocalReader};
  KVFS_CO_ASSIGN_OR_RETURN(const auto listing,
                           co_await shadows_->vfs()->history()->List("/", reader, kMaxVersions));
  const auto is_displaced_size = [displaced](uint64_t size) {
    const auto next = displaced->lower_bound({.size = size, .mtime_micros = INT64_MIN});
    return next != displaced->end() && next->size == size;
  };
  const std::map<Bytes, DeletedTree> trees = TreesDeletedDuring(listing, *group);
  for (const auto& [path, tree] : trees) {
    const Bytes shadow = path.substr(0, path.find('/', 1));
    const auto mapping = std::ranges::find(mappings, shadow, &Mapping::stored);
    // UndoBelow() covers a directory that was removed too.
    if (mapping == mappings.end() || shadows_->Find(mapping->directory) == 0 ||
        std::ranges::none_of(tree.file_sizes, is_displaced_size)) {
      continue;
    }
    request.path = path;
    request.at = tree.began - 1;
    request.to = path;  // a copy replaces nothing
    request.to_names_file = true;
    KVFS_CO_ASSIGN_OR_RETURN(const bool was_moved, co_await HeldAnyOf(request, displaced));
    if (was_moved) {
      const Bytes shown = mapping->shown + path.substr(shadow.size());
      History::Rewound outcome;
      const Errno done = co_await Run(request, mapping->directory, shown, &outcome);
      KVFS_CO_RETURN_IF_ERROR(done);
    }
  }
  co_return Errno();
}

}  // namespace kvfs::fs
