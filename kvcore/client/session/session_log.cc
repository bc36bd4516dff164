#include "kvcore/client/session/session_log.h"

#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/base/crc32c.h"

namespace kvfs::client {
namespace {

Bytes Encode(const SessionRecord& record, uint32_t cluster) {
  Bytes payload;
  PutLengthPrefixed(&payload, record.pk);
  PutVarint64(&payload, record.holder);
  PutFixed64(&payload, record.write.session);
  PutVarint64(&payload, record.write.sequence);
  PutVarint64(&payload, record.written.epoch.number);
  PutVarint64(&payload, record.written.epoch.node);
  PutVarint64(&payload, record.written.seq);
  Bytes encoded;
  PutFixed32(&encoded, crc32c::Mask(crc32c::Extend(cluster, payload)));
  PutLengthPrefixed(&encoded, payload);
  return encoded;
}

bool Decode(ByteView* in, uint32_t cluster, SessionRecord* record) {
  uint32_t checksum = 0;
  ByteView payload;
  ByteView pk;
  const bool is_intact = GetFixed32(in, &checksum) && GetLengthPrefixed(in, &payload) &&
                         crc32c::Unmask(checksum) == crc32c::Extend(cluster, payload) &&
                         GetLengthPrefixed(&payload, &pk) &&
                         GetVarint64(&payload, &record->holder) &&
                         GetFixed64(&payload, &record->write.session) &&
                         GetVarint64(&payload, &record->write.sequence) &&
                         GetVarint64(&payload, &record->written.epoch.number) &&
                         GetVarint64(&payload, &record->written.epoch.node) &&
                         GetVarint64(&payload, &record->written.seq);
  record->pk = Bytes(pk);
  return is_intact;
}

}  // namespace

Status SessionLog::SyncJob::Run() const {
  if (file == nullptr) {
    return Status::Ok();
  }
  KVFS_RETURN_IF_ERROR(file->Sync());
  return files->SyncDirectory(directory);
}

SessionLog::SessionLog(env::FileSystem* files, std::string directory, uint32_t cluster,
                       const char* name)
    : files_(files),
      directory_(std::move(directory)),
      path_(directory_ + "/" + name),
      cluster_(cluster) {}

Result<std::vector<SessionRecord>> SessionLog::Load() {
  std::vector<SessionRecord> records;
  const auto content = files_->ReadFile(path_);
  if (content.status().code() == Code::kNotFound) {
    return records;
  }
  KVFS_RETURN_IF_ERROR(content.status());
  ByteView rest = *content;
  for (SessionRecord record; Decode(&rest, cluster_, &record);) {
    records.push_back(record);
    size_ = content->size() - rest.size();
  }
  records_ = records.size();
  return records;
}

Status SessionLog::Append(const SessionRecord& record) {
  if (file_ == nullptr) {
    KVFS_ASSIGN_OR_RETURN(auto file, files_->OpenWritable(path_, env::FileSystem::Create::kKeep));
    KVFS_RETURN_IF_ERROR(file->Truncate(size_));  // drops a torn tail
    file_ = std::move(file);
  }
  const Bytes encoded = Encode(record, cluster_);
  KVFS_RETURN_IF_ERROR(file_->WriteAt(size_, encoded));
  size_ += encoded.size();
  ++records_;
  return Status::Ok();
}

Status SessionLog::Rewrite(const std::vector<SessionRecord>& records) {
  Bytes content;
  for (const SessionRecord& record : records) {
    content += Encode(record, cluster_);
  }
  if (!content.empty()) {
    KVFS_RETURN_IF_ERROR(files_->WriteFileAtomically(directory_, kSessionLogName, content));
  } else if (Status removed = files_->Unlink(path_); removed.code() != Code::kNotFound) {
    KVFS_RETURN_IF_ERROR(removed);
  }
  file_.reset();
  size_ = content.size();
  records_ = records.size();
  return Status::Ok();
}

}  // namespace kvfs::client
