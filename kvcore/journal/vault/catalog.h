// Catalog: the data files of one vault that this machine knows, and the index of their chunks. Both
// are stored, so a machine notices what the vault loses.
//
// One task uses it, but any task may call Locate() and SealOf().
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/journal/vault/contents.h"
#include "kvcore/journal/vault/keyring.h"

namespace kvfs::journal::vault {

using Location = pb::Locations::Location;

class Catalog {
 public:
  Catalog(Storage* storage, const Notes* notes, const Keyring* keyring, env::Clock* clock)
      : storage_(storage), notes_(notes), keyring_(keyring), clock_(clock) {}

  Status Load();
  // Lists log/, and reads the trailers of new files. Does the same for packs/ if asked, or if the
  // log has news about packs. Unless it `follows_batches`, it marks no file on their word.
  Task<Status> Refresh(bool lists_packs, bool follows_batches = true);

  const Files& files() const { return files_; }
  // Counts the files in the log whose end is missing or altered, so that nothing is known of them.
  uint64_t CountUnreadableBatches() const;
  Keyring::FileKeys file_keys() const;
  // Changes whenever a file stops being reliable.
  uint64_t setbacks() const { return setbacks_; }
  // Returns how many files it has found altered or gone since the last call.
  uint64_t TakeLosses() { return std::exchange(losses_, 0); }
  bool has_losses() const { return losses_ > 0; }

  Status Add(DataFile file, uint64_t size, const pb::Key& key);
  Status Forget(const std::string& path);
  Status MarkRetired(const std::string& path);
  // Only for a file that no checkpoint in the vault retires.
  Status UnmarkRetired(const std::string& path);
  Status MarkDamaged(const std::string& path);
  // Treats a file as torn for good, because writing it has failed.
  Status Distrust(const std::string& path, uint64_t size);
  // Erases the index entries of forgotten files.
  Status PruneIndex();

  // Reads the trailer of a known file again. Returns false if it was altered.
  Task<Result<bool>> ReadTrailer(std::string path, pb::Trailer* trailer);

  struct Copies {
    std::vector<Location> all;  // the reliable ones first
    bool is_reliable = false;
  };
  Result<Copies> Locate(ByteView chunk) const;
  // Returns the key of a file's items.
  std::optional<Bytes> SealOf(const std::string& path) const;

 private:
  using Listing = std::map<std::string, uint64_t>;  // sizes by path

  Task<Result<Listing>> List(std::string directory);
  bool IsNew(const std::string& path, uint64_t size) const;
  // Reads the tails of the new files.
  Task<Status> Learn(const Listing* listing);
  // Reads what `end` lacks of the file's tail. Returns nullopt if the file is torn.
  Task<Result<std::optional<Bytes>>> CompleteTail(std::string path, uint64_t size, Bytes end);
  // Does what it can with the end of a new file.
  Task<Status> LearnFile(std::string path, uint64_t size, Bytes end);
  Task<Result<std::optional<Bytes>>> ReadCopyOfTail(std::string path, uint64_t size);
  Status TakeTail(const std::string& path, uint64_t size, const std::optional<Bytes>& tail);
  // Keeps a former member's file as *void*, so that a checkpoint retires it. Forgets any other.
  Status Refuse(const std::string& path, uint64_t size, ByteView key_id);
  Status ForgetUnlisted(const std::string& directory, const Listing& listing);
  // Marks the files that batches have retired or reported as damaged.
  Status FollowBatches();
  Status Put(const std::string& path, pb::KnownFile file,
             std::vector<replication::StoreWrite> writes = {});

  Storage* const storage_;
  const Notes* const notes_;
  const Keyring* const keyring_;
  env::Clock* const clock_;

  mutable std::mutex mutex_;  // held to change files_, and by other tasks to read it
  Files files_;
  Listing refused_;  // files that did not count at this version of the keyring
  uint64_t refused_at_ = 0;
  bool are_packs_outdated_ = true;
  uint64_t setbacks_ = 0;
  uint64_t losses_ = 0;
};

}  // namespace kvfs::journal::vault
