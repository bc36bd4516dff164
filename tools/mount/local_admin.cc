#include "tools/mount/local_admin.h"

#include "tools/mount/filesystem_admin.h"

namespace kvfs::tools {

Task<ops::AdminResponse> LocalAdmin::Handle(ops::AdminRequest request) {
  ops::AdminResponse response;
  const Status served = co_await Serve(&request.local(), response.mutable_local());
  if (!served.ok()) {
    response = ops::ErrorResponse(served);
  }
  co_return response;
}

Task<Status> LocalAdmin::Serve(const admin::LocalRequest* request, admin::LocalStatus* status) {
  constexpr size_t kMaxListedErrors = 100;
  const auto list = co_await paths_->GetList();
  for (size_t i = 0; i < std::min(list->errors.size(), kMaxListedErrors); ++i) {
    status->add_list_errors(list->errors[i]);
  }
  auto entries = co_await paths_->List(request->path());
  if (!entries.ok()) {
    co_return FromErrno(entries.error()).Annotate("cannot list the machine-local files");
  }
  std::erase_if(*entries,
                [&](const auto& entry) { return request->only_stranded() && !entry.is_stranded; });
  status->set_count(entries->size());
  status->set_stranded(std::ranges::count_if(*entries, &fs::LocalPaths::Entry::is_stranded));
  status->set_hiding(std::ranges::count_if(*entries, &fs::LocalPaths::Entry::hides_shared));
  if (request->action() == admin::LocalRequest::COUNT) {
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
