#include "tools/mount_daemon/admin/local_admin.h"

#include <ranges>

#include "tools/mount_daemon/admin/filesystem_admin.h"

namespace kvfs::tools {
namespace {

Status LocalMoveError(fs::Errno error) {
  switch (error.value()) {
    case EXDEV:
    case ESTALE:
    case ENOTEMPTY:
      return Status::Busy("it is open or being changed; close its files and try again");
    case EEXIST:
      return Status::AlreadyExists(
          "a machine-local and a shared version differ; rename the local one to see the other");
    case EPERM:
      return Status::InvalidArgument(
          "the mount point and .kvfsignore are always shared, and so is each part of a shared git "
          "directory or database; take the whole of that");
    case EINVAL:
      return Status::InvalidArgument(
          "it is this machine's .stignore, or part of a machine-local directory or database; share "
          "the whole of that, or move this out of it");
    case ETIMEDOUT:
      return Status::Unavailable(
          "it needs a machine that is unreachable, which may have its content; connect the "
          "machines and try again");
    case E2BIG:
      return Status::InvalidArgument("it has over 2 million entries; move its parts first");
    default:
      return FromErrno(error);
  }
}

}  // namespace

Task<ops::AdminResponse> LocalAdmin::Handle(ops::AdminRequest request) {
  ops::AdminResponse response;
  const Status served = co_await Serve(&request.local(), response.mutable_local());
  if (!served.ok()) {
    response = ops::ErrorResponse(served);
  }
  co_return response;
}

Task<Status> LocalAdmin::Move(const admin::LocalRequest* request, admin::LocalMove* move) {
  const fs::Side target =
      request->action() == admin::LocalRequest::TAKE ? fs::Side::kLocal : fs::Side::kShared;
  const auto crossing =
      co_await paths_->path_mover()->Move(request->path(), target, request->is_dry_run());
  if (!crossing.ok()) {
    co_return LocalMoveError(crossing.error());
  }
  move->set_is_needed(crossing->is_needed);
  move->set_files(crossing->files);
  move->set_bytes(crossing->bytes);
  move->set_kept_files(crossing->kept_files);
  co_return Status::Ok();
}

Task<void> LocalAdmin::DescribeList(const admin::LocalRequest* request,
                                    admin::LocalStatus* status) {
  constexpr size_t kMaxListedLines = 100;
  const auto lists = co_await paths_->lists()->SurveyAll();
  if (!lists.ok()) {
    status->add_list_errors("it cannot be read: " + FromErrno(lists.error()).message());
    co_return;
  }
  for (const std::string& error : lists->shared_errors | std::views::take(kMaxListedLines)) {
    status->add_list_errors(error);
  }
  status->set_own_list_error(lists->own_error);
  if (request->action() == admin::LocalRequest::CLEAN || request->only_stranded()) {
    co_return;
  }
  const size_t limit = request->action() == admin::LocalRequest::LIST ? 1000 : 10;
  const auto matches = co_await paths_->shared_matches()->Get(request->path(), limit);
  if (!matches.ok()) {
    status->add_list_errors("cannot look for the shared paths that it matches: " +
                            FromErrno(matches.error()).message());
    co_return;
  }
  status->mutable_shared_matches()->Add(matches->paths.begin(), matches->paths.end());
  status->set_has_more_shared_matches(matches->has_more);
  status->set_is_searching(matches->is_searching);
}

Task<Status> LocalAdmin::Serve(const admin::LocalRequest* request, admin::LocalStatus* status) {
  if (request->action() == admin::LocalRequest::TAKE ||
      request->action() == admin::LocalRequest::SHARE) {
    co_return co_await Move(request, status->mutable_move());
  }
  co_await DescribeList(request, status);
  auto entries = co_await paths_->List(request->path());
  if (!entries.ok()) {
    co_return FromErrno(entries.error()).Annotate("cannot list the machine-local files");
  }
  std::erase_if(*entries,
                [&](const auto& entry) { return request->only_stranded() && !entry.is_stranded; });
  if (request->has_confirmed_count() && entries->size() > request->confirmed_count()) {
    co_return Status::Busy(
        "there are more machine-local names now than were shown. Nothing was deleted; run the "
        "command again");
  }
  status->set_count(entries->size());
  status->set_stranded(std::ranges::count_if(*entries, &fs::LocalPaths::Entry::is_stranded));
  status->set_hiding(std::ranges::count_if(*entries, &fs::LocalPaths::Entry::hides_shared));
  if (request->action() == admin::LocalRequest::COUNT) {
    constexpr uint64_t kMaxCountedFiles = 10'000;  // `status` must stay quick
    const auto files = co_await paths_->CountFiles(&*entries, kMaxCountedFiles);
    if (!files.ok()) {
      co_return FromErrno(files.error()).Annotate("cannot count the machine-local files");
    }
    status->set_files(std::min(*files, kMaxCountedFiles));
    status->set_has_more_files(*files > kMaxCountedFiles);
    co_return Status::Ok();
  }
  size_t bytes = 0;
  for (fs::LocalPaths::Entry& entry : *entries) {
    auto visiting = request->action() == admin::LocalRequest::CLEAN ? paths_->Remove(&entry)
                                                                    : paths_->Measure(&entry);
    const fs::Errno visited = co_await visiting;
    if (!visited.ok()) {
      co_return FromErrno(visited).Annotate(entry.path);
    }
    if (bytes < ops::kMaxAdminResponseBytes / 2) {
      admin::LocalEntry* const out = status->add_entries();
      out->set_path(entry.path);
      out->set_is_directory(entry.is_directory);
      out->set_files(entry.files);
      out->set_bytes(entry.bytes);
      out->set_is_stranded(entry.is_stranded);
      out->set_hides_shared(entry.hides_shared);
      bytes += out->ByteSizeLong();
    }
  }
  co_return Status::Ok();
}

}  // namespace kvfs::tools
