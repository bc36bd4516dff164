// SalvagingStorage: a Storage that reads around bad sectors. It gives zeros for them, which fail
// verification, so a recovery loses only the items that lie there. It is for readers alone: a
// writer could take a sound file for a torn one, and delete it. Borrows its base.
#pragma once

#include <utility>

#include "kvcore/journal/vault/storage.h"

namespace kvfs::journal::vault {

class SalvagingStorage final : public Storage {
 public:
  // The unit in which bytes are given up.
  static constexpr uint64_t kBlockBytes = 32U << 10;

  explicit SalvagingStorage(Storage* base) : base_(base) {}

  Task<Result<std::vector<Listed>>> List(std::string directory) override {
    return base_->List(std::move(directory));
  }
  // Still fails if the root cannot be read either, because the whole place is out of reach then.
  Task<Result<Pieces>> ReadRanges(std::vector<FileRange> ranges) override;
  Task<Status> Create(std::string /*path*/, Bytes /*content*/) override { return Refuse(); }
  Task<Status> MakeDirectory(std::string /*directory*/) override { return Refuse(); }
  Task<Status> Delete(std::string /*path*/) override { return Refuse(); }
  uint64_t transferred_bytes() const override { return base_->transferred_bytes(); }
  void SetSuspended(bool is_suspended) override { base_->SetSuspended(is_suspended); }

 private:
  static Task<Status> Refuse() { co_return Status::ReadOnly("a recovery does not change a vault"); }

  // As Read(). Halves the range until each part is readable, or a single block.
  Task<Result<Bytes>> Salvage(FileRange range);

  Storage* const base_;
};

}  // namespace kvfs::journal::vault
