#include "fs/local/local_history.h"

#include <algorithm>
#include <charconv>
#include <ranges>
#include <utility>

#include "fs/history/entries/items.h"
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

// Returns the shared directory of the shadow that a path of the local store lies in, and the rest.
std::pair<Ino, ByteView> SplitShadow(ByteView stored) {
  Ino directory = 0;
  const auto parsed = std::from_chars(stored.data() + 1, stored.data() + stored.size(), directory);
  return {directory, stored.substr(parsed.ptr - stored.data())};
}

template <typename Mappings>
pb::ChangeFilter FilterOfShadows(const Mappings& mappings) {
  pb::ChangeFilter filter;
  for (const auto& mapping : mappings) {
    filter.add_paths(mapping.stored);
  }
  filter.set_uid(kLocalReader);
  filter.set_omits_root_entries(true);  // the shadows themselves, and the spools
  return filter;
}

}  // namespace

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
  std::map<Ino, std::set<Bytes>> changed{{directory, {}}};
  const auto report = request.report;
  request.reader = {.uid = kLocalReader};
  request.report = [&](history::RewindAction step) {
    if (step.kind != history::RewindAction::Kind::kUnchanged && step.path.size() > shadow_bytes) {
      changed[directory].insert(history::SplitPath(step.path).at(1));
    }
    step.path = to_shown(step.path);
    report(step);
  };
  const Errno done = co_await shadows_->vfs()->history()->Rewind(&request, outcome);
  if (outcome->in_use.has_value()) {
    outcome->in_use->path = to_shown(outcome->in_use->path);
  }
  outcome->undo_path = shown;
  const Errno announced = co_await Announce(&changed);
  co_return done.ok() ? announced : done;
}

Task<Errno> LocalHistory::Announce(const std::map<Ino, std::set<Bytes>>* changed) {
  Errno first;
  for (const auto& [directory, names] : *changed) {
    auto guard = co_await shadows_->Lock();
    const Errno refreshed = co_await shadows_->Refresh(directory);
    guard.Release();
    first = first.ok() ? refreshed : first;
    for (const Bytes& name : names) {
      co_await border_->parts().shared->ForgetName(directory, name);
    }
  }
  co_return first;
}

Task<FsResult<LocalHistory::History::Location>> LocalHistory::Locate(
    history::RewindRequest request) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto mappings, co_await MappingsOf(request.path));
  request.reader = {.uid = kLocalReader};
  for (const Mapping& mapping : mappings) {
    if (!mapping.is_shadow) {
      request.path = mapping.stored;
      auto location = co_await shadows_->vfs()->history()->Locate(request);
      if (location.ok() || location.error() != Errno(ENOENT)) {
        co_return location;
      }
    }
  }
  co_return Errno(ENOENT);
}

Task<FsResult<int64_t>> LocalHistory::MomentAt(int64_t at) {
  if (shadows_->vfs() == nullptr) {
    co_return int64_t{0};
  }
  History* const local = shadows_->vfs()->history();
  KVFS_CO_ASSIGN_OR_RETURN(const auto setting, co_await local->Reach());
  if (!setting.has_value() || setting->keep_micros() == 0 || at < setting->since()) {
    co_return int64_t{0};
  }
  const history::RewindRequest root{.path = "/", .at = at, .reader = {.uid = kLocalReader}};
  KVFS_CO_ASSIGN_OR_RETURN(const History::Location location, co_await local->Locate(root));
  co_return location.view.tag();
}

// The copy goes into the shadow of the nearest shared directory, so all that it makes is local.
Task<Errno> LocalHistory::CopyTo(const Mapping* mapping, history::RewindRequest request,
                                 Bytes shown, History::Rewound* outcome) {
  Bytes above = shown;
  FsResult<InodeRef> directory = co_await FindPath(border_->parts().names, above);
  while (!directory.ok() && directory.error() == Errno(ENOENT)) {
    above.resize(above.rfind('/'));
    directory = co_await FindPath(border_->parts().names, above);
  }
  if (!directory.ok() || directory->ino != directory->home) {
    co_return directory.ok() ? history::kInTheWay : directory.error();
  }
  if (!request.is_dry_run) {
    const auto guard = co_await shadows_->Lock();
    KVFS_CO_ASSIGN_OR_RETURN(std::ignore, co_await border_->PrepareParent(directory->ino));
  }
  request.path = mapping->stored;
  request.to = ShadowPath(directory->ino) + shown.substr(above.size());
  co_return co_await Run(std::move(request), directory->ino, std::move(shown), outcome);
}

Task<Errno> LocalHistory::Rewind(const history::RewindRequest* request, History::Rewound* outcome,
                                 Bytes* missing) {
  KVFS_CO_ASSIGN_OR_RETURN(auto mappings, co_await MappingsOf(request->path));
  // A directory that was removed and restored has two shadows. That of the time comes first.
  std::ranges::stable_partition(mappings,
                                [this](const Mapping& one) { return !HasNamesIn(one.directory); });
  for (const Mapping& mapping : mappings) {
    history::RewindRequest own = *request;
    own.path = mapping.stored;
    own.reader = {.uid = kLocalReader};
    Errno done = ENOENT;
    if (mapping.is_shadow) {
      continue;
    }
    if (!request->to.has_value() && shadows_->Find(mapping.directory) != 0) {
      done = co_await Run(std::move(own), mapping.directory, mapping.shown, outcome);
    } else if ((co_await shadows_->vfs()->history()->Locate(own)).ok()) {
      if (!request->to.has_value()) {
        const size_t below = SplitShadow(mapping.stored).second.size();
        *missing = mapping.shown.substr(0, mapping.shown.size() - below);
        if (!request->is_dry_run && !(co_await FindPath(border_->parts().names, *missing)).ok()) {
          co_return ENOTDIR;
        }
        own.to_names_file = true;
      }
      missing->clear();
      const Bytes shown = WithoutEndSlash(request->to.value_or(mapping.shown));
      done = co_await CopyTo(&mapping, std::move(own), shown, outcome);
    }
    if (done != Errno(ENOENT)) {
      co_return done;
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
  own.report = [&](const history::RewindAction& step) {
    if (step.path != shown) {  // that is the shared directory
      request->report(step);
    }
  };
  History::Rewound outcome;
  const Errno done = co_await Run(std::move(own), directory, shown, &outcome);
  if (outcome.in_use.has_value()) {
    request->report({history::RewindAction::Kind::kFailed, outcome.in_use->path, nullptr, done});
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

// ---- Steps ----

Task<FsResult<pb::MomentReply>> LocalHistory::Steps(Bytes path, uint32_t limit, StepId only_step) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto mappings, co_await MappingsOf(std::move(path)));
  if (mappings.empty()) {
    co_return pb::MomentReply();
  }
  pb::MomentRequest::Changes question;
  *question.mutable_filter() = FilterOfShadows(mappings);
  question.set_max_steps(limit);
  question.set_only_step(only_step);
  co_return co_await shadows_->vfs()->history()->Changes(std::move(question));
}

Task<FsResult<std::optional<pb::StepSummary>>> LocalHistory::StepInRemoved(Bytes path,
                                                                           StepId step) {
  KVFS_CO_ASSIGN_OR_RETURN(auto mappings, co_await MappingsOf(std::move(path)));
  std::erase_if(mappings, [this](const Mapping& one) { return HasNamesIn(one.directory); });
  std::optional<pb::StepSummary> found;
  if (mappings.empty()) {
    co_return found;
  }
  pb::MomentRequest::Changes question;
  *question.mutable_filter() = FilterOfShadows(mappings);
  question.set_max_steps(1);
  question.set_only_step(step);
  KVFS_CO_ASSIGN_OR_RETURN(const auto reply,
                           co_await shadows_->vfs()->history()->Changes(std::move(question)));
  if (!reply.steps().empty()) {
    ShowPaths(&found.emplace(reply.steps(0)));
  }
  co_return found;
}

Bytes LocalHistory::ShownPath(ByteView stored) const {
  const auto [directory, rest] = SplitShadow(stored);
  return shadows_->PathOf(directory) + Bytes(rest);
}

void LocalHistory::ShowPaths(pb::StepSummary* step) const {
  for (pb::PathChange& change : *step->mutable_changes()) {
    change.set_path(ShownPath(change.path()));
    if (!change.to().empty()) {
      change.set_to(ShownPath(change.to()));
    }
  }
}

Task<history::MinorChange> LocalHistory::Classify(pb::StepSummary step, Bytes named) {
  if (step.created() == step.count()) {
    co_return history::MinorChange::kNewLocalFiles;
  }
  ShowPaths(&step);
  const auto is_new = [](const pb::PathChange& one) {
    return one.kind() == pb::PathChange::CREATED;
  };
  auto& changes = *step.mutable_changes();
  changes.erase(std::ranges::remove_if(changes, is_new).begin(), changes.end());
  step.set_count(step.count() - step.created());
  co_return co_await shadows_->vfs()->history()->Classify(&step, std::move(named));
}

Task<Errno> LocalHistory::Undo(history::RewindRequest request, StepId step,
                               History::Rewound* outcome) {
  KVFS_CO_RETURN_IF_ERROR(co_await follow_());  // the shared directories may have moved back
  KVFS_CO_ASSIGN_OR_RETURN(auto mappings, co_await MappingsOf(request.path));
  std::erase_if(mappings,
                [this](const Mapping& one) { return shadows_->Find(one.directory) == 0; });
  if (mappings.empty()) {
    co_return history::kNoSuchStep;
  }
  std::map<Ino, std::set<Bytes>> changed;
  request.reader = {.uid = kLocalReader};
  request.report = [&, report = request.report,
                    is_dry_run = request.is_dry_run](history::RewindAction action) {
    const auto [directory, rest] = SplitShadow(action.path);
    if (!is_dry_run && action.kind != history::RewindAction::Kind::kUnchanged && !rest.empty()) {
      changed[directory].insert(history::SplitPath(rest).front());
    }
    action.path = ShownPath(action.path);
    report(action);
  };
  const Errno done = co_await shadows_->vfs()->history()->Undo(
      std::move(request), FilterOfShadows(mappings), step, outcome);
  ShowPaths(&outcome->undone);
  if (outcome->in_use.has_value()) {
    outcome->in_use->path = ShownPath(outcome->in_use->path);
  }
  const Errno announced = co_await Announce(&changed);
  co_return done.ok() ? announced : done;
}

Task<FsResult<bool>> LocalHistory::IsLocalName(EntryName entry, bool is_directory) {
  KVFS_CO_ASSIGN_OR_RETURN(const Border::Found found,
                           co_await border_->FindLocal(entry.parent, entry.name));
  if (found.side == Side::kLocal) {
    co_return true;
  }
  co_return co_await border_->Matches(std::move(entry), is_directory);
}

}  // namespace kvfs::fs
