#include "tools/mount/history_admin.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cstring>
#include "tools/mount/filesystem_admin.h"

namespace kvfs::tools {
namespace {

using fs::history::RewindStep;

constexpr replication::FeatureLevel kHistoryLevel = 2;
constexpr size_t kMaxListedBytes = ops::kMaxAdminResponseBytes / 3;
constexpr uint32_t kMaxListedVersions = 100'000;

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

admin::HistoryItem ItemOf(const Bytes& path, const fs::history::Entry& entry) {
  admin::HistoryItem item;
  item.set_path(path);
  std::ranges::transform(fs::history::Entry::Cause_Name(entry.cause()),
                         std::back_inserter(*item.mutable_what()),
                         [](char c) { return static_cast<char>(std::tolower(c)); });
  item.set_mode(entry.mode());
  item.set_size(entry.size());
  item.set_since(entry.since());
  item.set_until(entry.until());
  item.set_machine(entry.machine());
  return item;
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

bool ChangesStore(const admin::HistoryRequest& request) {
  using admin::HistoryRequest;
  return request.action() == HistoryRequest::KEEP || request.action() == HistoryRequest::PURGE ||
         (request.action() == HistoryRequest::REWIND && !request.is_dry_run());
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
  const auto reach = co_await parts_.history->Reach();
  if (!reach.ok()) {
    co_return FromErrno(reach.error()).Annotate("cannot read the history");
  }
  if (reach->has_value()) {
    response->mutable_status()->set_keep_micros((*reach)->keep_micros());
    response->mutable_status()->set_since((*reach)->since());
  }
  if (response->status().keep_micros() == 0 || action == Request::KEEP) {
    co_return Status::Ok();
  }
  // People type whole seconds.
  if ((action == Request::READ || action == Request::REWIND) &&
      request->at() / fs::history::kSecond < response->status().since() / fs::history::kSecond) {
    response->set_is_out_of_reach(true);
    co_return Status::Ok();
  }
  if (action == Request::REWIND) {
    co_return co_await Rewind(request, response);
  }
  const fs::Errno done = co_await Query(request, response);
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
  if (parts_.standalone != nullptr) {
    const Status raised = co_await parts_.standalone->RequireFeatureLevel(kHistoryLevel);
    KVFS_CO_RETURN_IF_ERROR(raised);
  }
  const fs::Errno set = co_await parts_.history->SetPeriod(keep_micros);
  co_return set.ok() ? Status::Ok() : FromErrno(set).Annotate("cannot set the period");
}

Task<fs::Errno> HistoryAdmin::Query(const Request* request, Response* response) {
  fs::history::History* const history = parts_.history;
  if (request->action() == Request::LIST) {
    const uint32_t limit = std::min(request->limit(), kMaxListedVersions);
    KVFS_CO_ASSIGN_OR_RETURN(const auto listing,
                             co_await history->List(request->path(), parts_.user, limit));
    response->set_count(listing.count);
    size_t bytes = 0;
    for (auto one = listing.newest.rbegin();
         one != listing.newest.rend() && bytes < 2 * kMaxListedBytes; ++one) {
      bytes += (*response->add_items() = ItemOf(one->first, one->second)).ByteSizeLong();
    }
    std::reverse(response->mutable_items()->begin(), response->mutable_items()->end());
  } else if (request->action() == Request::PURGE) {
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t count,
                             co_await history->Purge(request->path(), parts_.user));
    response->set_count(count);
  } else if (request->action() == Request::READ) {
    KVFS_CO_ASSIGN_OR_RETURN(auto piece, co_await history->Read(request->path(), parts_.user,
                                                                request->at(), request->offset()));
    response->set_data(std::move(piece.bytes));
    admin::HistoryItem* const version = response->add_items();
    version->set_since(piece.since);
    version->set_is_inexact(!piece.is_exact);
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(const fs::history::Usage usage, co_await history->Measure());
    response->mutable_status()->set_entries(usage.entries);
    response->mutable_status()->set_bytes(usage.bytes);
  }
  co_return fs::Errno();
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

Task<Status> HistoryAdmin::Rewind(const Request* request, Response* response) {
  if (is_rewinding_.exchange(true)) {
    co_return Status::Busy("another rewind is running on this mount; wait for it to end");
  }
  is_cancelled_ = false;
  fs::history::RewindRequest rewind{
      .path = request->path(),
      .at = request->at(),
      .to = request->has_to() ? std::optional(request->to()) : std::nullopt,
      .is_dry_run = request->is_dry_run(),
      .reader = parts_.user,
      .is_cancelled = &is_cancelled_};
  std::array<size_t, 2> listed_bytes{};  // ordinary steps must not crowd out the others
  rewind.report = [&](const RewindStep& step) {
    Count(step);
    admin::HistoryItem item = ItemOf(step);
    size_t& bytes = listed_bytes[step.error.ok() && !item.is_inexact() ? 0 : 1];
    if (step.kind != RewindStep::Kind::kUnchanged && bytes < kMaxListedBytes) {
      bytes += item.ByteSizeLong();
      *response->add_items() = std::move(item);
    }
  };
  int64_t began = 0;
  const fs::Errno done = co_await parts_.history->Rewind(&rewind, &began);
  {
    const std::lock_guard lock(mutex_);
    response->MergeFrom(std::exchange(counts_, {}));
  }
  is_rewinding_ = false;
  response->set_began(began);
  response->set_stopped_by(done.ok() ? "" : WhyNotRestored(done));
  co_return done.ok() || response->count() > 0
      ? Status::Ok()
      : Status(FromErrno(done).code(), response->stopped_by());
}

}  // namespace kvfs::tools
