#include "kvcore/journal/vault/storage.h"

#include <utility>

namespace kvfs::journal::vault {

Task<Result<Bytes>> Storage::Read(std::string path, uint64_t offset, uint64_t size) {
  std::vector<FileRange> ranges{{std::move(path), offset, size}};
  KVFS_CO_ASSIGN_OR_RETURN(Pieces pieces, co_await ReadRanges(std::move(ranges)));
  co_return std::move(pieces.front());
}

}  // namespace kvfs::journal::vault
