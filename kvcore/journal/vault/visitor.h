// Visitor: carries out this machine's visits of one vault. A visit reads the keys, then the
// records, writes what the vault lacks, and frees space (doc/design/vault.md).
//
// One task uses it, except where a function says otherwise. It borrows the host.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <set>

#include "kvcore/journal/vault/chunk_upload.h"
#include "kvcore/journal/vault/tidier.h"
#include "kvcore/proto/vault_admin.pb.h"

namespace kvfs::journal::vault {

// Each includes the one before.
enum class Depth : uint8_t {
  kWrite,  // relies on the last listing
  kLook,   // lists the log
  kList,   // lists the packs, and writes even if another machine is about to
  kCheck,  // reads all files
  kTidy,   // frees all that it can, without waiting for a day
};

class Visitor {
 public:
  Visitor(const Host* host, pb::Attachment attachment, std::unique_ptr<Storage> storage);

  Status Load();
  const pb::Attachment& attachment() const { return attachment_; }
  Archive* archive() { return &archive_; }
  ChunkUpload* chunks() { return &chunks_; }

  // Writes the root to an empty place, which no visit does.
  Task<Status> CreateRoot();
  // Fails unless a member has addressed the vault's keys to this machine.
  Task<Status> Attach();
  Task<Status> Visit(Depth depth);
  // Tells the other machines not to wait for this one.
  Task<Status> Leave();

  // ---- Any task may call these ----

  struct View {
    admin::VaultStatus status;
    Frontier records;             // that the vault has
    std::set<env::NodeId> users;  // the others
    bool is_deferring = false;    // another machine is to upload what the vault lacks
  };
  View view() const;
  // Returns the records that the vault does not need from the journal, or nullopt for all.
  std::optional<Frontier> Dispensable() const;

 private:
  Status CheckMachine() const;
  Task<Status> CheckRootFile();
  Task<Status> MakeDirectories();
  // Returns whether it has written keys.
  Task<Result<bool>> ExchangeKeys(Depth depth);
  Task<Status> Exchange(Depth depth);
  Task<Status> Write(Depth depth);
  Task<Status> Upload(bool is_checkpoint, bool uses_reserve);
  // Tries again with the reserve, if that leads to freeing. Else it returns `no_space`.
  Task<Status> UploadToFullVault(Status no_space);
  Status MarkDamaged();
  Result<bool> LeavesUploadToPeer();
  Status UpdateView();

  const Host* const host_;
  const pb::Attachment attachment_;
  const std::unique_ptr<Storage> storage_;
  Archive archive_;
  ChunkUpload chunks_{host_, &archive_};
  Tidier tidier_{host_, &archive_};
  Contents contents_;
  pb::Upkeep upkeep_;
  uint64_t restored_files_ = 0;  // since upkeep_ was last changed
  uint64_t incomplete_files_ = 0;
  bool is_deferring_ = false;
  std::optional<int64_t> deferring_since_;  // without the vault gaining records
  Frontier deferred_at_;

  mutable std::mutex mutex_;  // guards the next
  View view_;
};

}  // namespace kvfs::journal::vault
