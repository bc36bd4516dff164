#include "kvcore/journal/vault/item_reader.h"

#include <algorithm>

#include "kvcore/journal/log/record.h"

namespace kvfs::journal::vault {
namespace {

constexpr uint64_t kLargeWindowBytes = 4U << 20;
constexpr uint64_t kSmallWindowBytes = 256U << 10;
constexpr uint64_t kKeptWindowBytes = 48U << 20;

// The minimum bounds the length of the list.
uint64_t CostOf(const Bytes& window) { return std::max<uint64_t>(window.size(), 16U << 10); }

}  // namespace

pb::Item ItemAt(const Location& location, ByteView chunk) {
  pb::Item item;
  item.set_digest(Bytes(chunk));
  item.set_file(location.file());
  item.set_offset(location.offset());
  item.set_size(location.size());
  return item;
}

Result<journal::pb::FetchReply> ParseReplyItem(const pb::Item& item, const Bytes& plain) {
  journal::pb::FetchReply reply;
  if (!reply.ParseFromString(plain)) {
    return Status::Corruption(item.file() + " of the vault has a malformed message");
  }
  for (const journal::pb::Record& record : reply.records()) {
    KVFS_RETURN_IF_ERROR(CheckRecord(record));
  }
  return reply;
}

ItemReader::SharedWindow ItemReader::FindWindow(const std::string& file, uint64_t offset) {
  const std::lock_guard lock(mutex_);
  const auto found = std::ranges::find_if(windows_, [&](const SharedWindow& window) {
    return window->start <= offset && offset < window->start + window->size && window->file == file;
  });
  if (found == windows_.end()) {
    return nullptr;
  }
  windows_.splice(windows_.begin(), windows_, found);
  return *found;
}

Task<Result<ItemReader::SharedWindow>> ItemReader::FetchWindow(std::string file, uint64_t offset) {
  if (SharedWindow kept = FindWindow(file, offset)) {
    co_return kept;
  }
  const auto guard = co_await fetching_.Lock();
  if (SharedWindow kept = FindWindow(file, offset)) {
    co_return kept;
  }
  const auto window = std::make_shared<Window>();
  {
    // A reader that comes back to a dropped window jumps about. Large windows would then fetch
    // the vault many times over.
    const std::lock_guard lock(mutex_);
    const bool is_first = fetched_.emplace(file, offset / kLargeWindowBytes).second;
    window->size = is_first ? kLargeWindowBytes : kSmallWindowBytes;
  }
  window->file = file;
  window->start = offset - offset % window->size;
  KVFS_CO_ASSIGN_OR_RETURN(window->bytes,
                           co_await storage_->Read(file, window->start, window->size));
  const std::lock_guard lock(mutex_);
  windows_.push_front(window);
  for (kept_bytes_ += CostOf(window->bytes); kept_bytes_ > kKeptWindowBytes; windows_.pop_back()) {
    kept_bytes_ -= CostOf(windows_.back()->bytes);
  }
  co_return windows_.front();
}

Task<Result<Bytes>> ItemReader::Read(pb::Item item) {
  const std::optional<Bytes> file_key = catalog_->SealOf(item.file());
  if (!file_key.has_value()) {
    co_return Status::NotFound(item.file() + " of the vault is gone");
  }
  Bytes sealed;
  while (sealed.size() < item.size()) {
    const uint64_t offset = item.offset() + sealed.size();
    KVFS_CO_ASSIGN_OR_RETURN(const SharedWindow window, co_await FetchWindow(item.file(), offset));
    if (offset - window->start >= window->bytes.size()) {
      break;  // the file was cut short
    }
    sealed.append(window->bytes, offset - window->start, item.size() - sealed.size());
  }
  Result<Bytes> plain = OpenItem(*file_key, item, sealed);
  if (!plain.ok()) {
    const std::lock_guard lock(mutex_);
    damaged_.insert(item.file());
  }
  co_return plain;
}

Task<Result<journal::pb::FetchReply>> ItemReader::ReadReply(pb::Item item) {
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes plain, co_await Read(item));
  co_return ParseReplyItem(item, plain);
}

Task<Result<Bytes>> ItemReader::ReadChunk(Bytes id) {
  KVFS_CO_ASSIGN_OR_RETURN(const Catalog::Copies copies, catalog_->Locate(id));
  Result<Bytes> data = Status::NotFound("the vault lacks the chunk");
  for (const Location& location : copies.all) {
    data = co_await Read(ItemAt(location, id));
    if (data.ok()) {
      break;
    }
  }
  co_return data;
}

std::set<std::string> ItemReader::TakeDamaged() {
  const std::lock_guard lock(mutex_);
  return std::exchange(damaged_, {});
}

void ItemReader::DropWindows() {
  const std::lock_guard lock(mutex_);
  windows_.clear();
  kept_bytes_ = 0;
  fetched_.clear();
}

}  // namespace kvfs::journal::vault
