#include "kvcore/journal/vault/chunk_upload.h"

#include <utility>

#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/journal/vault/tree_walk.h"

namespace kvfs::journal::vault {
namespace {

Status TooManyChanges() { return Status::Busy("too much has changed during the upload"); }

}  // namespace

void ChunkUpload::Touch(const std::vector<client::ChunkRef>& files) {
  constexpr size_t kMaxTouchedFiles = 65'536;
  const std::lock_guard lock(mutex_);
  if (checked_.has_value()) {
    touched_.insert(files.begin(), files.end());
  }
  if (touched_.size() > kMaxTouchedFiles) {
    checked_.reset();
    touched_.clear();
  }
}

std::optional<Frontier> ChunkUpload::checked() const {
  const std::lock_guard lock(mutex_);
  return checked_;
}

void ChunkUpload::Invalidate() {
  const std::lock_guard lock(mutex_);
  checked_.reset();
  touched_.clear();
}

Result<ChunkUpload::TouchedFile> ChunkUpload::Resolve(const client::ChunkRef& file) const {
  Journal* const journal = host_->shared.journal;
  return journal->ReadTree([&]() -> Result<TouchedFile> {
    KVFS_ASSIGN_OR_RETURN(
        auto tops, journal->tree()->TopChunks(file, client::TreeRules::Kept::kUnlessDeleted));
    return TouchedFile{file, std::move(tops)};
  });
}

Task<Result<Bytes>> ChunkUpload::AddChunk(client::ChunkDrop chunk, BatchWriter* writer,
                                          Findings* findings) {
  const Bytes id(AsBytes(chunk.id));
  KVFS_CO_ASSIGN_OR_RETURN(const Catalog::Copies copies, archive_->catalog.Locate(id));
  const bool is_there = copies.is_reliable || writer->IsPending(id);
  if (is_there && chunk.ref.level == 0) {
    co_return Bytes();
  }
  const bool is_deferred = findings->defers_new_chunks && !is_there && copies.all.empty();
  if (is_deferred) {
    findings->incomplete.insert({.home = chunk.ref.home, .ino = chunk.ref.ino});
  }
  if (is_deferred && chunk.ref.level == 0) {
    co_return Bytes();
  }
  Result<Bytes> data = host_->shared.journal->store()->Get(replication::ChunkDataKey(chunk.id));
  if (data.status().code() == Code::kNotFound && copies.is_reliable) {
    data = co_await archive_->reader.ReadChunk(id);  // a node that has yet to arrive here
  }
  if (data.status().code() == Code::kNotFound || data.status().code() == Code::kCorruption) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_named, host_->keeper->MayName(chunk));
    if (is_named) {  // else a later record has dropped it
      findings->incomplete.insert({.home = chunk.ref.home, .ino = chunk.ref.ino});
      findings->needs_retired |= !copies.all.empty();
    }
    co_return Bytes();
  }
  KVFS_CO_RETURN_IF_ERROR(data.status());
  Bytes node = chunk.ref.level > 0 ? *data : Bytes();
  if (!is_there && !is_deferred) {
    const Status added = co_await writer->AddChunk(id, std::move(*data));
    KVFS_CO_RETURN_IF_ERROR(added);
  }
  co_return node;
}

Task<Status> ChunkUpload::AddFile(TouchedFile file, BatchWriter* writer, Findings* findings) {
  const TreeStore* const tree = host_->shared.journal->tree();
  findings->incomplete.erase(file.file);
  KVFS_CO_ASSIGN_OR_RETURN(const bool lacks_bytes, tree->LacksBytes(file.file));
  if (lacks_bytes) {
    findings->incomplete.insert(file.file);
    findings->withheld.insert(file.file);
  }
  const VisitChunk add = [&](client::ChunkDrop chunk) { return AddChunk(chunk, writer, findings); };
  co_return co_await ForEachChunk(std::move(file.tops), tree->rules(), &add);
}

Task<Status> ChunkUpload::Sweep(BatchWriter* writer, Findings* findings) {
  Journal* const journal = host_->shared.journal;
  {
    const auto guard = co_await journal->LockWrites();
    const std::lock_guard lock(mutex_);
    checked_ = journal->extent().applied;
    touched_.clear();
  }
  swept_at_ = archive_->catalog.setbacks();
  const VisitFile visit = [&](client::ChunkRef file) -> Task<Status> {
    if (host_->shared.is_closing()) {
      co_return Status::Unavailable("the node is stopping");
    }
    KVFS_CO_ASSIGN_OR_RETURN(TouchedFile resolved, Resolve(file));
    if (resolved.tops.empty()) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto all,
                               journal->tree()->TopChunks(file, client::TreeRules::Kept::kAll));
      if (all.empty()) {  // so it was listed for its withheld bytes
        findings->withheld.insert(file);
      }
    }
    co_return co_await AddFile(std::move(resolved), writer, findings);
  };
  co_return co_await ForEachFile(journal->store(), journal->tree()->rules(),
                                 host_->shared.scheduler, &visit);
}

// As in ReplyBuilder. A concurrent version that names the chunk has a content job.
bool ChunkUpload::IsSuperseded(const journal::pb::Record& record, const journal::pb::Reference& put,
                               const Frontier& records) const {
  const Result<Bytes> stored =
      host_->shared.journal->store()->Get(ReferenceKey(Table::kDrop, IdOf(put), RefOf(put)));
  const auto drop = stored.ok() ? ParseDrop(*stored) : stored.status();
  if (!drop.ok() || drop->actor() != record.actor() || drop->counter() <= record.counter() ||
      !Has(records, {drop->actor(), drop->counter()})) {
    return false;
  }
  const Result<bool> is_named = host_->keeper->MayName({IdOf(put), RefOf(put)});
  return is_named.ok() && !*is_named;
}

Task<Status> ChunkUpload::AddPuts(Frontier records, BatchWriter* writer, Findings* findings) {
  const std::optional<Frontier> after = checked();
  if (!after.has_value()) {
    co_return TooManyChanges();
  }
  RecordCursor cursor(host_->shared.journal->store(), *after, records);
  for (uint64_t left = Distance(records, *after); left > 0; --left) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto record, cursor.Next());
    if (!record.has_value()) {  // some were deleted, or skipped by a copy of the tree
      co_return TooManyChanges();
    }
    for (const journal::pb::Reference& put : record->puts()) {
      if (!IsSuperseded(*record, put, records)) {
        const client::ChunkDrop chunk{IdOf(put), RefOf(put)};
        const Result<Bytes> added = co_await AddChunk(chunk, writer, findings);
        KVFS_CO_RETURN_IF_ERROR(added.status());
      }
    }
  }
  const std::lock_guard lock(mutex_);
  if (checked_.has_value()) {
    checked_ = std::move(records);
  }
  co_return Status::Ok();
}

Task<Status> ChunkUpload::CatchUp(BatchWriter* writer, Findings* findings) {
  constexpr int kMaxRounds = 4;
  if (!checked().has_value() || swept_at_ != archive_->catalog.setbacks()) {
    const Status swept = co_await Sweep(writer, findings);
    KVFS_CO_RETURN_IF_ERROR(swept);
  }
  for (int round = 0; round < kMaxRounds; ++round) {
    const uint64_t before = writer->chunk_bytes();
    const Status added =
        co_await AddPuts(host_->shared.journal->extent().applied, writer, findings);
    KVFS_CO_RETURN_IF_ERROR(added);
    std::set<client::ChunkRef> files;
    {
      const std::lock_guard lock(mutex_);
      files.swap(touched_);
    }
    for (const client::ChunkRef& file : files) {
      KVFS_CO_ASSIGN_OR_RETURN(TouchedFile resolved, Resolve(file));
      const Status walked = co_await AddFile(std::move(resolved), writer, findings);
      KVFS_CO_RETURN_IF_ERROR(walked);
    }
    if (writer->chunk_bytes() - before < host_->options.pack_bytes) {
      break;
    }
  }
  co_return Status::Ok();
}

Result<std::vector<ChunkUpload::TouchedFile>> ChunkUpload::TakeTouched() {
  std::set<client::ChunkRef> files;
  {
    const std::lock_guard lock(mutex_);
    files.swap(touched_);
  }
  std::vector<TouchedFile> resolved;
  for (const client::ChunkRef& file : files) {
    KVFS_ASSIGN_OR_RETURN(resolved.emplace_back(), Resolve(file));
  }
  return resolved;
}

Task<Status> ChunkUpload::Complete(Frontier records, std::vector<TouchedFile> touched,
                                   BatchWriter* writer, Findings* findings) {
  const Status added = co_await AddPuts(std::move(records), writer, findings);
  KVFS_CO_RETURN_IF_ERROR(added);
  // A put of a file that is deleted by now does not make that file incomplete.
  for (const client::ChunkRef& file : findings->incomplete) {
    KVFS_CO_ASSIGN_OR_RETURN(touched.emplace_back(), Resolve(file));
  }
  for (TouchedFile& file : touched) {
    const Status walked = co_await AddFile(std::move(file), writer, findings);
    KVFS_CO_RETURN_IF_ERROR(walked);
  }
  // Their content may arrive without a record.
  Touch({findings->incomplete.begin(), findings->incomplete.end()});
  co_return Status::Ok();
}

}  // namespace kvfs::journal::vault
