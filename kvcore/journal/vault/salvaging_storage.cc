#include "kvcore/journal/vault/salvaging_storage.h"

#include "kvcore/journal/vault/keys_file.h"

namespace kvfs::journal::vault {

Task<Result<Pieces>> SalvagingStorage::ReadRanges(std::vector<FileRange> ranges) {
  Result<Pieces> whole = co_await base_->ReadRanges(ranges);
  if (whole.status().code() != Code::kIoError) {
    co_return whole;
  }
  Pieces pieces;
  for (FileRange& range : ranges) {
    Result<Bytes> piece = co_await Salvage(std::move(range));
    if (!piece.ok() && piece.status().code() != Code::kNotFound) {
      co_return piece.status();
    }
    pieces.push_back(std::move(piece));
  }
  co_return pieces;
}

Task<bool> SalvagingStorage::IsWithinReach() {
  for (const char* const path : {kRootPath, kRootCopyPath}) {
    if (const Result<Bytes> root = co_await base_->Read(path, 0, 1); root.ok()) {
      co_return true;
    }
  }
  co_return false;
}

Task<Result<Bytes>> SalvagingStorage::Salvage(FileRange range) {
  Result<Bytes> bytes = co_await base_->Read(range.path, range.offset, range.size);
  if (bytes.status().code() != Code::kIoError) {
    co_return bytes;
  }
  if (const bool is_within_reach = co_await IsWithinReach(); !is_within_reach) {
    co_return bytes;
  }
  const uint64_t first_block = range.offset / kBlockBytes;
  const uint64_t last_block = (range.offset + range.size - 1) / kBlockBytes;
  if (range.size == 0 || first_block == last_block) {
    // The first failure may have been that of a connection, which the root's read has renewed.
    bytes = co_await base_->Read(range.path, range.offset, range.size);
    if (bytes.status().code() == Code::kIoError) {
      co_return Bytes(range.size, '\0');
    }
    co_return bytes;
  }
  const uint64_t half = ((first_block + last_block + 1) / 2 * kBlockBytes) - range.offset;
  FileRange front{.path = range.path, .offset = range.offset, .size = half};
  KVFS_CO_ASSIGN_OR_RETURN(Bytes first, co_await Salvage(std::move(front)));
  if (first.size() < half) {  // the file ends there
    co_return first;
  }
  FileRange back{.path = range.path, .offset = range.offset + half, .size = range.size - half};
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes second, co_await Salvage(std::move(back)));
  co_return first + second;
}

}  // namespace kvfs::journal::vault
