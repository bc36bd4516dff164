#include "kvcore/journal/vault/root.h"

#include <algorithm>
#include <utility>

namespace kvfs::journal::vault {
namespace {

Task<Result<Pieces>> ReadBothRoots(Storage* storage) {
  return storage->ReadRanges({{kRootPath, 0, kMaxRootBytes}, {kRootCopyPath, 0, kMaxRootBytes}});
}

bool IsUndamagedRoot(const Result<Bytes>& root) {
  return root.ok() && CheckRoot(*root).code() != Code::kCorruption;
}

// The mount point of a disk that is not plugged in must not fill, and another vault whose root is
// damaged must not be taken over.
Task<Status> CheckIsSameVault(Storage* storage, const Keyring* keyring, bool has_damaged_root) {
  const Result<std::vector<Listed>> keys = co_await storage->List(kKeysDirectory);
  if (keys.status().code() != Code::kNotFound) {
    KVFS_CO_RETURN_IF_ERROR(keys.status());
  }
  const bool has_keys = keys.ok() && !keys->empty();
  if (has_keys ? keyring->KeepsAnyOf(*keys) : has_damaged_root) {
    co_return Status::Ok();
  }
  co_return Status::Unavailable(
      "the vault is not there; plug in its disk, or run `kvfs vault add` to fill the place anew");
}

}  // namespace

Task<Result<Bytes>> ReadRoot(Storage* storage) {
  KVFS_CO_ASSIGN_OR_RETURN(Pieces roots, co_await ReadBothRoots(storage));
  const auto sound = std::ranges::find_if(roots, IsUndamagedRoot);
  co_return std::move(sound != roots.end() ? *sound : roots.front());
}

Task<Result<uint64_t>> RestoreRoot(Storage* storage, const Keyring* keyring, Bytes root) {
  KVFS_CO_ASSIGN_OR_RETURN(const Pieces found, co_await ReadBothRoots(storage));
  const auto sound = std::ranges::find_if(found, IsUndamagedRoot);
  if (sound == found.end()) {
    const Status checked = co_await CheckIsSameVault(storage, keyring, found.front().ok());
    KVFS_CO_RETURN_IF_ERROR(checked);
  } else if (**sound != root) {
    co_return Status::InvalidArgument("the place now holds another vault");
  }
  uint64_t lost = 0;
  for (const bool is_copy : {false, true}) {
    const Result<Bytes>& present = found[is_copy ? 1 : 0];
    if (present.ok() && *present == root) {
      continue;
    }
    // A new vault has no copy yet, and another machine may be writing it.
    lost += !is_copy || (present.ok() && present->size() >= root.size()) ? 1 : 0;
    const Status written = co_await storage->Replace(is_copy ? kRootCopyPath : kRootPath, root);
    KVFS_CO_RETURN_IF_ERROR(written);
  }
  co_return lost;
}

}  // namespace kvfs::journal::vault
