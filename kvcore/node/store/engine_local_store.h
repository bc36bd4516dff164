// EngineLocalStore: the LocalStore on the storage engine. Large values go into blob
// files; a small batch that will be synced goes wholly into the log, so that one
// fdatasync makes it durable. So do small values of other batches while somebody syncs all the
// time: each of those syncs covers them too. Borrowed Db. Thread-safe.
#pragma once

#include <mutex>

#include "kvcore/engine/db/db.h"
#include "kvcore/model/local_store.h"
#include "kvcore/env/job_board.h"

namespace kvfs::node {

inline constexpr env::JobKind kStoreDamageJob{"store-damage", "read a part of its store"};
inline constexpr env::JobKind kLocalDamageJob{"local-damage", "read some machine-local files"};

class EngineLocalStore final : public replication::LocalStore {
 public:
  explicit EngineLocalStore(engine::Db* db) : db_(db) {}

  Task<Status> Admit(uint64_t bytes) override { return db_->Admit(bytes); }
  Result<Bytes> StageLarge(ByteView value) override;
  void Unstage(ByteView staged) override;
  Result<replication::Position> Apply(std::vector<replication::StoreWrite> writes,
                                      const replication::ApplyOptions& options) override;
  Task<Status> Sync(replication::Position position) override { return db_->Sync(position); }
  replication::Position LastPosition() const override { return db_->LastPosition(); }

  Result<Bytes> Get(ByteView key) override;
  Result<Bytes> GetRange(ByteView key, uint64_t offset, uint64_t size) override {
    return db_->GetRange(key, offset, size);
  }
  Result<bool> Contains(ByteView key) override;
  Result<ValueSize> SizeOf(ByteView key) override;
  std::unique_ptr<replication::StoreIterator> Scan(ByteView begin, ByteView end) override;
  Result<Space> GetSpace() override;
  Task<void> Reclaim(uint64_t bytes) override { return db_->Reclaim(bytes); }
  Task<Status> EraseGarbage(std::function<bool()> is_cancelled) override {
    return db_->EraseGarbage(std::move(is_cancelled));
  }

  // Returns the first damage that a read has met in the engine's tables. Damaged large values do
  // not count.
  Status key_damage() const;
  // From now on, that damage shows as a failing job. `jobs` is borrowed.
  void ReportDamageTo(env::JobBoard* jobs, env::JobKind kind = kStoreDamageJob);

 private:
  class Scanner;

  // Looks `key` up without reading a large value, and records damage.
  Result<engine::BlobPointer> FindBlob(ByteView key);
  void RecordIfDamage(const Status& status);

  engine::Db* const db_;
  mutable std::mutex mutex_;  // guards the next two
  Status key_damage_;
  env::JobBoard* jobs_ = nullptr;
  env::JobKind damage_job_ = kStoreDamageJob;
};

}  // namespace kvfs::node
