// SalvagingStorage: a Storage that reads around bad sectors. It gives zeros for them, which fail
// verification, so they count as damage to the items that lie there. Borrows its base.
#pragma once

#include <utility>

#include "kvcore/journal/vault/storage.h"

namespace kvfs::journal::vault {

class SalvagingStorage final : public Storage {
 public:
  // The unit in which bytes are given up.
  static constexpr uint64_t kBlockBytes = 4096;

  explicit SalvagingStorage(Storage* base) : base_(base) {}

  Task<Result<std::vector<Listed>>> List(std::string directory) override {
    return base_->List(std::move(directory));
  }
  // Still fails if neither copy of the root can be read, because the whole place is out of reach
  // then.
  Task<Result<Pieces>> ReadRanges(std::vector<FileRange> ranges) override;
  Task<Status> Create(std::string path, Bytes content) override {
    return base_->Create(std::move(path), std::move(content));
  }
  Task<Status> MakeDirectory(std::string directory) override {
    return base_->MakeDirectory(std::move(directory));
  }
  Task<Status> Delete(std::string path) override { return base_->Delete(std::move(path)); }
  Task<std::optional<uint64_t>> FreeBytes() override { return base_->FreeBytes(); }
  uint64_t transferred_bytes() const override { return base_->transferred_bytes(); }
  void SetSuspended(bool is_suspended) override { base_->SetSuspended(is_suspended); }
  void SetBypassesCache(bool bypasses) override { base_->SetBypassesCache(bypasses); }

 private:
  // As Read(). Halves the range until each part is readable, or a single block.
  Task<Result<Bytes>> Salvage(FileRange range);
  Task<bool> IsWithinReach();

  Storage* const base_;
};

}  // namespace kvfs::journal::vault
