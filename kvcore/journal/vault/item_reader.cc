#include "kvcore/journal/vault/item_reader.h"

#include <algorithm>

#include "kvcore/journal/log/record.h"

namespace kvfs::journal::vault {
namespace {

constexpr uint64_t kWindowBytes = 4U << 20;
constexpr size_t kKeptWindows = 12;

}  // namespace

ItemReader::Window ItemReader::FindWindow(const WindowId& id) {
  const std::lock_guard lock(mutex_);
  const auto found = std::ranges::find(windows_, id, &std::pair<WindowId, Window>::first);
  if (found == windows_.end()) {
    return nullptr;
  }
  windows_.splice(windows_.begin(), windows_, found);
  return found->second;
}

Task<Result<ItemReader::Window>> ItemReader::FetchWindow(WindowId id) {
  if (Window kept = FindWindow(id)) {
    co_return kept;
  }
  const auto guard = co_await fetching_.Lock();
  if (Window kept = FindWindow(id)) {
    co_return kept;
  }
  KVFS_CO_ASSIGN_OR_RETURN(
      Bytes bytes, co_await storage_->Read(id.first, id.second * kWindowBytes, kWindowBytes));
  Window window = std::make_shared<const Bytes>(std::move(bytes));
  const std::lock_guard lock(mutex_);
  windows_.emplace_front(std::move(id), window);
  if (windows_.size() > kKeptWindows) {
    windows_.pop_back();
  }
  co_return window;
}

Task<Result<Bytes>> ItemReader::Read(pb::Item item) {
  const std::optional<Bytes> file_key = catalog_->SealOf(item.file());
  if (!file_key.has_value()) {
    co_return Status::NotFound(item.file() + " of the vault is gone");
  }
  Bytes sealed;
  while (sealed.size() < item.size()) {
    const uint64_t offset = item.offset() + sealed.size();
    WindowId id(item.file(), offset / kWindowBytes);
    KVFS_CO_ASSIGN_OR_RETURN(const Window window, co_await FetchWindow(std::move(id)));
    if (offset % kWindowBytes >= window->size()) {
      break;  // the file was cut short
    }
    sealed.append(*window, offset % kWindowBytes, item.size() - sealed.size());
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
  journal::pb::FetchReply reply;
  if (!reply.ParseFromString(plain)) {
    co_return Status::Corruption(item.file() + " of the vault has a malformed message");
  }
  for (const journal::pb::Record& record : reply.records()) {
    KVFS_CO_RETURN_IF_ERROR(CheckRecord(record));
  }
  co_return reply;
}

Task<Result<Bytes>> ItemReader::ReadChunk(Bytes id) {
  KVFS_CO_ASSIGN_OR_RETURN(const Catalog::Copies copies, catalog_->Locate(id));
  Result<Bytes> data = Status::NotFound("the vault lacks the chunk");
  for (const Location& location : copies.all) {
    pb::Item item;
    item.set_digest(id);
    item.set_file(location.file());
    item.set_offset(location.offset());
    item.set_size(location.size());
    data = co_await Read(std::move(item));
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
}

}  // namespace kvfs::journal::vault
