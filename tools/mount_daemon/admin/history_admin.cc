#include "tools/mount_daemon/admin/history_admin.h"

#include <strings.h>
#include <algorithm>
#include <array>
#include <chrono>
#include <ranges>
#include <set>
#include <utility>
#include <vector>
#include "tools/common/cli/printable.h"
#include "tools/mount_daemon/admin/filesystem_admin.h"

namespace kvfs::tools {
namespace {

using fs::history::RewindAction;

constexpr size_t kMaxListedBytes = ops::kMaxAdminResponseBytes / 3;
constexpr uint32_t kMaxListedVersions = 100'000;
constexpr uint32_t kMaxListedSteps = 10'000;

bool ChangesStore(const admin::HistoryRequest& request) {
  using admin::HistoryRequest;
  return request.action() == HistoryRequest::KEEP || request.action() == HistoryRequest::PURGE ||
         ((request.action() == HistoryRequest::REWIND ||
           request.action() == HistoryRequest::UNDO) &&
          !request.is_dry_run());
}

// People type whole seconds. And `last week` has just expired by the time that it arrives here.
bool IsOutOfReach(int64_t at, const admin::HistoryStatus& status) {
  using fs::history::kSecond;
  const int64_t now =
      std::chrono::system_clock::now().time_since_epoch() / std::chrono::microseconds(1);
  const bool is_period_full = now - status.since() >= status.keep_micros();
  return at / kSecond + (is_period_full ? 1 : 0) < status.since() / kSecond;
}

// As many of a rewind's actions as fit into a reply. Those that take something away come first, and
// the others cannot crowd them out.
class ActionList {
 public:
  void Add(const RewindAction& action) {
    if (action.kind == RewindAction::Kind::kUnchanged) {
      return;
    }
    Part& part = parts_[PartOf(action)];
    if (part.bytes < kMaxListedBytes / 2) {
      constexpr size_t kBytesOfError = 150;
      part.items.emplace_back(ItemOf(action), action.error);
      part.bytes +=
          part.items.back().first.ByteSizeLong() + (action.error.ok() ? 0 : kBytesOfError);
    }
  }

  // `author` is as in WhyNotRestored().
  void MoveTo(const std::string& author, admin::HistoryResponse* response) {
    for (Part& part : parts_) {
      for (auto& [item, error] : part.items) {
        item.set_error(error.ok() ? "" : WhyNotRestored(error, author));
        *response->add_items() = std::move(item);
      }
    }
  }

 private:
  enum PartName : uint8_t { kRemoved, kReplaced, kBroughtBack, kNotable, kParts };
  struct Part {
    std::vector<std::pair<admin::HistoryItem, fs::Errno>> items;
    size_t bytes = 0;
  };

  static PartName PartOf(const RewindAction& action) {
    if (!action.error.ok() || (action.version != nullptr && !action.version->is_exact)) {
      return kNotable;
    }
    if (action.kind == RewindAction::Kind::kRemoved) {
      return kRemoved;
    }
    return action.displaced != nullptr ? kReplaced : kBroughtBack;
  }

  std::array<Part, kParts> parts_;
};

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
    co_return Status::InvalidArgument(
        "the mount is read-only; use a writable one, or pass `kvfs rewind` a --to outside of it");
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
        "a cluster of servers does not record steps; use `kvfs rewind`");
  }
  const bool reads_past = action == Request::READ || action == Request::BROWSE ||
                          action == Request::REWIND || action == Request::LOCATE;
  if (reads_past && !parsed.before_merge && IsOutOfReach(request->at(), response->status())) {
    response->set_is_out_of_reach(true);
    co_return Status::Ok();
  }
  if (action == Request::REWIND || action == Request::UNDO) {
    co_return co_await Rewind(request, parsed, response);
  }
  if (action == Request::BROWSE) {
    co_return co_await Browse(request, &parsed, response);
  }
  const fs::Errno done = co_await Query(request, &parsed, response);
  if (done == fs::Errno(ENOENT) && !reads_past) {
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
  const fs::Errno set = co_await folder_.SetPeriod(keep_micros);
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
      .marks_plan = request.is_dry_run(),
      .planned_at = request.planned_at() != 0 ? std::optional(request.planned_at()) : std::nullopt,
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

Task<fs::Errno> HistoryAdmin::List(const Request* request, Response* response) {
  const uint32_t limit = std::min(request->limit(), kMaxListedVersions);
  const MachineNames names = parts_.machines();
  std::vector<admin::HistoryItem> items;
  if (!request->omits_versions()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto listing,
                             co_await folder_.List(request->path(), parts_.user, limit));
    response->set_count(listing.count);
    for (const fs::pb::MomentReply::Version& version : listing.newest) {
      items.push_back(ItemOf(version, names));
    }
  }
  size_t bytes = 0;
  if (request->lists_steps()) {
    KVFS_CO_ASSIGN_OR_RETURN(
        const auto steps,
        co_await folder_.ListSteps(request->path(), parts_.user, std::min(limit, kMaxListedSteps),
                                   request->step()));
    for (const fs::pb::StepSummary& step : steps.newest) {
      if (bytes < kMaxListedBytes) {
        bytes += (*response->add_steps() = StepMessageOf(step, names)).ByteSizeLong();
      }
    }
    response->set_has_more_steps(steps.has_more || bytes >= kMaxListedBytes);
  }
  if (request->lists_created()) {
    fs::pb::MomentRequest::Changes question;
    *question.mutable_filter() = fs::history::FilterOf(request->path(), parts_.user);
    question.set_max_created(limit);
    KVFS_CO_ASSIGN_OR_RETURN(const auto changes, co_await parts_.history->Changes(question));
    response->set_count(response->count() + changes.count());
    for (const fs::pb::PathChange& change : changes.created() | std::views::reverse) {
      items.push_back(ItemOf(change, names));
    }
    std::ranges::stable_sort(items, {}, &admin::HistoryItem::until);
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
  if (request->action() == Request::LOCATE) {
    co_return co_await Locate(parsed, response);
  }
  if (request->action() == Request::RECENT) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await history->RecentSteps());
    const MachineNames names = parts_.machines();
    for (const fs::pb::RecentStep& step : reply.recent() | std::views::reverse) {
      *response->add_steps() = StepMessageOf(step, names);
    }
  } else if (request->action() == Request::LARGEST) {
    KVFS_CO_ASSIGN_OR_RETURN(
        const auto largest,
        co_await history->Largest(parts_.user, std::min(request->limit(), kMaxListedSteps)));
    for (const fs::pb::MomentReply::Version& version : largest.versions()) {
      *response->add_items() = ItemOf(version, {});
    }
  } else if (request->action() == Request::PURGE) {
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t count,
                             co_await folder_.Purge(request->path(), parts_.user));
    response->set_count(count);
  } else if (request->action() == Request::READ) {
    KVFS_CO_ASSIGN_OR_RETURN(auto piece, co_await folder_.Read(parsed, request->offset()));
    response->set_data(std::move(piece.bytes));
    admin::HistoryItem* const version = response->add_items();
    version->set_since(piece.since);
    version->set_is_inexact(!piece.is_exact);
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(const fs::history::Usage usage, co_await folder_.Measure());
    response->mutable_status()->set_entries(usage.entries);
    response->mutable_status()->set_bytes(usage.bytes);
  }
  co_return fs::Errno();
}

Task<fs::Errno> HistoryAdmin::Locate(const fs::history::RewindRequest* parsed, Response* response) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto found, co_await folder_.Locate(parsed));
  admin::PastLocation* const location = response->mutable_location();
  location->set_node(found.top.node);
  location->set_moment(found.top.view.tag());
  location->set_sweep(found.top.view.sweep());
  location->set_ino(found.top.ref.ino);
  location->set_home(found.top.ref.home);
  location->set_is_local(found.is_local);
  location->set_local_moment(found.local_tag);
  response->set_shown_since(found.top.shown_since);
  response->set_shown_until(found.top.shown_until);
  co_return fs::Errno();
}

Task<Status> HistoryAdmin::Browse(const Request* request, const fs::history::RewindRequest* parsed,
                                  Response* response) {
  constexpr uint32_t kMaxBrowsedNames = 10'000;
  const fs::history::NameRange range{.after = request->after_name(),
                                     .contains = request->name_contains(),
                                     .limit = std::min(request->limit(), kMaxBrowsedNames)};
  fs::history::PastEntries entries;
  const fs::Errno listed = co_await folder_.Browse(parsed, &range, &entries);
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

void HistoryAdmin::Count(const RewindAction& action) {
  const std::lock_guard lock(mutex_);
  switch (action.kind) {
    case RewindAction::Kind::kRestored:
      counts_.set_restored(counts_.restored() + 1);
      counts_.set_replaced(counts_.replaced() + (action.displaced != nullptr ? 1 : 0));
      if (action.version != nullptr && !action.version->is_exact) {
        counts_.set_inexact(counts_.inexact() + 1);
      }
      break;
    case RewindAction::Kind::kRemoved:
      counts_.set_removed(counts_.removed() + 1);
      break;
    case RewindAction::Kind::kUnchanged:
      counts_.set_unchanged(counts_.unchanged() + 1);
      break;
    case RewindAction::Kind::kFailed:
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

Task<fs::FsResult<StepId>> HistoryAdmin::ChooseStep(const Request* request, Response* response) {
  constexpr size_t kMaxNamedSteps = 3;
  if (request->step() != 0) {
    co_return request->step();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto choice,
                           co_await folder_.ChooseStep(request->path(), parts_.user));
  for (const auto& [step, minor] : choice.passed_over | std::views::take(kMaxNamedSteps)) {
    (*response->add_passed_over() = StepMessageOf(step, parts_.machines()))
        .set_minor(MinorOf(minor));
  }
  response->set_passed_over_count(choice.passed_over.size());
  co_return choice.step;
}

Task<Status> HistoryAdmin::Rewind(const Request* request, fs::history::RewindRequest rewind,
                                  Response* response) {
  const StepId own_step = StepScope::Current().id;
  StepId step = 0;
  if (request->action() == Request::UNDO) {
    const fs::FsResult<StepId> chosen = co_await ChooseStep(request, response);
    if (!chosen.ok() || *chosen == 0) {
      co_return chosen.ok() ? Status::Ok() : FromErrno(chosen.error());
    }
    step = *chosen;
    if (!rewind.is_dry_run) {
      parts_.steps->End(step);  // what its program goes on to do is not undone
    }
  }
  const bool obeys_lists = rewind.to.has_value() && parts_.path_mover != nullptr;
  if (obeys_lists) {
    KVFS_CO_RETURN_IF_ERROR(co_await CheckTargetIsShared(*rewind.to));
  }
  if (is_rewinding_.exchange(true)) {
    co_return Status::Busy("another rewind is running on this mount; wait for it to end");
  }
  is_cancelled_ = false;
  rewind.is_cancelled = &is_cancelled_;
  ActionList actions;
  std::vector<std::string> copies;
  rewind.report = [&](const RewindAction& action) {
    Count(action);
    actions.Add(action);
    if (obeys_lists && !rewind.is_dry_run && action.kind == RewindAction::Kind::kRestored) {
      copies.push_back(action.path);
    }
  };
  fs::history::History::Rewound outcome;
  auto running =
      step != 0 ? folder_.Undo(rewind, step, &outcome) : folder_.Rewind(&rewind, &outcome);
  const fs::Errno done = co_await running;
  std::string author;
  if (step != 0) {
    const admin::HistoryStep& undone = *response->add_steps() =
        StepMessageOf(outcome.undone, parts_.machines());
    author = undone.is_foreign() ? undone.machine() : "";
  }
  actions.MoveTo(author, response);
  {
    const std::lock_guard lock(mutex_);
    response->MergeFrom(std::exchange(counts_, {}));
  }
  const Status obeyed = co_await ObeyLists(&copies);
  is_rewinding_ = false;
  KVFS_CO_RETURN_IF_ERROR(obeyed);
  if (outcome.in_use.has_value()) {
    co_return InUseError(*outcome.in_use);
  }
  response->set_own_step(response->restored() + response->removed() > 0 ? own_step : 0);
  response->set_began(outcome.began);
  response->set_undo_path(outcome.undo_path);
  response->set_shown_since(outcome.shown_since);
  response->set_shown_until(outcome.shown_until);
  response->set_is_outdated(done == fs::history::kNotConfirmed && response->count() == 0);
  if (done.ok() || response->is_outdated()) {
    co_return Status::Ok();
  }
  response->set_stopped_by(WhyNotRestored(done));
  co_return response->count() > 0 ? Status::Ok()
                                  : Status(FromErrno(done).code(), response->stopped_by());
}

}  // namespace kvfs::tools
