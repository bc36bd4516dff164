#include "kvcore/journal/vault/batch_writer.h"

#include <algorithm>
#include <utility>

namespace kvfs::journal::vault {

BatchWriter::BatchWriter(Archive* archive, env::NodeId self, uint64_t pack_bytes)
    : archive_(archive), pack_bytes_(pack_bytes) {
  for (const auto& [path, file] : archive->catalog.files()) {
    if (file.writer() == self) {  // the clock may have been set back
      last_millis_ = std::max(last_millis_, file.millis());
    }
  }
  batch_.set_id(archive->random->Next() | 1);
}

DataFileBuilder& BatchWriter::builder() {
  if (!builder_.has_value()) {
    builder_.emplace(archive_->keyring.writing_key(), archive_->random);
  }
  return *builder_;
}

Task<Status> BatchWriter::AddChunk(Bytes id, Bytes data) {
  builder().AddChunk(id, data);
  chunk_bytes_ += data.size();
  filling_.insert(std::move(id));
  if (builder().size() < pack_bytes_) {
    co_return Status::Ok();
  }
  co_return co_await Send(std::nullopt);
}

Task<Status> BatchWriter::AddMessage(Bytes message,
                                     google::protobuf::RepeatedPtrField<pb::Item>* items) {
  *items->Add() = builder().AddMessage(message);
  if (builder().size() < pack_bytes_) {
    co_return Status::Ok();
  }
  co_return co_await Send(std::nullopt);
}

// Log files are all replaced at the next checkpoint, and their chunks uploaded again.
Task<Status> BatchWriter::EndLargePack() {
  if (!builder_.has_value() || builder_->size() < pack_bytes_ / 4) {
    co_return Status::Ok();
  }
  co_return co_await Send(std::nullopt);
}

Task<Status> BatchWriter::Commit() {
  const Status sent = co_await Send(batch_);
  KVFS_CO_RETURN_IF_ERROR(sent);
  co_return co_await Drain();
}

Task<Status> BatchWriter::Send(std::optional<pb::Batch> batch) {
  const Status drained = co_await Drain();
  KVFS_CO_RETURN_IF_ERROR(drained);
  // The check follows the reading of all that is in the file, so nothing that was written after a
  // removal leaves under a key that the removed machine has.
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_current, archive_->keyring.IsPublished());
  if (!is_current) {
    co_return Status::Busy("the machines have changed during the upload");
  }
  last_millis_ = std::max(last_millis_ + 1, archive_->NowMillis());
  Bytes content;
  DataFile file = builder().Finish(last_millis_, std::move(batch), &content);
  for (auto* const items : {batch_.mutable_replies(), batch_.mutable_pages()}) {
    for (pb::Item& item : *items) {
      item.set_file(item.file().empty() ? file.path : item.file());
    }
  }
  batch_.add_packs(file.path);
  unlisted_.emplace(Sent{std::move(file), content.size(), builder().key()});
  builder_.reset();
  sent_ = std::exchange(filling_, {});
  sending_.emplace(archive_->storage->Create(unlisted_->file.path, std::move(content)));
  co_return Status::Ok();
}

Task<Status> BatchWriter::Drain() {
  if (!sending_.has_value()) {
    co_return Status::Ok();
  }
  Task<Status> sending = std::move(*sending_);
  sending_.reset();
  const Status created = co_await sending;
  Sent sent = std::move(*unlisted_);
  if (created.code() == Code::kNoSpace) {
    const Status deleted = co_await archive_->storage->Delete(sent.file.path);
    if (!deleted.ok()) {  // the part is deleted later as a torn file
      co_return Status::NoSpace(created.message() +
                                "; the written part stays: " + deleted.message());
    }
  }
  KVFS_CO_RETURN_IF_ERROR(created);
  co_return archive_->catalog.Add(std::move(sent.file), sent.size, sent.key);
}

}  // namespace kvfs::journal::vault
