#include "fs/history/restore/history.h"

#include <algorithm>
#include <map>
#include "fs/history/restore/entry_walk.h"
#include "fs/history/restore/versions.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs::history {
namespace {

constexpr env::JobKind kHistoryJob{"history", "expire the history"};
constexpr env::JobKind kVersionJob{"history-version", "keep a file's version before it changes"};

// The other entries only serve a rewind. A removed directory has one under its name too.
bool IsVersion(const StoredEntry& one) {
  return one.entry.cause() != Entry::NAMED &&
         !(one.entry.has_directory() && one.entry.cause() == Entry::DELETED);
}

// A moment lacks a held file, so a rewind that replaces it could not be undone.
Task<Errno> EndHoldsUnder(const Parts* parts, Bytes path) {
  const std::vector<Bytes> top = SplitPath(path);
  for (const InodeRef ref : parts->files->Remembered()) {
    if (!parts->files->HoldOf(ref.ino).has_value()) {
      continue;
    }
    const FsResult<LoadedInode> file = co_await LoadInode(parts->client, ref);
    bool may_be_under = true;
    if (file.ok() && file->record.nlink() == 1) {
      KVFS_CO_ASSIGN_OR_RETURN(const std::string own, co_await PathOfFile(parts->client, &*file));
      may_be_under = std::ranges::starts_with(SplitPath(own), top);
    }
    if (may_be_under) {
      const Errno ended = co_await parts->files->EndHold(ref, /*handle=*/0);
      KVFS_CO_RETURN_IF_ERROR(ended);
    }
  }
  co_return Errno();
}

}  // namespace

void History::Report(Errno outcome) const {
  // Without history, the other jobs say enough about a store that does not answer.
  const env::Job job(parts_.jobs, kHistoryJob);
  if (parts_.recorder->is_on() || !env::IsUnanswered(ToJobStatus(outcome))) {
    job.Report(ToJobStatus(outcome), 5 * kSecond);
  }
}

Task<void> History::Reload() {
  const Errno followed = co_await FollowStore();
  Report(followed);
}

Task<void> History::BeginIfNew(int64_t keep_micros) {
  const Errno set = co_await SetPeriodIfNew(keep_micros);
  Report(set);
}

Task<void> History::BeforeChange(InodeRef ref, Entry::Cause cause) {
  Errno kept;
  if (parts_.recorder->is_on()) {
    kept = co_await KeepVersion(&parts_, ref, cause, false);
  } else if (parts_.recorder->uses_moments() && cause != Entry::ATTRIBUTES &&
             parts_.files->DirtyBytes(ref.ino) > 0) {
    kept = co_await parts_.files->Publish(ref);  // a moment sees only what is committed
  } else {
    co_return;
  }
  const bool is_moot = kept == Errno(ENOENT) || kept == Errno(ESTALE) || kept == Errno(ENOSPC);
  env::Job(parts_.jobs, kVersionJob).Report(ToJobStatus(is_moot ? Errno() : kept), 0);
}

Task<bool> History::MakeRoom(uint64_t bytes) {
  const Errno made = co_await retention_.MakeRoom(bytes);
  if (!made.ok() && made != Errno(ENOSPC)) {
    Report(made);
  }
  co_return made.ok();
}

Task<int64_t> History::RunUpkeep() {
  if (parts_.recorder->is_on() && parts_.client->has_tree_history()) {
    co_await Reload();  // the cluster has got a journal
  }
  const FsResult<int64_t> pause = co_await retention_.Run();
  Report(pause.ok() ? Errno() : pause.error());
  co_return pause.ok() ? *pause : env::BackOff(parts_.jobs);
}

Task<void> History::Flush() {
  const Errno flushed = co_await parts_.recorder->Flush();
  Report(flushed);
}

// ---- The setting ----

Task<FsResult<std::optional<pb::HistorySetting>>> History::LoadSetting() {
  KVFS_CO_ASSIGN_OR_RETURN(auto setting, co_await parts_.recorder->LoadSetting());
  bool holds_moments = false;
  if (setting.has_value() && setting->keep_micros() == 0 && setting->uses_moments() &&
      parts_.client->has_tree_history()) {
    const pb::MomentRequest request;
    KVFS_CO_ASSIGN_OR_RETURN(const auto status, co_await AskMoments(parts_.client, 0, &request));
    holds_moments = status.keep_micros() > 0;
  }
  parts_.recorder->set_holds_moments(holds_moments);
  co_return setting;
}

Task<Errno> History::WriteSetting(pb::HistorySetting setting) {
  ChangeSet changes;
  changes.AllowReserve();
  changes.Put(kRootIno, SettingItem().ck, setting.SerializeAsString());
  const Errno committed = co_await changes.Commit(parts_.client);
  KVFS_CO_RETURN_IF_ERROR(committed);
  const auto loaded = co_await LoadSetting();
  co_return loaded.ok() ? Errno() : loaded.error();
}

Task<Errno> History::FollowStore() {
  KVFS_CO_ASSIGN_OR_RETURN(auto setting, co_await LoadSetting());
  if (!parts_.is_writable) {
    co_return Errno();
  }
  if (parts_.recorder->is_on() && parts_.client->has_tree_history()) {
    setting->set_uses_moments(true);
    setting->set_has_entries(true);
  } else if (parts_.recorder->uses_moments() && !parts_.client->has_tree_history() &&
             !parts_.client->derives_tree()) {
    // A standalone store has become a cluster without a journal. No entry leads back from here.
    setting->set_uses_moments(false);
    setting->set_since(WallMicros(parts_.env.clock));
  } else {
    co_return Errno();
  }
  co_return co_await WriteSetting(*setting);
}

Task<Errno> History::SetPeriodIfNew(int64_t keep_micros) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto setting, co_await LoadSetting());
  KVFS_CO_ASSIGN_OR_RETURN(
      const auto page,
      co_await parts_.names->ReadDirectory(parts_.names->Root(), 0, 1, false, Freshness::kRecent));
  // A default never overrides a setting, and never turns history on in a store that is in use.
  if (setting.has_value() || !page.entries.empty()) {
    co_return Errno();
  }
  co_return co_await SetPeriod(keep_micros);
}

Task<Errno> History::SetPeriod(int64_t keep_micros) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto before, co_await LoadSetting());
  pb::HistorySetting setting = before.value_or(pb::HistorySetting());
  int64_t since = WallMicros(parts_.env.clock);
  if (setting.keep_micros() > 0) {
    KVFS_CO_ASSIGN_OR_RETURN(since, co_await ReachOfEntries(&setting));
  } else {
    setting.set_uses_moments(parts_.client->has_tree_history());
    setting.set_has_entries(false);
  }
  setting.set_since(since);
  setting.set_keep_micros(keep_micros);
  const Errno written = co_await WriteSetting(setting);
  KVFS_CO_RETURN_IF_ERROR(written);
  parts_.run_jobs_soon();
  co_return ToErrno(co_await parts_.client->Sync());
}

Task<FsResult<int64_t>> History::ReachOfEntries(const pb::HistorySetting* setting) {
  KVFS_CO_ASSIGN_OR_RETURN(const int64_t horizon, co_await ReadHorizon(parts_.client));
  co_return std::max(
      {setting->since(), horizon, WallMicros(parts_.env.clock) - setting->keep_micros()});
}

Task<FsResult<std::optional<pb::HistorySetting>>> History::Reach(uint64_t node, Held* held) {
  KVFS_CO_ASSIGN_OR_RETURN(auto setting, co_await LoadSetting());
  if (!setting.has_value()) {
    co_return setting;
  }
  KVFS_CO_ASSIGN_OR_RETURN(int64_t since, co_await ReachOfEntries(&*setting));
  if (parts_.recorder->uses_moments()) {
    const pb::MomentRequest request;
    KVFS_CO_ASSIGN_OR_RETURN(const auto status, co_await AskMoments(parts_.client, node, &request));
    if (held != nullptr) {
      held->purges.assign(status.held_purges().begin(), status.held_purges().end());
      if (status.keep_micros() > setting->keep_micros()) {
        held->keep_micros = setting->keep_micros();
      }
    }
    setting->set_keep_micros(std::max(setting->keep_micros(), status.keep_micros()));
    since = status.has_first() ? std::min(since, status.wall_reach()) : status.wall_reach();
  }
  setting->set_since(since);
  co_return setting;
}

Task<FsResult<Usage>> History::Measure() {
  co_await Flush();
  KVFS_CO_ASSIGN_OR_RETURN(Usage usage, co_await MeasureUsage(parts_.client));
  if (parts_.recorder->uses_moments()) {
    const pb::MomentRequest request;
    KVFS_CO_ASSIGN_OR_RETURN(const auto status, co_await AskMoments(parts_.client, 0, &request));
    usage.entries += status.usage().versions();
    usage.bytes += status.usage().bytes();
  }
  co_return usage;
}

// ---- Versions ----

Task<Errno> History::ListEntries(Bytes path, Credentials reader, size_t limit, Listing* listing) {
  std::multimap<int64_t, pb::MomentReply::Version> newest;
  EntryWalk walk(parts_.client, parts_.names, reader,
                 [&](const Bytes* where, const Entries* entries) -> Task<Errno> {
                   for (const StoredEntry& one : *entries) {
                     if (IsVersion(one)) {
                       auto& version =
                           newest.emplace(one.entry.until(), pb::MomentReply::Version())->second;
                       version.set_path(*where);
                       *version.mutable_entry() = one.entry;
                       if (++listing->count > limit) {
                         newest.erase(newest.begin());
                       }
                     }
                   }
                   co_return Errno();
                 });
  const Errno walked = co_await walk.Run(path);
  for (auto& [until, version] : newest) {
    listing->newest.push_back(std::move(version));
  }
  co_return walked;
}

Task<FsResult<History::Listing>> History::List(Bytes path, Credentials reader, size_t limit) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto oldest, co_await OldestBatch(parts_.client));
  Listing listing;
  Errno listed = ENOENT;
  if (oldest.has_value() || !parts_.recorder->uses_moments()) {
    listed = co_await ListEntries(path, reader, limit, &listing);
  }
  if (parts_.recorder->uses_moments() && (listed.ok() || listed == Errno(ENOENT))) {
    pb::MomentRequest request;
    *request.mutable_list()->mutable_path() = MomentPathOf(*parts_.client, path, reader);
    request.mutable_list()->set_limit(limit);
    KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await AskMoments(parts_.client, 0, &request));
    listed = reply.is_found() ? Errno() : listed;
    listing.count += reply.count();
    auto& newest = listing.newest;
    newest.insert(newest.end(), reply.versions().begin(), reply.versions().end());
    newest.erase(newest.begin(),
                 newest.end() - static_cast<ptrdiff_t>(std::min(limit, newest.size())));
  }
  KVFS_CO_RETURN_IF_ERROR(listed);
  co_return listing;
}

Task<FsResult<pb::MomentReply>> History::Largest(Credentials reader, uint32_t limit) {
  if (!parts_.recorder->uses_moments()) {
    co_return pb::MomentReply();
  }
  pb::MomentRequest request;
  *request.mutable_largest()->mutable_path() = MomentPathOf(*parts_.client, "", reader);
  request.mutable_largest()->set_limit(limit);
  co_return co_await AskMoments(parts_.client, 0, &request);
}

Task<FsResult<uint64_t>> History::Purge(Bytes path, Credentials reader) {
  co_await Flush();
  KVFS_CO_ASSIGN_OR_RETURN(const Listing listing, co_await List(path, reader, 0));
  EntryWalk walk(parts_.client, parts_.names, reader, [&](const Bytes*, const Entries* entries) {
    return history::Purge(&parts_, entries);
  });
  Errno done = co_await walk.Run(path);
  parts_.run_jobs_soon();
  if (!done.ok() && done != Errno(ENOENT)) {
    co_return done;
  }
  if (parts_.recorder->uses_moments()) {
    // Each node sees the order as it applies the first commit, so the item need not stay.
    const Bytes order = MomentPathOf(*parts_.client, path, reader).SerializeAsString();
    for (const auto kind : {client::Write::Kind::kPut, client::Write::Kind::kErase}) {
      std::vector<client::Write> writes(1, {kind, PurgeKey(), order});
      done = co_await WriteIndex(parts_.client, std::move(writes));
      KVFS_CO_RETURN_IF_ERROR(done);
    }
    const auto left = co_await List(path, reader, 0);  // waits for this node's purge
    if (!left.ok() && left.error() != Errno(ENOENT)) {
      co_return left.error();
    }
  }
  const Status synced = co_await parts_.client->Sync();
  KVFS_CO_RETURN_IF_ERROR(ToErrno(synced));
  co_return listing.count;
}

// ---- Reading the past ----

void History::OpenView(uint64_t node, const pb::MomentView& view, OpenPast* open) const {
  open->client = std::make_unique<MomentClient>(parts_.client, node, view);
  open->names =
      std::make_unique<Namespace>(NamespaceOptions(), open->client.get(), parts_.env, nullptr);
  open->past.client = open->client.get();
  open->past.names = open->names.get();
}

Task<FsResult<History::OpenPast>> History::Open(const RewindRequest* request, bool protects) {
  OpenPast open;
  open.past.client = parts_.client;
  open.past.names = parts_.names;
  open.past.at = request->at;
  open.past.present = parts_.names;
  if (!parts_.recorder->uses_moments()) {
    co_return open;
  }
  pb::MomentRequest question;
  pb::MomentRequest::Choose* const choose = question.mutable_choose();
  *choose->mutable_path() = MomentPathOf(*parts_.client, request->path, request->reader);
  choose->set_wall_at(request->at);
  choose->set_before_merge(request->before_merge);
  choose->set_protects(protects);
  // That reads all of history, which pays only against a walk of the whole tree.
  choose->set_lists_changed(request->node == 0 && !request->to.has_value() &&
                            SplitPath(request->path).empty());
  KVFS_CO_ASSIGN_OR_RETURN(open.chosen,
                           co_await AskMoments(parts_.client, request->node, &question));
  const pb::MomentReply& chosen = open.chosen;
  OpenView(chosen.node(), chosen.view(), &open);
  if (chosen.has_first() && request->at < chosen.wall_reach()) {  // entries lead back from it
    open.chosen.clear_wall_since();
    open.chosen.clear_wall_until();
    co_return open;
  }
  open.past.at.reset();
  open.past.was_removed = chosen.is_marked() || chosen.was_removed();
  open.past.present = chosen.is_marked() ? nullptr : parts_.names;  // an undo guesses nothing
  if (chosen.has_changed()) {
    open.past.changed.emplace(chosen.changed().inodes().begin(), chosen.changed().inodes().end());
  }
  if (chosen.ino() != 0) {
    open.past.version = InodeRef{.ino = chosen.ino(), .home = chosen.home()};
    open.past.is_whole = chosen.view().sweep() == 0;
  }
  co_return open;
}

Task<Errno> History::Browse(RewindRequest request, const NameRange* range, PastEntries* entries) {
  request.to = request.path;  // like a copy, a listing need not know what has changed since
  KVFS_CO_ASSIGN_OR_RETURN(const OpenPast open, co_await Open(&request, /*protects=*/false));
  PastTree tree(open.past, request.reader);
  co_return co_await ListPastDirectory(&tree, request.path, range, entries);
}

Task<FsResult<History::Piece>> History::Read(const RewindRequest* request, uint64_t offset) {
  constexpr uint64_t kPieceBytes = 4U << 20;
  KVFS_CO_ASSIGN_OR_RETURN(const OpenPast open, co_await Open(request, /*protects=*/false));
  PastTree tree(open.past, request->reader);
  const std::vector<Bytes> names = SplitPath(request->path);
  KVFS_CO_ASSIGN_OR_RETURN(const auto chain, co_await tree.Resolve(names));
  const PastFile& file = chain.back();
  if (chain.size() <= names.size()) {
    co_return Errno(ENOENT);
  }
  if (!S_ISREG(file.source.record.mode())) {
    co_return Errno(EINVAL);
  }
  if (!tree.MayRead(file.source.record)) {
    co_return Errno(EACCES);
  }
  Restorer restorer(&parts_, open.past.client, false);
  KVFS_CO_ASSIGN_OR_RETURN(Bytes bytes,
                           co_await restorer.Read(&file, offset, offset + kPieceBytes));
  co_return Piece{std::move(bytes), file.since, file.is_exact};
}

Task<FsResult<History::Location>> History::Locate(RewindRequest request) {
  request.to = request.path;  // as in Browse()
  KVFS_CO_ASSIGN_OR_RETURN(const OpenPast open, co_await Open(&request, /*protects=*/true));
  if (open.past.at.has_value()) {
    co_return Errno(EOPNOTSUPP);
  }
  PastTree tree(open.past, request.reader);
  const std::vector<Bytes> names = SplitPath(request.path);
  KVFS_CO_ASSIGN_OR_RETURN(const auto chain, co_await tree.Resolve(names));
  if (chain.size() <= names.size()) {
    co_return Errno(ENOENT);
  }
  co_return Location{.node = open.chosen.node(),
                     .view = open.chosen.view(),
                     .ref = chain.back().source.ref,
                     .shown_since = open.chosen.wall_since(),
                     .shown_until = open.chosen.wall_until()};
}

Task<FsResult<int64_t>> History::MarkPresent() {
  // A whole millisecond is short to type.
  int64_t mark = (parts_.recorder->Now() / 1000 + 1) * 1000;
  if (parts_.recorder->uses_moments()) {
    pb::MomentRequest request;
    request.set_mark(true);
    KVFS_CO_ASSIGN_OR_RETURN(const auto marked, co_await AskMoments(parts_.client, 0, &request));
    mark = marked.wall_mark();
  }
  constexpr int64_t kPastMarkMicros = 2000;  // so that all that follows is later
  co_await env::SleepFor(parts_.env.scheduler, kPastMarkMicros);
  co_return mark;
}

Task<FsResult<int64_t>> History::HoldPresent() {
  if (!parts_.recorder->uses_moments()) {
    co_return int64_t{0};
  }
  pb::MomentRequest request;
  request.set_hold(true);
  KVFS_CO_ASSIGN_OR_RETURN(const auto held, co_await AskMoments(parts_.client, 0, &request));
  co_return held.view().tag();
}

Task<Errno> History::BeginRewind(const RewindRequest* request, Rewound* outcome) {
  // History sees only what is committed, and the undo must have the buffered writes too.
  const Errno published = co_await parts_.files->PublishAll();
  KVFS_CO_RETURN_IF_ERROR(published);
  outcome->began = WallMicros(parts_.env.clock);
  // The present gets a moment first, so that the rewind can itself be undone.
  if (!request->is_dry_run || request->marks_plan) {
    KVFS_CO_ASSIGN_OR_RETURN(outcome->began, co_await MarkPresent());
  }
  co_return Errno();
}

Task<Errno> History::Rewind(const RewindRequest* request, Rewound* outcome) {
  if (!request->is_dry_run && !request->to.has_value()) {
    const Errno ended = co_await EndHoldsUnder(&parts_, request->path);
    KVFS_CO_RETURN_IF_ERROR(ended);
  }
  const Errno begun = co_await BeginRewind(request, outcome);
  KVFS_CO_RETURN_IF_ERROR(begun);
  KVFS_CO_ASSIGN_OR_RETURN(const OpenPast open, co_await Open(request, !request->is_dry_run));
  outcome->shown_since = open.chosen.wall_since();
  outcome->shown_until = open.chosen.wall_until();
  co_return co_await RewindTo(open.past, request, outcome);
}

Task<Errno> History::RewindTo(Past past, const RewindRequest* request, Rewound* outcome) {
  OpenPast confirmed;
  if (request->planned_at.has_value() && parts_.recorder->uses_moments()) {
    const RewindRequest shown{.path = "/", .at = *request->planned_at, .to = "/"};
    KVFS_CO_ASSIGN_OR_RETURN(confirmed, co_await Open(&shown, /*protects=*/false));
    past.confirmed = &confirmed.past;
  }
  Survey survey;
  if (!request->to.has_value()) {  // a copy displaces nothing
    KVFS_CO_ASSIGN_OR_RETURN(survey, co_await SurveyRewind(&parts_, *request, &past));
  }
  outcome->in_use = survey.in_use;
  if (survey.in_use.has_value() || survey.is_outdated) {
    co_return survey.in_use.has_value() ? Errno(ETXTBSY) : kNotConfirmed;
  }
  // A rewind takes a unit over as a program does, or it would mix an earlier state into the owner's
  // later one.
  for (const Bytes& path : survey.changed) {
    const auto directory = co_await FindPath(parts_.names, path);
    if (!request->is_dry_run && directory.ok() && directory->ino == directory->home) {
      const Errno prepared = co_await parts_.prepare_directory(*directory);
      KVFS_CO_RETURN_IF_ERROR(prepared);
    }
  }
  Rewinder rewinder(&parts_, request, &past);
  const Errno done = co_await rewinder.Run();
  outcome->undo_path = rewinder.changed_path();
  parts_.run_jobs_soon();
  const Status synced = co_await parts_.client->Sync();
  co_return done.ok() ? ToErrno(synced) : done;
}

}  // namespace kvfs::fs::history
