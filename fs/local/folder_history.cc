#include "fs/local/folder_history.h"

namespace kvfs::fs {
namespace {

using history::History;
using history::RewindRequest;

// A path that one of the two stores does not know is no failure.
template <typename T>
bool HasFailed(const FsResult<T>& result) {
  return !result.ok() && result.error() != Errno(ENOENT);
}

}  // namespace

Task<Errno> FolderHistory::SetPeriod(int64_t keep_micros) {
  KVFS_CO_RETURN_IF_ERROR(co_await shared_->SetPeriod(keep_micros));
  if (local_ == nullptr) {
    co_return Errno();
  }
  co_return co_await local_->FollowPeriod();
}

Task<FsResult<history::Usage>> FolderHistory::Measure() {
  KVFS_CO_ASSIGN_OR_RETURN(history::Usage usage, co_await shared_->Measure());
  if (local_ != nullptr) {
    KVFS_CO_ASSIGN_OR_RETURN(const history::Usage local, co_await local_->Measure());
    usage.entries += local.entries;
    usage.bytes += local.bytes;
  }
  co_return usage;
}

Task<FsResult<History::Listing>> FolderHistory::List(Bytes path, Credentials reader, size_t limit) {
  auto shared = co_await shared_->List(path, reader, limit);
  if (local_ == nullptr || HasFailed(shared)) {
    co_return shared;
  }
  History::Listing listing = shared.ok() ? *shared : History::Listing();
  const Errno listed = co_await local_->List(path, limit, &listing);
  if (!listed.ok() && (listed != Errno(ENOENT) || !shared.ok())) {
    co_return listed;
  }
  co_return listing;
}

Task<FsResult<uint64_t>> FolderHistory::Purge(Bytes path, Credentials reader) {
  const auto shared = co_await shared_->Purge(path, reader);
  if (local_ == nullptr || HasFailed(shared)) {
    co_return shared;
  }
  const auto local = co_await local_->Purge(path);
  if (!local.ok()) {
    co_return HasFailed(local) ? local : shared;
  }
  co_return *local + (shared.ok() ? *shared : 0);
}

Task<FsResult<History::Piece>> FolderHistory::Read(const RewindRequest* request, uint64_t offset) {
  if (local_ != nullptr && request->node == 0) {  // a local name hides a shared one
    auto local = co_await local_->Read(*request, offset);
    if (local.ok() || HasFailed(local)) {
      co_return local;
    }
  }
  co_return co_await shared_->Read(request, offset);
}

Task<Errno> FolderHistory::Browse(const RewindRequest* request, const history::NameRange* range,
                                  history::PastEntries* entries) {
  const Errno shared = co_await shared_->Browse(*request, range, entries);
  if (local_ == nullptr || !(shared.ok() || shared == Errno(ENOENT))) {
    co_return shared;
  }
  // Last, because a local name hides a shared one.
  const Errno local = co_await local_->Browse(*request, range, entries);
  co_return local == Errno(ENOENT) ? shared : local;
}

Task<FsResult<FolderHistory::Location>> FolderHistory::Locate(const RewindRequest* request) {
  Location location;
  if (local_ != nullptr && request->node == 0) {
    const auto local = co_await local_->Locate(*request);
    if (HasFailed(local)) {
      co_return local.error();
    }
    if (local.ok()) {
      co_return Location{.top = *local, .is_local = true};
    }
    KVFS_CO_ASSIGN_OR_RETURN(location.local_tag, co_await local_->MomentAt(request->at));
  }
  KVFS_CO_ASSIGN_OR_RETURN(location.top, co_await shared_->Locate(*request));
  co_return location;
}

Task<Errno> FolderHistory::RewindLocal(const RewindRequest* request, History::Rewound* outcome) {
  Bytes missing;
  const Errno done = co_await local_->Rewind(request, outcome, &missing);
  if (missing.empty()) {
    co_return done;
  }
  RewindRequest directory = *request;
  directory.path = missing;
  directory.only_makes_path = true;
  KVFS_CO_RETURN_IF_ERROR(co_await shared_->Rewind(&directory, outcome));
  History::Rewound of_file;
  co_return co_await local_->Rewind(request, &of_file, &missing);
}

Task<Errno> FolderHistory::Rewind(const RewindRequest* request, History::Rewound* outcome) {
  if (local_ == nullptr || request->node != 0) {
    co_return co_await shared_->Rewind(request, outcome);
  }
  // The local files come last, but must stop the rewind before it has changed anything.
  if (request->planned_at.has_value() && !request->is_dry_run) {
    RewindRequest trial = *request;
    trial.is_dry_run = true;
    trial.report = [](const history::RewindAction& /*action*/) {};
    if (co_await local_->RewindBelow(&trial) == history::kNotConfirmed) {
      co_return history::kNotConfirmed;
    }
  }
  const Errno shared = co_await shared_->Rewind(request, outcome);
  if (shared == Errno(ENOENT)) {
    co_return co_await RewindLocal(request, outcome);
  }
  KVFS_CO_RETURN_IF_ERROR(shared);
  co_return co_await local_->RewindBelow(request);
}

}  // namespace kvfs::fs
