// Vaults: the vaults that this machine uses (doc/design/vault.md). The Replicator owns it.
// Thread-safe.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "kvcore/env/async_mutex.h"
#include "kvcore/journal/vault/visit_loop.h"

namespace kvfs::journal::vault {

class Vaults {
 public:
  explicit Vaults(Host host) : host_(std::move(host)), changing_(host_.shared.scheduler) {}

  Status Load();
  void Start();
  // Returns when nothing runs.
  Task<void> Close();
  void SetPaused(bool is_paused);

  // Attaches the vault at `place`, or creates one if there is a phrase. Without a phrase, an empty
  // place that is attached already gets its vault back. The upload follows in the background.
  Task<Status> Add(std::string place, Bytes phrase_secret,
                   std::optional<int64_t> keep_millis = std::nullopt);
  // Stops using a vault, whose files stay. Returns whether its other users could be told.
  Task<Result<bool>> Remove(std::string place);
  void Request(Depth depth);
  std::vector<admin::VaultStatus> Describe() const;
  pb::Attachments attachments() const;

  // ---- For the journal ----

  bool empty() const { return loops().empty(); }
  // As in Visitor, for any vault.
  bool HasSuppliedTree() const;
  // As in ChunkUpload.
  void Touch(const std::vector<client::ChunkRef>& files);
  // Returns those of `records` that no vault needs from the journal.
  Frontier Dispensable(Frontier records) const;
  // Fails with kNotFound if no vault has a sound copy.
  Task<Result<Bytes>> ReadChunk(Bytes id);

 private:
  using Loop = std::shared_ptr<VisitLoop>;

  std::vector<Loop> loops() const;
  Loop FindLoop(const std::string& place) const;
  Result<std::unique_ptr<Visitor>> NewVisitor(pb::Attachment attachment) const;
  // As Add(). Requires `changing_`.
  Task<Status> AddPlace(std::string place, Bytes phrase_secret);
  Task<Status> Create(pb::Attachment attachment, Bytes phrase_secret);
  Task<Status> Attach(pb::Attachment attachment);
  // Durably records an attachment, or with nullopt erases it and all notes.
  Task<Status> Record(Bytes vault_id, std::optional<Bytes> attachment);
  void Adopt(std::unique_ptr<Visitor> visitor);
  Task<void> Dismiss(Loop loop);
  void ReportFailures() const;

  const Host host_;
  env::AsyncMutex changing_;  // held by Add() and Remove()

  mutable std::mutex mutex_;  // guards the rest
  std::vector<Loop> loops_;
  bool is_started_ = false;
  bool is_paused_ = false;
};

}  // namespace kvfs::journal::vault
