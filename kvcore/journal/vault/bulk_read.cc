#include "kvcore/journal/vault/bulk_read.h"

#include <algorithm>
#include <ranges>
#include <utility>
#include <vector>

namespace kvfs::journal::vault {

void BulkRead::Add(pb::Item item) {
  if (const auto [entry, is_new] = items_.try_emplace(item.digest()); is_new) {
    bytes_ += item.size();
    entry->second.item = std::move(item);
  }
}

bool BulkRead::IsFull() const {
  constexpr uint64_t kFullBytes = 16U << 20;
  constexpr size_t kFullItems = 4096;
  return bytes_ >= kFullBytes || items_.size() >= kFullItems;
}

void BulkRead::Start() {
  std::vector<Wanted*> in_order;
  for (Wanted& wanted : items_ | std::views::values) {
    in_order.push_back(&wanted);
  }
  std::ranges::sort(in_order, {}, [](const Wanted* wanted) {
    return std::pair(ByteView(wanted->item.file()), wanted->item.offset());
  });
  std::vector<FileRange> ranges;
  for (Wanted* const wanted : in_order) {
    const pb::Item& item = wanted->item;
    const bool adjoins = !ranges.empty() && ranges.back().path == item.file() &&
                         ranges.back().offset + ranges.back().size == item.offset();
    if (!adjoins) {
      ranges.push_back({item.file(), item.offset(), 0});
    }
    wanted->piece = ranges.size() - 1;
    wanted->start = ranges.back().size;
    ranges.back().size += item.size();
  }
  if (!ranges.empty()) {
    reading_.emplace(archive_->storage->ReadRanges(std::move(ranges)));
  }
}

Task<void> BulkRead::Wait() {
  if (reading_.has_value()) {
    Task<Result<Pieces>> reading = std::move(*reading_);
    reading_.reset();
    pieces_ = co_await reading;
  }
}

Task<Result<Bytes>> BulkRead::Open(Bytes digest) {
  co_await Wait();
  KVFS_CO_RETURN_IF_ERROR(pieces_.status());
  const Wanted& wanted = items_.at(digest);
  const Result<Bytes>& piece = pieces_->at(wanted.piece);
  KVFS_CO_RETURN_IF_ERROR(piece.status());
  const std::optional<Bytes> file_key = archive_->catalog.SealOf(wanted.item.file());
  if (!file_key.has_value()) {
    co_return Status::NotFound(wanted.item.file() + " of the vault is gone");
  }
  const uint64_t start = std::min<uint64_t>(wanted.start, piece->size());  // it may be cut short
  co_return OpenItem(*file_key, wanted.item, ByteView(*piece).substr(start, wanted.item.size()));
}

}  // namespace kvfs::journal::vault
