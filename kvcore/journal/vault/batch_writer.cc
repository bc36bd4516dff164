#include "kvcore/journal/vault/batch_writer.h"

#include <algorithm>
#include <utility>

namespace kvfs::journal::vault {

BatchWriter::BatchWriter(Archive* archive, env::NodeId self, uint64_t pack_bytes, bool has_twin)
    : archive_(archive), pack_bytes_(pack_bytes) {
  for (const auto& [path, file] : archive->catalog.files()) {
    if (file.writer() == self) {  // the clock may have been set back
      last_millis_ = std::max(last_millis_, file.millis());
    }
  }
  batch_.set_id(archive->random->Next() | 1);
  batch_.set_has_twin(has_twin);
}

DataFileBuilder& BatchWriter::BuilderOf(Copy* copy) {
  if (!copy->builder.has_value()) {
    copy->builder.emplace(archive_->keyring.writing_key(), archive_->random);
  }
  return *copy->builder;
}

Task<Status> BatchWriter::AddChunk(Bytes id, Bytes data) {
  BuilderOf(&first_).AddChunk(id, data);
  chunk_bytes_ += data.size();
  filling_.insert(std::move(id));
  if (BuilderOf(&first_).size() < pack_bytes_) {
    co_return Status::Ok();
  }
  co_return co_await Send(&first_, /*is_last=*/false);
}

Task<Status> BatchWriter::AddMessageTo(Copy* copy, Message kind, const Bytes* message) {
  pb::Item* const item =
      kind == Message::kPage ? copy->parts.add_pages() : copy->parts.add_replies();
  *item = BuilderOf(copy).AddMessage(*message);
  if (BuilderOf(copy).size() < pack_bytes_) {
    co_return Status::Ok();
  }
  co_return co_await Send(copy, /*is_last=*/false);
}

Task<Status> BatchWriter::AddMessage(Message kind, Bytes message) {
  const Status added = co_await AddMessageTo(&first_, kind, &message);
  if (!added.ok() || !batch_.has_twin()) {
    co_return added;
  }
  co_return co_await AddMessageTo(&twin_, kind, &message);
}

// Log files are replaced at a later checkpoint, and their chunks uploaded again.
Task<Status> BatchWriter::EndLargePack() {
  if (!first_.builder.has_value() || first_.builder->size() < pack_bytes_ / 4) {
    co_return Status::Ok();
  }
  co_return co_await Send(&first_, /*is_last=*/false);
}

Task<Status> BatchWriter::Commit() {
  Status sent = co_await Send(&first_, /*is_last=*/true);
  if (sent.ok() && batch_.has_twin()) {
    twin_.parts.mutable_packs()->MergeFrom(first_.parts.packs());  // the first log file is one
    sent = co_await Send(&twin_, /*is_last=*/true);
  }
  KVFS_CO_RETURN_IF_ERROR(sent);
  co_return co_await Drain();
}

Task<Status> BatchWriter::Send(Copy* copy, bool is_last) {
  const Status drained = co_await Drain();
  KVFS_CO_RETURN_IF_ERROR(drained);
  // The check follows the reading of all that is in the file, so nothing that was written after a
  // removal leaves under a key that the removed machine has.
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_current, archive_->keyring.IsPublished());
  if (!is_current) {
    co_return Status::Busy("the machines have changed during the upload");
  }
  std::optional<pb::Batch> batch;
  if (is_last) {
    batch.emplace(batch_).MergeFrom(copy->parts);
  }
  last_millis_ = std::max(last_millis_ + 1, archive_->NowMillis());
  Bytes content;
  DataFile file = BuilderOf(copy).Finish(last_millis_, std::move(batch), &content);
  for (auto* const items : {copy->parts.mutable_replies(), copy->parts.mutable_pages()}) {
    for (pb::Item& item : *items) {
      item.set_file(item.file().empty() ? file.path : item.file());
    }
  }
  copy->parts.add_packs(file.path);
  unlisted_.emplace(Sent{std::move(file), content.size(), BuilderOf(copy).key()});
  copy->builder.reset();
  sent_ = copy == &first_ ? std::exchange(filling_, {}) : std::set<Bytes>();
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
  // After a failed write, the page cache can show bytes that the disk will never have.
  if (created.code() == Code::kNoSpace || created.code() == Code::kIoError) {
    const Status deleted = co_await archive_->storage->Delete(sent.file.path);
    if (!deleted.ok()) {  // it is deleted later as a torn file
      KVFS_CO_RETURN_IF_ERROR(archive_->catalog.Distrust(sent.file.path, sent.size));
      co_return Status(created.code(),
                       created.message() + "; the written part stays: " + deleted.message());
    }
  }
  KVFS_CO_RETURN_IF_ERROR(created);
  co_return archive_->catalog.Add(std::move(sent.file), sent.size, sent.key);
}

}  // namespace kvfs::journal::vault
