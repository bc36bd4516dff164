// Visitor: carries out this machine's visits of one vault. A visit reads the keys, then the
// records, writes what the vault lacks, and frees space (doc/design/vault.md).
//
// One task uses it, except where a function says otherwise. It borrows the host.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <set>

#include "kvcore/journal/vault/salvaging_storage.h"
#include "kvcore/journal/vault/tidier.h"
#include "kvcore/journal/vault/uploader.h"
#include "kvcore/proto/vault_admin.pb.h"

namespace kvfs::journal::vault {

// Each includes the one before.
enum class Depth : uint8_t {
  kLook,   // lists the log
  kWrite,  // lists the packs too, because an upload builds on them
  kList,   // frees space, and writes even if another machine is about to
  kCheck,  // reads all files from the disk
  kTidy,   // frees without waiting for a day; if the vault is full, also the latest states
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
  // The next visit tells the vault to keep its states for that period.
  void SetKeep(int64_t millis);
  // Whether this machine has replaced its tree by the vault's, and has all later records from it.
  bool has_supplied_tree() const { return has_supplied_tree_; }
  // Returns the records that the vault does not need from the journal, or nullopt for all.
  std::optional<Frontier> Dispensable() const;

 private:
  using Room = Uploader::Room;
  struct Written {
    Status status;
    bool has_uploaded = false;  // also without the new content, which makes `status` kNoSpace
    bool is_full = false;
    bool can_fit = true;  // the folder, if the vault gave up all earlier states
  };

  Status CheckMachine() const;
  Task<Status> CheckRootFile();
  Task<Status> MakeDirectories();
  // Returns whether it has written keys.
  Task<Result<bool>> ExchangeKeys(Depth depth);
  // Brings the catalog up to date.
  Task<Status> Look(Depth* depth);
  Task<Status> Exchange(Depth depth);
  // Uploads and frees, again if freeing has made room for an upload.
  Task<Status> Write(Depth depth);
  // `fullness` is the error of the visit's previous round, if the vault was full.
  Task<Written> UploadAsFits(bool is_eager, Status fullness);
  // Uploads all, or else fails with kNoSpace.
  Task<Written> UploadAll(Urge urge);
  Task<Status> Upload(Urge urge, Room room);
  // Returns whether it has deleted retired files.
  Task<Result<bool>> Free(bool is_eager, bool gives_up_states);
  void FollowKeep();
  int64_t keep_millis() const;
  Retention RetentionNow() const;
  Status MarkDamaged();
  Result<bool> LeavesUploadToPeer();
  Status UpdateView();

  const Host* const host_;
  const pb::Attachment attachment_;
  const std::unique_ptr<Storage> place_;
  SalvagingStorage storage_{place_.get()};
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

  std::atomic<bool> has_supplied_tree_{false};

  mutable std::mutex mutex_;  // guards the rest
  View view_;
  std::optional<int64_t> wanted_keep_millis_;
};

}  // namespace kvfs::journal::vault
