#include "kvcore/node/store/engine_local_store.h"

#include <cassert>
#include <utility>

namespace kvfs::node {
namespace {

using engine::BlobPointer;
using replication::StoreWrite;

// Large values of a synced batch that together are no larger go into the log itself.
constexpr uint64_t kInlineBytes = 64u << 10;

// What is staged begins with one of these: then follows the pointer, or the value itself, which is
// for the log.
constexpr char kStagedBlob = 'b';
constexpr char kStagedValue = 'v';

// REQUIRES: from StageLarge, and a blob.
BlobPointer StagedPointer(ByteView staged) {
  BlobPointer pointer;
  staged.remove_prefix(1);
  const bool decoded = DecodeBlobPointer(&staged, &pointer);
  assert(decoded);
  (void)decoded;
  return pointer;
}

uint64_t LargeBytes(const std::vector<StoreWrite>& writes) {
  uint64_t bytes = 0;
  for (const StoreWrite& write : writes) {
    bytes += write.large.size();
  }
  return bytes;
}

// At most, to within the rest of a long length.
size_t EncodedBytes(const std::vector<StoreWrite>& writes, bool inline_large) {
  constexpr size_t kAround = 8;  // tag and lengths
  size_t bytes = 0;
  for (const StoreWrite& write : writes) {
    bytes += kAround + write.key.size() + write.value.size();
    bytes += inline_large ? write.large.size() : 0;
  }
  return bytes;
}

}  // namespace

class EngineLocalStore::Scanner final : public replication::StoreIterator {
 public:
  Scanner(EngineLocalStore* store, std::unique_ptr<engine::Iterator> iterator)
      : store_(store), iterator_(std::move(iterator)) {
    iterator_->SeekToFirst();
    store_->RecordIfDamage(iterator_->status());
  }
  bool Valid() const override { return iterator_->Valid(); }
  void Next() override {
    const bool has_failed_at_value = !iterator_->status().ok();
    iterator_->Next();
    if (!iterator_->Valid() && !has_failed_at_value) {
      store_->RecordIfDamage(iterator_->status());
    }
  }
  ByteView key() const override { return iterator_->key(); }
  ByteView value() const override { return iterator_->value(); }
  Status status() const override { return iterator_->status(); }

 private:
  EngineLocalStore* const store_;
  const std::unique_ptr<engine::Iterator> iterator_;
};

Status EngineLocalStore::key_damage() const {
  const std::lock_guard lock(mutex_);
  return key_damage_;
}

void EngineLocalStore::RecordIfDamage(const Status& status) {
  if (status.code() == Code::kCorruption) {
    const std::lock_guard lock(mutex_);
    if (key_damage_.ok()) {
      key_damage_ = status;
      env::Job(jobs_, damage_job_).Report(key_damage_, 0);
    }
  }
}

void EngineLocalStore::ReportDamageTo(env::JobBoard* jobs, env::JobKind kind) {
  const std::lock_guard lock(mutex_);
  jobs_ = jobs;
  damage_job_ = kind;
  if (!key_damage_.ok()) {
    env::Job(jobs_, damage_job_).Report(key_damage_, 0);
  }
}

Result<BlobPointer> EngineLocalStore::FindBlob(ByteView key) {
  Result<BlobPointer> pointer = db_->GetBlobPointer(key);
  RecordIfDamage(pointer.status());
  return pointer;
}

Result<Bytes> EngineLocalStore::Get(ByteView key) {
  Result<Bytes> value = db_->Get(key);
  if (value.status().code() == Code::kCorruption) {
    (void)FindBlob(key).ok();
  }
  return value;
}

Result<Bytes> EngineLocalStore::StageLarge(ByteView value) {
  Bytes staged;
  if (value.size() <= kInlineBytes && db_->SyncsOften()) {
    staged.reserve(1 + value.size());
    staged += kStagedValue;
    staged.append(value);
    return staged;
  }
  KVFS_ASSIGN_OR_RETURN(const BlobPointer pointer, db_->PutBlob(value));
  staged += kStagedBlob;
  EncodeBlobPointer(pointer, &staged);
  return staged;
}

void EngineLocalStore::Unstage(ByteView staged) {
  if (staged.front() == kStagedBlob) {
    db_->ForgetBlob(StagedPointer(staged));
  }
}

Result<replication::Position> EngineLocalStore::Apply(std::vector<StoreWrite> writes,
                                                      const replication::ApplyOptions& options) {
  const uint64_t large_bytes = LargeBytes(writes);
  const bool inline_large = options.will_sync && large_bytes <= kInlineBytes;
  // For all at once: a batch that failed halfway would fill the reserve with garbage.
  if (options.may_use_reserve && large_bytes > 0) {
    KVFS_RETURN_IF_ERROR(db_->CheckRoomInReserve(large_bytes));
  }
  engine::WriteBatch batch;
  batch.Reserve(EncodedBytes(writes, inline_large));
  std::vector<BlobPointer> own;  // blobs written here
  const auto fill = [&]() -> Status {
    for (const StoreWrite& write : writes) {
      switch (write.kind) {
        case StoreWrite::Kind::kPut:
          batch.Put(write.key, write.value);
          break;
        case StoreWrite::Kind::kPutLarge:
          if (inline_large) {
            batch.Put(write.key, write.large);
          } else {
            KVFS_ASSIGN_OR_RETURN(const BlobPointer pointer,
                                  db_->PutBlob(write.large, options.may_use_reserve));
            own.push_back(pointer);
            batch.PutBlob(write.key, pointer);
          }
          break;
        case StoreWrite::Kind::kPutStaged:
          if (write.value.front() == kStagedBlob) {
            batch.PutBlob(write.key, StagedPointer(write.value));
          } else {
            batch.Put(write.key, ByteView(write.value).substr(1));
          }
          break;
        case StoreWrite::Kind::kDelete:
          batch.Delete(write.key);
          break;
        case StoreWrite::Kind::kDeleteLarge: {
          const Result<BlobPointer> pointer = FindBlob(write.key);
          if (pointer.ok()) {
            batch.DeleteBlob(write.key, *pointer);
            break;
          }
          if (pointer.status().code() != Code::kNotFound) {
            return pointer.status();
          }
          KVFS_ASSIGN_OR_RETURN(const bool there, Contains(write.key));
          if (there) {
            batch.Delete(write.key);
          }
          break;
        }
      }
    }
    return Status::Ok();
  };
  Status filled = fill();
  Result<replication::Position> written = replication::Position{0};
  if (filled.ok()) {
    if (options.may_use_reserve) {
      batch.AllowReserve();
    }
    if (batch.Empty()) {
      return db_->LastPosition();
    }
    written = db_->Write(batch);
    filled = written.status();
  }
  if (!filled.ok()) {
    for (const BlobPointer& pointer : own) {
      db_->ForgetBlob(pointer);
    }
    return filled;
  }
  return written;
}

Result<bool> EngineLocalStore::Contains(ByteView key) {
  const Result<ValueSize> size = SizeOf(key);
  if (size.ok()) {
    return true;
  }
  if (size.status().code() == Code::kNotFound) {
    return false;
  }
  return size.status();
}

Result<replication::LocalStore::ValueSize> EngineLocalStore::SizeOf(ByteView key) {
  const Result<BlobPointer> pointer = FindBlob(key);
  if (pointer.ok()) {
    return ValueSize{pointer->raw_size, pointer->stored_size};
  }
  if (pointer.status().code() != Code::kNotFound) {
    return pointer.status();
  }
  KVFS_ASSIGN_OR_RETURN(const Bytes value, db_->Get(key));  // inline, so not large
  return ValueSize{value.size(), value.size()};
}

std::unique_ptr<replication::StoreIterator> EngineLocalStore::Scan(ByteView begin, ByteView end) {
  engine::ReadOptions options;
  options.lower_bound = Bytes(begin);
  options.upper_bound = Bytes(end);
  return std::make_unique<Scanner>(this, db_->NewIterator(options));
}

Result<replication::LocalStore::Space> EngineLocalStore::GetSpace() {
  KVFS_ASSIGN_OR_RETURN(const env::SpaceInfo space, db_->GetSpace());
  return Space{space.total_bytes, space.available_bytes};
}

}  // namespace kvfs::node
