#include "tools/mount_daemon/admin/copy_admin.h"

#include <spdlog/spdlog.h>

#include <utility>

#include "tools/common/os/durable_files.h"
#include "tools/mount_daemon/admin/filesystem_admin.h"

namespace kvfs::tools {
namespace {

using ops::AdminCommand;
using ops::AdminResponse;

void Fill(const fs::CopyOutcome& outcome, admin::CopiedTree* out) {
  out->set_directories(outcome.directories);
  out->set_files(outcome.files);
  out->set_bytes(outcome.bytes);
  out->set_is_torn(outcome.is_torn);
}

// What errno(3) says too shortly.
Status Explained(fs::Errno error, const std::string& from, const std::string& to) {
  if (error == fs::Errno(EINTR)) {
    return Status::Unavailable("the copy was interrupted, and the partial copy was removed");
  }
  if (error == fs::Errno(EINVAL)) {
    return Status::InvalidArgument(
        "cannot copy " + from + " to " + to +
        ": the destination is inside the source, or its name is invalid");
  }
  if (error == fs::Errno(EEXIST)) {
    return Status::AlreadyExists(to + " already exists");
  }
  return FromErrno(error).Annotate("cannot copy " + from + " to " + to);
}

}  // namespace

void CopyAdmin::RegisterWith(ops::AdminService* service) {
  service->Register(AdminCommand::kClone, this);
  service->Register(AdminCommand::kSnapshots, this);
  service->Register(AdminCommand::kCopyProgress, this);
}

Task<AdminResponse> CopyAdmin::Handle(ops::AdminRequest request) {
  AdminResponse response;
  switch (request.command_case()) {
    case AdminCommand::kClone:
      response = co_await Clone(request.clone());
      break;
    case AdminCommand::kSnapshots:
      response = co_await Snapshots(request.snapshots());
      break;
    case AdminCommand::kCopyProgress:
      if (request.copy_progress().cancel()) {
        copies_.Cancel();
      }
      Fill(copies_.Progress(), response.mutable_copy_progress()->mutable_copied());
      response.mutable_copy_progress()->set_part(copies_.Progress().part);
      break;
    default:
      response = ops::ErrorResponse(Status::InvalidArgument("not a clone or snapshot request"));
      break;
  }
  co_return response;
}

Task<AdminResponse> CopyAdmin::Clone(admin::CloneRequest request) {
  const Result<std::string> marker = co_await unfinished_.Mark(request.from(), request.to());
  if (!marker.ok()) {
    co_return ops::ErrorResponse(marker.status());
  }
  const auto copied = co_await copies_.Clone(request.from(), request.to());
  if (const Status removed = marker->empty() ? Status::Ok() : RemoveFile(*marker); !removed.ok()) {
    spdlog::warn("{}; the next mount removes it", removed.message());
  }
  if (!copied.ok()) {
    co_return ops::ErrorResponse(Explained(copied.error(), request.from(), request.to()));
  }
  AdminResponse response;
  Fill(*copied, response.mutable_clone()->mutable_copied());
  co_return response;
}

Task<AdminResponse> CopyAdmin::Snapshots(admin::SnapshotsRequest request) {
  AdminResponse response;
  admin::SnapshotsResponse* const answer = response.mutable_snapshots();
  if (request.action() == admin::SnapshotsRequest::TAKE) {
    const auto copied = co_await copies_.TakeSnapshot(request.of(), request.name());
    if (!copied.ok() && copied.error() == fs::Errno(ENOTDIR)) {
      co_return ops::ErrorResponse(Status::InvalidArgument(
          "cannot take a snapshot of " + request.of() +
          ": both that and .snapshots must be directories; rename a .snapshots that is a file"));
    }
    if (!copied.ok()) {
      co_return ops::ErrorResponse(
          Explained(copied.error(), request.of(), "the snapshot " + request.name()));
    }
    Fill(*copied, answer->mutable_copied());
    co_return response;
  }
  if (request.action() == admin::SnapshotsRequest::REMOVE) {
    const fs::Errno removed = co_await copies_.RemoveSnapshot(request.name());
    if (removed == fs::Errno(EINVAL)) {
      co_return ops::ErrorResponse(Status::InvalidArgument(
          ".snapshots/" + request.name() +
          " is not a snapshot and was left alone; use rm to delete ordinary files"));
    }
    if (!removed.ok()) {
      co_return ops::ErrorResponse(
          removed == fs::Errno(ENOENT)
              ? Status::NotFound(
                    "the snapshot " + request.name() +
                    " does not exist; `kvfs snapshot --list MOUNTPOINT` lists the snapshots")
              : FromErrno(removed).Annotate("cannot remove the snapshot " + request.name()));
    }
    co_return response;
  }
  const auto found = co_await copies_.ListSnapshots();
  if (!found.ok()) {
    co_return ops::ErrorResponse(FromErrno(found.error()).Annotate("cannot list snapshots"));
  }
  for (const fs::SnapshotInfo& info : *found) {
    admin::Snapshot* const out = answer->add_snapshots();
    out->set_name(info.name);
    out->set_taken_seconds(info.taken.seconds);
    out->set_of(info.of);
    out->set_is_whole(info.is_whole);
  }
  co_return response;
}

}  // namespace kvfs::tools
