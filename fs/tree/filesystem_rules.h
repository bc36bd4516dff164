// The filesystem's TreeRules: the tree as a function of the facts (doc/design/local-first.md).
#pragma once

#include "kvcore/api/tree_rules.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

class FilesystemRules : public client::TreeRules {
 public:
  // Borrows `clock`, for the times of arrivals (arrival_times.h). Without one, all items follow
  // from the facts alone. `slots_per_part` bounds the memory that a received record takes, at about
  // 20 KiB each; it must be positive.
  explicit FilesystemRules(env::Clock* clock = nullptr, size_t slots_per_part = 512)
      : clock_(clock), slots_per_part_(slots_per_part) {}

  bool IsDerived(ByteView pk, ByteView ck) const override;
  bool IsExact(ByteView pk, ByteView ck) const override;
  Result<client::Translation> Translate(const std::vector<client::Txn>& txns,
                                        const client::RecordId& record,
                                        client::TreeReader* tree) const override;
  std::unique_ptr<client::BurstRule> NewBurstRule() const override;
  std::vector<uint64_t> InodesChangedBy(const std::vector<client::Txn>& txns) const override;
  client::Hold HoldOf(const client::ChunkRef& file) const override;
  bool IsNoticeable(ByteView ck, ByteView before, ByteView after) const override;
  Result<client::TreeEffects> Apply(ByteView facts, const client::RecordId& record,
                                    client::TreeReader* tree) const override;
  Result<client::TreeEffects> ApplyNextPart(client::TreeReader* tree) const override;
  Result<client::Salvage> SalvageFor(ByteView facts, client::TreeReader* tree) const override;
  Result<client::Translation> Restate(ByteView salvage, const client::RecordId& record,
                                      client::TreeReader* tree) const override;
  Result<client::Translation> Retract(ByteView facts, const client::Dot& repeat,
                                      const client::RecordId& record,
                                      client::TreeReader* tree) const override;
  std::unique_ptr<replication::TreeHistory> NewHistory(
      replication::TreeHistory::Host host) const override;
  std::unique_ptr<client::CopyFilter> NewCopyFilter() const override;
  Result<std::optional<Bytes>> Withhold(ByteView facts, client::TreeReader* tree) const override;
  std::optional<client::ChunkRef> FileOfBytes(ByteView pk, ByteView ck) const override;
  Result<bool> LacksBytes(const client::ChunkRef& file, client::TreeReader* tree) const override;
  Result<Bytes> InlineBytes(const client::ChunkRef& file, client::TreeReader* tree) const override;
  Result<std::vector<client::ChunkRef>> FilesChangedBy(ByteView facts) const override;
  Result<std::vector<client::ChunkRef>> FilesUnlinkedBy(ByteView facts) const override;
  Result<std::optional<client::HybridTime>> DeletionTime(const client::ChunkRef& file,
                                                         client::TreeReader* tree) const override;
  Result<client::Withholding> WithholdDeleted(const client::ChunkRef& file,
                                              client::TreeReader* tree) const override;
  Result<client::TreeEffects> RestoreBytes(const client::ChunkRef& file, ByteView supplied,
                                           client::TreeReader* tree) const override;
  bool IsObsoleteItem(ByteView pk, ByteView ck) const override;
  bool IsObsoleteJob(const client::WorkKey& job) const override;
  Result<client::TreeEffects> Import(const std::vector<client::ItemKey>& changed,
                                     const client::OldItems& before, const client::OldItems& after,
                                     client::TreeReader* tree) const override;
  Result<std::vector<client::ChunkDrop>> TopChunks(uint64_t ino, uint64_t home, Kept kept,
                                                   client::TreeReader* tree) const override;
  std::vector<client::ChunkDrop> ChunksBelow(const client::ChunkDrop& node,
                                             ByteView bytes) const override;
  bool IsAbove(const client::ChunkRef& upper, const client::ChunkRef& lower) const override;
  std::vector<client::ChunkRef> FilesWithChunks(ByteView key, ByteView value) const override;

 private:
  env::Clock* const clock_;
  const size_t slots_per_part_;
};

}  // namespace kvfs::fs
