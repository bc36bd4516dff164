#include "fs/names/directory_numbers.h"

#include "fs/model/keys.h"

namespace kvfs::fs {

Task<FsResult<Ino>> DirectoryNumbers::Take(Ino parent) {
  constexpr int kMaxCandidates = 256;
  Ino candidate = 0;
  for (int tried = 0; tried < kMaxCandidates; ++tried) {
    const auto ino = co_await TakeAny();
    if (!ino.ok()) {
      co_return ino.error();
    }
    candidate = *ino;
    const bool is_reachable = co_await client_->IsInReach(keys::DirectoryPk(candidate));
    if (is_reachable) {
      co_await ChooseNext();
      break;
    }
    const bool may_succeed = co_await client_->IsInReach(keys::DirectoryPk(parent));
    if (!may_succeed) {
      break;
    }
  }
  co_return candidate;
}

Task<FsResult<Ino>> DirectoryNumbers::TakeAny() {
  if (const Ino chosen = next_.exchange(0); chosen != 0) {
    co_return chosen;
  }
  const auto ino = co_await client_->AllocateInode();
  if (!ino.ok()) {
    co_return ToErrno(ino.error());
  }
  co_return *ino;
}

Task<void> DirectoryNumbers::ChooseNext() {
  if (!is_quorum_mount_) {
    co_return;
  }
  const auto ino = co_await TakeAny();
  if (ino.ok()) {  // otherwise the next mkdir allocates one, and reports the error
    if (client::RemoteHints* const hints = client_->capabilities().remote_hints) {
      hints->WarmUp(keys::DirectoryPk(*ino));
    }
    next_ = *ino;
  }
}

}  // namespace kvfs::fs
