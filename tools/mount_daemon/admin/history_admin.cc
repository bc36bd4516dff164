#include "tools/mount_daemon/admin/history_admin.h"

#include <strings.h>
#include <sys/stat.h>
#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>
#include <ranges>
#include <set>
#include <utility>
#include <vector>
#include "tools/common/cli/printable.h"
#include "tools/mount_daemon/admin/filesystem_admin.h"

namespace kvfs::tools {
namespace {

using fs::history::History;
using fs::history::RewindStep;

constexpr size_t kMaxListedBytes = ops::kMaxAdminResponseBytes / 3;
constexpr uint32_t kMaxListedVersions = 100'000;
constexpr uint32_t kMaxListedGroups = 1000;
// The plan of a large undo must not take as long as the undo.
constexpr uint64_t kMaxPlannedSteps = 200;

std::string WhyNotRestored(fs::Errno error) {
  switch (error.value()) {
    case ENODATA:
      return "history has no version of that time";
    case EEXIST:
      return "another file is in the way";
    case E2BIG:
      return "its extended attributes were too large to keep";
    case EBUSY:
    case ESTALE:
    case ENOTEMPTY:
      return "it changed during the rewind";
    case EALREADY:
      return "it has other changes too, so it stays as it is";
    case ENOMSG:
      return "history has no such change to undo; `kvfs history` lists the changes, and `kvfs "
             "rewind` also restores machine-local files";
    case ETXTBSY:
      return "a program has it open";
    case EINTR:
      return "the rewind was interrupted";
    case ENOENT:
      return "it did not exist at that time; `kvfs history` lists its versions";
    case ENOTDIR:
      return "a file is in the place of a directory on the way to it";
    default:
      return std::strerror(error.value());
  }
}

using MachineNames = std::map<uint64_t, std::string>;

std::string NameOfAuthor(uint64_t author, const MachineNames& names) {
  const auto found = names.find(author);
  return found != names.end() ? found->second : "machine " + std::to_string(author);
}

std::string InLowerCase(std::string word) {
  std::ranges::transform(word, word.begin(),
                         [](char c) { return static_cast<char>(std::tolower(c)); });
  return word;
}

admin::HistoryItem ItemOf(const fs::pb::MomentReply::Version& version, const MachineNames& names) {
  using fs::history::Entry;
  const Entry& entry = version.entry();
  admin::HistoryItem item;
  item.set_path(version.path());
  item.set_what(InLowerCase(Entry::Cause_Name(entry.cause())));
  item.set_is_save(!S_ISDIR(entry.mode()) &&
                   (version.is_name_reused() || entry.cause() == Entry::REPLACED ||
                    entry.cause() == Entry::WRITTEN || entry.cause() == Entry::TRUNCATED));
  item.set_mode(entry.mode());
  item.set_size(entry.size());
  item.set_since(entry.since());
  item.set_until(entry.until());
  item.set_machine(entry.machine().empty() ? NameOfAuthor(version.author(), names)
                                           : entry.machine());
  return item;
}

admin::HistoryItem ItemOf(const fs::pb::PathChange& change, const MachineNames& names) {
  admin::HistoryItem item;
  item.set_path(change.path());
  item.set_to(change.to());
  item.set_what(InLowerCase(fs::pb::PathChange::Kind_Name(change.kind())));
  item.set_mode(change.mode());
  item.set_until(change.wall_at());
  item.set_machine(NameOfAuthor(change.author(), names));
  return item;
}

admin::HistoryGroup GroupOf(const fs::pb::ChangeGroup& changes, const MachineNames& names) {
  admin::HistoryGroup group;
  group.set_author(changes.author());
  group.set_first(changes.wall_first());
  group.set_last(changes.wall_last());
  group.set_machine(NameOfAuthor(changes.author(), names));
  group.set_count(changes.count());
  for (const fs::pb::PathChange& change : changes.changes()) {
    *group.add_changes() = ItemOf(change, names);
  }
  return group;
}

admin::HistoryItem ItemOf(const RewindStep& step) {
  admin::HistoryItem item;
  item.set_path(step.path);
  item.set_what(step.kind == RewindStep::Kind::kRestored ? "restored"
                : step.error.ok()                        ? "removed"
                                                         : "failed");
  item.set_error(step.error.ok() ? "" : WhyNotRestored(step.error));
  if (step.version != nullptr) {
    item.set_mode(step.version->source.record.mode());
    item.set_size(step.version->source.record.size());
    item.set_since(step.version->since);
    item.set_is_inexact(!step.version->is_exact);
  }
  return item;
}

Status InUse(const fs::history::FileInUse& file) {
  const std::string user = !file.machine.has_value() ? "open on this machine"
                           : file.machine->empty()   ? "locked on another machine"
                                                     : "locked on " + Printable(*file.machine);
  return Status::Busy(Printable(file.path.substr(1)) + " is " + user +
                      ", and the rewind would replace what that program uses. Nothing was changed. "
                      "Close the program, name a longer path, or use `kvfs rewind --to`");
}

// A path that one of the two stores does not know is no failure.
template <typename T>
bool IsFailure(const fs::FsResult<T>& result) {
  return !result.ok() && result.error() != fs::Errno(ENOENT);
}

bool ChangesStore(const admin::HistoryRequest& request) {
  using admin::HistoryRequest;
  return request.action() == HistoryRequest::KEEP || request.action() == HistoryRequest::PURGE ||
         ((request.action() == HistoryRequest::REWIND ||
           request.action() == HistoryRequest::UNDO) &&
          !request.is_dry_run());
}

}  // namespace

Task<ops::AdminResponse> HistoryAdmin::Handle(ops::AdminRequest request) {
  ops::AdminResponse response;
  const Status served = co_await Serve(&request.history(), response.mutable_history());
  if (!served.ok()) {
    response = ops::ErrorResponse(served);
  }
  co_return response;
}

Task<Status> HistoryAdmin::Serve(const Request* request, Response* response) {
  const Request::Action action = request->action();
  if (action == Request::PROGRESS || action == Request::CANCEL) {
    const std::lock_guard lock(mutex_);
    is_cancelled_ = is_cancelled_ || action == Request::CANCEL;
    *response = counts_;
    co_return Status::Ok();
  }
  if (parts_.is_read_only && ChangesStore(*request)) {
    co_return Status::InvalidArgument("the mount is read-only; use a writable one");
  }
  if (!parts_.client->info().realm.is_everything()) {
    co_return Status::InvalidArgument(
        "this mount's key is limited to a subtree, so it has no history; use a mount of the whole "
        "filesystem");
  }
  if (action == Request::KEEP) {
    const Status set = co_await SetPeriod(request->keep_micros());
    KVFS_CO_RETURN_IF_ERROR(set);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const fs::history::RewindRequest parsed, Parse(*request));
  fs::history::History::Held held;
  const auto reach = co_await parts_.history->Reach(parsed.node, &held);
  if (!reach.ok() && parsed.node != 0) {
    co_return Status::Unavailable(Printable(request->machine()) +
                                  " does not answer, and only it has the trees that it showed. It "
                                  "keeps them; switch it on, and run the command again");
  }
  if (!reach.ok()) {
    co_return FromErrno(reach.error()).Annotate("cannot read the history");
  }
  if (reach->has_value()) {
    response->mutable_status()->set_keep_micros((*reach)->keep_micros());
    response->mutable_status()->set_uses_moments((*reach)->uses_moments());
    response->mutable_status()->set_since((*reach)->since());
    response->mutable_status()->mutable_held_purges()->Add(held.purges.begin(), held.purges.end());
    if (held.keep_micros.has_value()) {
      response->mutable_status()->set_held_keep_micros(*held.keep_micros);
    }
  }
  if (response->status().keep_micros() == 0 || action == Request::KEEP) {
    co_return Status::Ok();
  }
  if ((!request->machine().empty() || parsed.before_merge) && !(*reach)->uses_moments()) {
    co_return Status::InvalidArgument(
        "this cluster has one history for all machines. --as and --before-merge need local-first "
        "machines");
  }
  if (action == Request::UNDO && !(*reach)->uses_moments()) {
    co_return Status::InvalidArgument(
        "a cluster of servers does not record the pauses between changes; use `kvfs rewind`");
  }
  // People type whole seconds.
  const bool reads_past =
      action == Request::READ || action == Request::BROWSE || action == Request::REWIND;
  if (reads_past && !parsed.before_merge &&
      request->at() / fs::history::kSecond < response->status().since() / fs::history::kSecond) {
    response->set_is_out_of_reach(true);
    co_return Status::Ok();
  }
  if (action == Request::REWIND || action == Request::UNDO) {
    co_return co_await Rewind(request, parsed, response);
  }
  if (action == Request::BROWSE) {
    co_return co_await BrowseBoth(request, &parsed, response);
  }
  const fs::Errno done = co_await Query(request, &parsed, response);
  if (done == fs::Errno(ENOENT) && action != Request::READ) {
    co_return Status::NotFound("it neither exists nor has a history");
  }
  co_return done.ok()
      ? Status::Ok()
      : Status(FromErrno(done).code(),
               done == fs::Errno(EINVAL) ? "it was not a regular file" : WhyNotRestored(done));
}

Task<Status> HistoryAdmin::SetPeriod(int64_t keep_micros) {
  if (keep_micros < 0) {
    co_return Status::InvalidArgument("the period is negative");
  }
  fs::Errno set = co_await parts_.history->SetPeriod(keep_micros);
  if (set.ok() && parts_.local != nullptr) {
    set = co_await parts_.local->FollowPeriod();
  }
  co_return set.ok() ? Status::Ok() : FromErrno(set).Annotate("cannot set the period");
}

Result<fs::history::RewindRequest> HistoryAdmin::Parse(const Request& request) const {
  fs::history::RewindRequest parsed{
      .path = request.path(),
      .at = request.at(),
      .before_merge = request.before_merge(),
      .to = request.has_to() ? std::optional(request.to()) : std::nullopt,
      .to_names_file = request.to_names_file(),
      .is_dry_run = request.is_dry_run(),
      .reader = parts_.user};
  if (request.machine().empty()) {
    return parsed;
  }
  std::set<std::string> known;
  for (const auto& [node, name] : parts_.machines()) {
    if (strcasecmp(name.c_str(), request.machine().c_str()) == 0) {
      parsed.node = node;
      return parsed;
    }
    known.insert(name);
  }
  std::string list;
  for (const std::string& name : known) {
    list += (list.empty() ? "" : ", ") + Printable(name);
  }
  return Status::NotFound("--as: no machine is called " + Printable(request.machine()) +
                          "; choose one of " + list);
}

Task<fs::Errno> HistoryAdmin::List(const Request* request, Response* response) const {
  const uint32_t limit = std::min(request->limit(), kMaxListedVersions);
  const MachineNames names = parts_.machines();
  std::vector<admin::HistoryItem> items;
  if (!request->omits_versions()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto listing, co_await ListBoth(request->path(), limit));
    response->set_count(listing.count);
    for (const fs::pb::MomentReply::Version& version : listing.newest) {
      items.push_back(ItemOf(version, names));
    }
  }
  size_t bytes = 0;
  if (request->lists_groups() || request->lists_created()) {
    const uint32_t max_groups = request->lists_groups() ? std::min(limit, kMaxListedGroups) : 0;
    const uint32_t max_created = request->lists_created() ? limit : 0;
    KVFS_CO_ASSIGN_OR_RETURN(
        const auto changes,
        co_await parts_.history->Changes(request->path(), parts_.user, max_groups, max_created));
    for (const fs::pb::ChangeGroup& group : changes.groups()) {
      if (bytes < kMaxListedBytes) {
        bytes += (*response->add_groups() = GroupOf(group, names)).ByteSizeLong();
      }
    }
    response->set_has_more_groups(changes.more() || bytes >= kMaxListedBytes);
    if (request->lists_created()) {
      response->set_count(response->count() + changes.count());
      for (const fs::pb::PathChange& change : changes.created() | std::views::reverse) {
        items.push_back(ItemOf(change, names));
      }
      std::ranges::stable_sort(items, {}, &admin::HistoryItem::until);
    }
  }
  for (const admin::HistoryItem& item : items | std::views::reverse | std::views::take(limit)) {
    if (bytes < 2 * kMaxListedBytes) {
      bytes += (*response->add_items() = item).ByteSizeLong();
    }
  }
  std::reverse(response->mutable_items()->begin(), response->mutable_items()->end());
  co_return fs::Errno();
}

Task<fs::Errno> HistoryAdmin::Query(const Request* request,
                                    const fs::history::RewindRequest* parsed, Response* response) {
  fs::history::History* const history = parts_.history;
  if (request->action() == Request::LIST) {
    co_return co_await List(request, response);
  }
  if (request->action() == Request::LARGEST) {
    KVFS_CO_ASSIGN_OR_RETURN(
        const auto largest,
        co_await history->Largest(parts_.user, std::min(request->limit(), kMaxListedGroups)));
    for (const fs::pb::MomentReply::Version& version : largest.versions()) {
      *response->add_items() = ItemOf(version, {});
    }
  } else if (request->action() == Request::PURGE) {
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t count, co_await PurgeBoth(request->path()));
    response->set_count(count);
  } else if (request->action() == Request::READ) {
    KVFS_CO_ASSIGN_OR_RETURN(auto piece, co_await ReadEither(parsed, request->offset()));
    response->set_data(std::move(piece.bytes));
    admin::HistoryItem* const version = response->add_items();
    version->set_since(piece.since);
    version->set_is_inexact(!piece.is_exact);
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(const fs::history::Usage usage, co_await history->Measure());
    fs::history::Usage local;
    if (parts_.local != nullptr) {
      KVFS_CO_ASSIGN_OR_RETURN(local, co_await parts_.local->Measure());
    }
    response->mutable_status()->set_entries(usage.entries + local.entries);
    response->mutable_status()->set_bytes(usage.bytes + local.bytes);
  }
  co_return fs::Errno();
}

Task<fs::FsResult<History::Listing>> HistoryAdmin::ListBoth(Bytes path, size_t limit) const {
  auto shared = co_await parts_.history->List(path, parts_.user, limit);
  if (parts_.local == nullptr || IsFailure(shared)) {
    co_return shared;
  }
  History::Listing listing = shared.ok() ? *shared : History::Listing();
  const fs::Errno listed = co_await parts_.local->List(path, limit, &listing);
  if (!listed.ok() && (listed != fs::Errno(ENOENT) || !shared.ok())) {
    co_return listed;
  }
  co_return listing;
}

Task<fs::FsResult<uint64_t>> HistoryAdmin::PurgeBoth(Bytes path) const {
  const auto shared = co_await parts_.history->Purge(path, parts_.user);
  if (parts_.local == nullptr || IsFailure(shared)) {
    co_return shared;
  }
  const auto local = co_await parts_.local->Purge(path);
  if (!local.ok()) {
    co_return IsFailure(local) ? local : shared;
  }
  co_return *local + (shared.ok() ? *shared : 0);
}

Task<fs::FsResult<History::Piece>> HistoryAdmin::ReadEither(
    const fs::history::RewindRequest* request, uint64_t offset) const {
  if (parts_.local != nullptr && request->node == 0) {  // a local name hides a shared one
    auto local = co_await parts_.local->Read(*request, offset);
    if (local.ok() || IsFailure(local)) {
      co_return local;
    }
  }
  co_return co_await parts_.history->Read(request, offset);
}

Task<fs::Errno> HistoryAdmin::RewindBoth(const fs::history::RewindRequest* request,
                                         History::Rewound* outcome) const {
  const fs::Errno shared = co_await parts_.history->Rewind(request, outcome);
  if (parts_.local == nullptr || request->node != 0) {
    co_return shared;
  }
  if (shared == fs::Errno(ENOENT) && !request->to.has_value()) {
    co_return co_await parts_.local->Rewind(request, outcome);
  }
  KVFS_CO_RETURN_IF_ERROR(shared);
  co_return co_await parts_.local->RewindBelow(request);
}

Task<fs::Errno> HistoryAdmin::UndoBoth(const Request* request, fs::history::RewindRequest undo,
                                       History::Rewound* outcome) const {
  fs::pb::ChangeGroup group;
  group.set_author(request->group().author());
  group.set_wall_first(request->group().first());
  group.set_wall_last(request->group().last());
  fs::history::RewindRequest shared = undo;
  std::vector<Bytes> returned;  // the topmost directories that the undo brings back
  std::set<fs::LocalHistory::Fingerprint> displaced;
  if (parts_.local != nullptr) {
    shared.has_local_names = std::bind_front(&fs::LocalHistory::HasNamesIn, parts_.local);
    shared.report = [&](const RewindStep& step) {
      if (step.is_new_directory &&
          (returned.empty() || !step.path.starts_with(returned.back() + "/"))) {
        returned.push_back(step.path);
      }
      if (step.displaced != nullptr && !S_ISDIR(step.displaced->record.mode())) {
        displaced.insert(fs::LocalHistory::Fingerprint::Of(step.displaced->record));
      }
      undo.report(step);
    };
  }
  const fs::Errno done =
      co_await parts_.history->Undo(shared, request->has_group() ? &group : nullptr, outcome);
  if (!done.ok() || parts_.local == nullptr) {
    co_return done;
  }
  if (!returned.empty()) {
    const fs::Errno below = co_await parts_.local->UndoBelow(undo, &returned, &outcome->undone);
    KVFS_CO_RETURN_IF_ERROR(below);
  }
  co_return co_await parts_.local->UndoSharing(undo, &displaced, &outcome->undone);
}

Task<Status> HistoryAdmin::BrowseBoth(const Request* request,
                                      const fs::history::RewindRequest* parsed,
                                      Response* response) const {
  constexpr uint32_t kMaxBrowsedNames = 10'000;
  const fs::history::NameRange range{.after = request->after_name(),
                                     .contains = request->name_contains(),
                                     .limit = std::min(request->limit(), kMaxBrowsedNames)};
  fs::history::PastEntries entries;
  fs::Errno listed = co_await parts_.history->Browse(*parsed, &range, &entries);
  if (parts_.local != nullptr && (listed.ok() || listed == fs::Errno(ENOENT))) {
    // Last, because a local name hides a shared one.
    const fs::Errno local = co_await parts_.local->Browse(*parsed, &range, &entries);
    listed = local == fs::Errno(ENOENT) ? listed : local;
  }
  if (listed == fs::Errno(ENOENT)) {
    co_return Status::NotFound("there was no such directory at that time");
  }
  if (!listed.ok()) {
    co_return Status(FromErrno(listed).code(), WhyNotRestored(listed));
  }
  for (const auto& [name, entry] : entries | std::views::take(range.limit)) {
    admin::HistoryItem* const item = response->add_items();
    item->set_path(name);
    item->set_mode(entry.mode);
    item->set_size(entry.size);
    item->set_mtime_seconds(entry.mtime_seconds);
  }
  co_return Status::Ok();
}

void HistoryAdmin::Count(const RewindStep& step) {
  const std::lock_guard lock(mutex_);
  switch (step.kind) {
    case RewindStep::Kind::kRestored:
      counts_.set_restored(counts_.restored() + 1);
      counts_.set_inexact(counts_.inexact() + (step.version->is_exact ? 0 : 1));
      break;
    case RewindStep::Kind::kRemoved:
      counts_.set_removed(counts_.removed() + 1);
      break;
    case RewindStep::Kind::kUnchanged:
      counts_.set_unchanged(counts_.unchanged() + 1);
      break;
    case RewindStep::Kind::kFailed:
      counts_.set_failed(counts_.failed() + 1);
      break;
  }
  counts_.set_count(counts_.restored() + counts_.removed() + counts_.failed());
}

// The copy is made in the shared store, where a local name would hide it.
Task<Status> HistoryAdmin::CheckTargetIsShared(std::string to) const {
  const auto is_local = co_await parts_.path_mover->IsLocal(std::move(to));
  if (!is_local.ok()) {
    co_return Status(FromErrno(is_local.error()).code(), WhyNotRestored(is_local.error()));
  }
  co_return *is_local ? Status::InvalidArgument(
                            "--to: that path is machine-local, or lies in a machine-local "
                            "directory; choose a new name outside of it, and move the copy")
                      : Status::Ok();
}

// The content comes from shared history, so the other machines learn nothing meanwhile.
Task<Status> HistoryAdmin::ObeyLists(const std::vector<std::string>* copies) const {
  for (const std::string& path : *copies) {
    const fs::Errno obeyed = co_await parts_.path_mover->ObeyLists(path);
    if (!obeyed.ok()) {
      co_return FromErrno(obeyed).Annotate(
          Printable(path.substr(1)) + " is restored, but shared although it is ignored; `kvfs " +
          "local take` keeps it here. The cause");
    }
  }
  co_return Status::Ok();
}

Task<Status> HistoryAdmin::Rewind(const Request* request, fs::history::RewindRequest rewind,
                                  Response* response) {
  const bool is_undo = request->action() == Request::UNDO;
  const bool obeys_lists = rewind.to.has_value() && parts_.path_mover != nullptr;
  if (obeys_lists) {
    const Status checked = co_await CheckTargetIsShared(*rewind.to);
    KVFS_CO_RETURN_IF_ERROR(checked);
  }
  if (is_rewinding_.exchange(true)) {
    co_return Status::Busy("another rewind is running on this mount; wait for it to end");
  }
  is_cancelled_ = false;
  rewind.is_cancelled = &is_cancelled_;
  std::array<size_t, 2> listed_bytes{};  // ordinary steps must not crowd out the others
  std::vector<std::string> copies;
  rewind.report = [&](const RewindStep& step) {
    Count(step);
    if (obeys_lists && !rewind.is_dry_run && step.kind == RewindStep::Kind::kRestored) {
      copies.push_back(step.path);
    }
    admin::HistoryItem item = ItemOf(step);
    size_t& bytes = listed_bytes[step.error.ok() && !item.is_inexact() ? 0 : 1];
    if (step.kind != RewindStep::Kind::kUnchanged && bytes < kMaxListedBytes) {
      bytes += item.ByteSizeLong();
      *response->add_items() = std::move(item);
    }
    if (is_undo && rewind.is_dry_run &&
        std::cmp_greater_equal(response->items_size(), kMaxPlannedSteps)) {
      is_cancelled_ = true;
    }
  };
  fs::history::History::Rewound outcome;
  auto running = is_undo ? UndoBoth(request, rewind, &outcome) : RewindBoth(&rewind, &outcome);
  const fs::Errno done = co_await running;
  if (is_undo) {
    *response->add_groups() = GroupOf(outcome.undone, parts_.machines());
  }
  {
    const std::lock_guard lock(mutex_);
    response->MergeFrom(std::exchange(counts_, {}));
  }
  const Status obeyed = co_await ObeyLists(&copies);
  is_rewinding_ = false;
  KVFS_CO_RETURN_IF_ERROR(obeyed);
  KVFS_CO_RETURN_IF_ERROR(outcome.in_use.has_value() ? InUse(*outcome.in_use) : Status::Ok());
  response->set_began(outcome.began);
  response->set_undo_path(outcome.undo_path);
  response->set_shown_since(outcome.shown_since);
  response->set_shown_until(outcome.shown_until);
  response->set_stopped_by(done.ok() ? "" : WhyNotRestored(done));
  co_return done.ok() || response->count() > 0
      ? Status::Ok()
      : Status(FromErrno(done).code(), response->stopped_by());
}

}  // namespace kvfs::tools
