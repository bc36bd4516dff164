#include "kvcore/journal/vault/catalog.h"

#include <algorithm>
#include <utility>

#include "kvcore/journal/vault/root.h"

namespace kvfs::journal::vault {
namespace {

// Returns the end of a file, which holds most tails whole.
FileRange EndOfFile(const std::string& path, uint64_t size) {
  constexpr uint64_t kUsualTailBytes = 16U << 10;
  const uint64_t guess = std::min(size, kUsualTailBytes);
  return {path, size - guess, guess};
}

}  // namespace

Status Catalog::Load() {
  const size_t prefix = notes_->KeyOf(Note::kFile).size();
  const auto rows = notes_->Scan(Note::kFile);
  for (; rows->Valid(); rows->Next()) {
    if (!files_[std::string(rows->key().substr(prefix))].ParseFromString(Bytes(rows->value()))) {
      return Status::Corruption("malformed local record of a vault");
    }
  }
  return rows->status();
}

Keyring::FileKeys Catalog::file_keys() const {
  Keyring::FileKeys keys;
  for (const auto& [path, file] : files_) {
    keys[path] = file.key_id();
  }
  return keys;
}

uint64_t Catalog::CountUnreadableBatches() const {
  const auto is_torn = [](const auto& one) {
    return one.first.starts_with(kLogDirectory) && one.second.is_torn();
  };
  const auto is_altered = [this](const auto& one) {  // the void ones are among the files
    return one.first.starts_with(kLogDirectory) && !files_.contains(one.first);
  };
  return std::ranges::count_if(files_, is_torn) + std::ranges::count_if(refused_, is_altered);
}

// ---- Changes ----

Status Catalog::Put(const std::string& path, pb::KnownFile file,
                    std::vector<replication::StoreWrite> writes) {
  writes.push_back(notes_->WriteOf(Note::kFile, path, file));
  KVFS_RETURN_IF_ERROR(notes_->Apply(std::move(writes)));
  const std::lock_guard lock(mutex_);
  files_[path] = std::move(file);
  return Status::Ok();
}

Status Catalog::Add(DataFile file, uint64_t size, const pb::Key& key) {
  std::vector<replication::StoreWrite> writes;
  uint32_t ordinal = 0;
  for (const pb::Item& chunk : file.trailer.chunks()) {
    KVFS_ASSIGN_OR_RETURN(auto entry, notes_->Get<pb::Locations>(Note::kChunk, chunk.digest()));
    if (!std::ranges::contains(entry.locations(), file.path, &Location::file)) {
      Location* const location = entry.add_locations();
      location->set_file(file.path);
      location->set_offset(chunk.offset());
      location->set_size(chunk.size());
      location->set_ordinal(ordinal);
      std::ranges::sort(*entry.mutable_locations(), {}, &Location::file);
      writes.push_back(notes_->WriteOf(Note::kChunk, chunk.digest(), entry));
    }
    ++ordinal;
  }
  pb::KnownFile known;
  known.set_size(size);
  known.set_seen_millis(clock_->WallNanos() / 1'000'000);
  known.set_key_id(key.id());
  known.set_file_key(std::move(file.file_key));
  known.set_writer(key.writer());
  known.set_millis(file.trailer.millis());
  known.set_chunk_count(ordinal);
  if (file.trailer.has_batch()) {
    pb::Batch& batch = *known.mutable_batch() = std::move(*file.trailer.mutable_batch());
    for (auto* const items : {batch.mutable_replies(), batch.mutable_pages()}) {
      for (pb::Item& item : *items) {
        item.set_file(item.file().empty() ? file.path : item.file());
      }
    }
  }
  return Put(file.path, std::move(known), std::move(writes));
}

Status Catalog::Forget(const std::string& path) {
  KVFS_RETURN_IF_ERROR(
      notes_->Apply({replication::WriteOf(notes_->KeyOf(Note::kFile, path), std::nullopt)}));
  const std::lock_guard lock(mutex_);
  files_.erase(path);
  return Status::Ok();
}

Status Catalog::MarkRetired(const std::string& path) {
  const auto found = files_.find(path);
  if (found == files_.end() || found->second.is_retired()) {
    return Status::Ok();
  }
  pb::KnownFile file = found->second;
  file.set_is_retired(true);
  ++setbacks_;
  return Put(path, std::move(file));
}

Status Catalog::UnmarkRetired(const std::string& path) {
  const auto found = files_.find(path);
  if (found == files_.end()) {
    return Status::Ok();
  }
  pb::KnownFile file = found->second;
  file.set_is_retired(false);
  return Put(path, std::move(file));
}

Status Catalog::MarkDamaged(const std::string& path) {
  const auto found = files_.find(path);
  if (found == files_.end() || found->second.is_damaged()) {
    return Status::Ok();
  }
  pb::KnownFile file = found->second;
  file.set_is_damaged(true);
  ++setbacks_;
  ++losses_;
  return Put(path, std::move(file));
}

Status Catalog::Distrust(const std::string& path, uint64_t size) {
  pb::KnownFile file;
  file.set_size(size);
  file.set_seen_millis(clock_->WallNanos() / 1'000'000);
  file.set_is_torn(true);
  file.set_is_distrusted(true);
  return Put(path, std::move(file));
}

Status Catalog::PruneIndex() {
  constexpr size_t kEntriesPerBatch = 1024;
  const auto rows = notes_->Scan(Note::kChunk);
  while (rows->Valid()) {
    std::vector<replication::StoreWrite> writes;
    for (; rows->Valid() && writes.size() < kEntriesPerBatch; rows->Next()) {
      pb::Locations entry;
      const auto is_known = [this](const Location& one) { return files_.contains(one.file()); };
      if (!entry.ParseFromString(Bytes(rows->value())) ||
          std::ranges::none_of(entry.locations(), is_known)) {
        writes.push_back(replication::WriteOf(Bytes(rows->key()), std::nullopt));
      }
    }
    KVFS_RETURN_IF_ERROR(notes_->Apply(std::move(writes)));
  }
  return rows->status();
}

// ---- Following the vault ----

Task<Result<Catalog::Listing>> Catalog::List(std::string directory) {
  const Result<std::vector<Listed>> listed = co_await storage_->List(directory);
  Listing listing;
  if (listed.status().code() == Code::kNotFound) {
    // A disk that was pulled has lost nothing.
    const Result<Bytes> root = co_await ReadRoot(storage_);
    KVFS_CO_RETURN_IF_ERROR(root.status());
    co_return listing;
  }
  KVFS_CO_RETURN_IF_ERROR(listed.status());
  for (const Listed& file : *listed) {
    if (IsFileName(file.name)) {
      listing[directory + "/" + file.name] = file.size;
    }
  }
  co_return listing;
}

Task<Result<std::optional<Bytes>>> Catalog::CompleteTail(std::string path, uint64_t size,
                                                         Bytes end) {
  const std::optional<uint64_t> wanted = TailBytes(end);
  if (!wanted.has_value() || *wanted > size) {
    co_return std::optional<Bytes>();
  }
  if (*wanted > end.size()) {
    KVFS_CO_ASSIGN_OR_RETURN(end, co_await storage_->Read(path, size - *wanted, *wanted));
  }
  end.erase(0, end.size() - std::min<uint64_t>(end.size(), *wanted));
  co_return KeyIdOf(path, end).has_value() ? std::optional(std::move(end)) : std::nullopt;
}

Task<Result<bool>> Catalog::ReadTrailer(std::string path, pb::Trailer* trailer) {
  const pb::KnownFile& known = files_.at(path);
  const FileRange range = EndOfFile(path, known.size());
  KVFS_CO_ASSIGN_OR_RETURN(Bytes end, co_await storage_->Read(path, range.offset, range.size));
  KVFS_CO_ASSIGN_OR_RETURN(const auto tail,
                           co_await CompleteTail(path, known.size(), std::move(end)));
  const pb::Key* const key = keyring_->Find(known.key_id());
  if (!tail.has_value() || key == nullptr) {
    co_return false;
  }
  Result<DataFile> file = OpenTail(path, known.size(), *tail, *key);
  if (file.ok()) {
    *trailer = std::move(file->trailer);
  }
  co_return file.ok();
}

bool Catalog::IsNew(const std::string& path, uint64_t size) const {
  const auto known = files_.find(path);
  if (known != files_.end() && known->second.is_distrusted()) {
    return false;
  }
  // A torn file may be one that is still arriving.
  const bool is_read =
      known != files_.end() && known->second.size() == size && IsReadable(known->second);
  const auto refused = refused_.find(path);
  return !is_read && (refused == refused_.end() || refused->second != size);
}

Task<Status> Catalog::Learn(const Listing* listing) {
  constexpr size_t kEndsPerCall = 256;
  if (std::exchange(refused_at_, keyring_->version()) != keyring_->version()) {
    refused_.clear();
  }
  for (auto next = listing->begin(); next != listing->end();) {
    std::vector<FileRange> ranges;
    for (; next != listing->end() && ranges.size() < kEndsPerCall; ++next) {
      if (IsNew(next->first, next->second)) {
        ranges.push_back(EndOfFile(next->first, next->second));
      }
    }
    if (ranges.empty()) {
      break;
    }
    KVFS_CO_ASSIGN_OR_RETURN(Pieces ends, co_await storage_->ReadRanges(ranges));
    for (size_t i = 0; i < ranges.size(); ++i) {
      const std::string& path = ranges[i].path;
      Status learnt = ends[i].status();
      if (learnt.ok()) {
        learnt = co_await LearnFile(path, listing->at(path), std::move(*ends[i]));
      }
      if (learnt.code() != Code::kNotFound) {  // else another machine has just freed it
        KVFS_CO_RETURN_IF_ERROR(learnt);
      }
    }
  }
  co_return Status::Ok();
}

Task<Result<std::optional<Bytes>>> Catalog::ReadCopyOfTail(std::string path, uint64_t size) {
  constexpr uint64_t kSearchedBytes = 4U << 20;
  const uint64_t searched = std::min(size, kSearchedBytes);
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes end,
                           co_await storage_->Read(path, size - searched, searched));
  co_return end.size() == searched ? FindCopyOfTail(path, end) : std::nullopt;
}

Task<Status> Catalog::LearnFile(std::string path, uint64_t size, Bytes end) {
  KVFS_CO_ASSIGN_OR_RETURN(auto tail, co_await CompleteTail(path, size, std::move(end)));
  const auto known = files_.find(path);
  const bool was_searched = known != files_.end() && known->second.size() == size;
  if (tail.has_value() || was_searched || size % kPaddingUnit != 0) {
    co_return TakeTail(path, size, tail);
  }
  KVFS_CO_ASSIGN_OR_RETURN(tail, co_await ReadCopyOfTail(path, size));
  KVFS_CO_RETURN_IF_ERROR(TakeTail(path, size, tail));
  co_return tail.has_value() ? MarkDamaged(path) : Status::Ok();
}

Status Catalog::TakeTail(const std::string& path, uint64_t size, const std::optional<Bytes>& tail) {
  const auto known = files_.find(path);
  if (known != files_.end() && IsReliable(known->second)) {
    ++setbacks_;
    ++losses_;
  }
  if (!tail.has_value()) {
    if (known != files_.end() && known->second.size() == size) {
      return Status::Ok();
    }
    pb::KnownFile torn;
    torn.set_size(size);
    torn.set_seen_millis(clock_->WallNanos() / 1'000'000);
    torn.set_is_torn(true);
    return Put(path, std::move(torn));
  }
  KVFS_ASSIGN_OR_RETURN(const pb::Key* const key, keyring_->Accept(*KeyIdOf(path, *tail), path));
  Result<DataFile> file = key != nullptr ? OpenTail(path, size, *tail, *key)
                                         : Status::NotFound("the file's key is unknown");
  if (file.ok()) {
    are_packs_outdated_ |=
        !file->trailer.batch().packs().empty() || !file->trailer.batch().retired().empty();
    return Add(std::move(*file), size, *key);
  }
  refused_[path] = size;
  return Refuse(path, size, *KeyIdOf(path, *tail));
}

Status Catalog::Refuse(const std::string& path, uint64_t size, ByteView key_id) {
  KVFS_ASSIGN_OR_RETURN(const bool is_void, keyring_->IsOfFormerMember(key_id));
  const auto known = files_.find(path);
  if (!is_void) {
    return known == files_.end() ? Status::Ok() : Forget(path);
  }
  if (known != files_.end() && known->second.is_void()) {
    return Status::Ok();
  }
  pb::KnownFile file;
  file.set_size(size);
  file.set_is_void(true);
  return Put(path, std::move(file));
}

Status Catalog::ForgetUnlisted(const std::string& directory, const Listing& listing) {
  std::vector<std::string> gone;
  for (const auto& [path, file] : files_) {
    if (path.starts_with(directory) && !listing.contains(path)) {
      gone.push_back(path);
      setbacks_ += IsReliable(file) ? 1 : 0;
      losses_ += IsReliable(file) ? 1 : 0;
    }
  }
  for (const std::string& path : gone) {
    are_packs_outdated_ = true;
    KVFS_RETURN_IF_ERROR(Forget(path));
  }
  return Status::Ok();
}

Status Catalog::FollowBatches() {
  std::vector<std::string> retired;
  std::vector<std::string> damaged;
  for (const auto& [path, file] : files_) {
    retired.insert(retired.end(), file.batch().retired().begin(), file.batch().retired().end());
    damaged.insert(damaged.end(), file.batch().damaged().begin(), file.batch().damaged().end());
  }
  for (const std::string& path : retired) {
    KVFS_RETURN_IF_ERROR(MarkRetired(path));
  }
  for (const std::string& path : damaged) {
    KVFS_RETURN_IF_ERROR(MarkDamaged(path));
  }
  return Status::Ok();
}

Task<Status> Catalog::Refresh(bool lists_packs, bool follows_batches) {
  // The log first: a batch is written after its packs.
  for (const std::string directory : {kLogDirectory, kPacksDirectory}) {
    if (directory == kPacksDirectory && !lists_packs && !are_packs_outdated_) {
      co_return Status::Ok();
    }
    KVFS_CO_ASSIGN_OR_RETURN(const Listing listing, co_await List(directory));
    const Status learnt = co_await Learn(&listing);
    KVFS_CO_RETURN_IF_ERROR(learnt);
    if (follows_batches) {  // before the next, or a freed file would count as lost
      KVFS_CO_RETURN_IF_ERROR(FollowBatches());
    }
    KVFS_CO_RETURN_IF_ERROR(ForgetUnlisted(directory, listing));
  }
  are_packs_outdated_ = false;
  co_return Status::Ok();
}

// ---- For readers ----

Result<Catalog::Copies> Catalog::Locate(ByteView chunk) const {
  KVFS_ASSIGN_OR_RETURN(const auto entry, notes_->Get<pb::Locations>(Note::kChunk, chunk));
  Copies copies;
  const std::lock_guard lock(mutex_);
  for (const bool wants_reliable : {true, false}) {
    for (const Location& location : entry.locations()) {
      const auto file = files_.find(location.file());
      if (file != files_.end() && IsReadable(file->second) &&
          IsReliable(file->second) == wants_reliable) {
        copies.all.push_back(location);
        copies.is_reliable |= wants_reliable;
      }
    }
  }
  return copies;
}

std::optional<Bytes> Catalog::SealOf(const std::string& path) const {
  const std::lock_guard lock(mutex_);
  const auto file = files_.find(path);
  if (file == files_.end() || !IsReadable(file->second)) {
    return std::nullopt;
  }
  return file->second.file_key();
}

}  // namespace kvfs::journal::vault
