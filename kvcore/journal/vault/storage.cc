#include "kvcore/journal/vault/storage.h"

#include <utility>

namespace kvfs::journal::vault {

Task<Result<Bytes>> Storage::Read(std::string path, uint64_t offset, uint64_t size) {
  std::vector<FileRange> ranges{{std::move(path), offset, size}};
  KVFS_CO_ASSIGN_OR_RETURN(Pieces pieces, co_await ReadRanges(std::move(ranges)));
  co_return std::move(pieces.front());
}

Task<Status> Storage::Replace(std::string path, Bytes content) {
  const Status deleted = co_await Delete(path);
  KVFS_CO_RETURN_IF_ERROR(deleted);
  const Status created = co_await Create(std::move(path), std::move(content));
  co_return created.code() == Code::kAlreadyExists ? Status::Ok() : created;
}

}  // namespace kvfs::journal::vault
