#include "kvcore/engine/db/held_reserve.h"

#include <algorithm>
#include <utility>

namespace kvfs::engine {
namespace {

class FileWithReserve final : public env::WritableFile {
 public:
  FileWithReserve(std::unique_ptr<env::WritableFile> file, HeldReserve* reserve)
      : file_(std::move(file)), reserve_(reserve) {}

  Status WriteAt(uint64_t offset, ByteView data) override {
    return reserve_->WithRoom([&] { return file_->WriteAt(offset, data); });
  }
  Status Reserve(uint64_t size) override {
    return reserve_->WithRoom([&] { return file_->Reserve(size); });
  }
  // Never repeated: after a failed sync, a second one can succeed and write nothing.
  Status Sync() override { return file_->Sync(); }
  void StartWriteback(uint64_t offset, uint64_t size) override {
    file_->StartWriteback(offset, size);
  }
  Status Truncate(uint64_t size) override { return file_->Truncate(size); }
  Status Close() override { return file_->Close(); }

 private:
  const std::unique_ptr<env::WritableFile> file_;
  HeldReserve* const reserve_;
};

Status UnlessFull(Status status) {
  return status.code() == Code::kNoSpace ? Status::Ok() : std::move(status);
}

}  // namespace

Result<std::unique_ptr<HeldReserve>> HeldReserve::Open(env::FileSystem* base,
                                                       std::string directory) {
  std::unique_ptr<HeldReserve> reserve(new HeldReserve(base, std::move(directory)));
  KVFS_ASSIGN_OR_RETURN(const bool exists, base->Exists(reserve->path_));
  if (exists) {
    KVFS_ASSIGN_OR_RETURN(reserve->held_, base->FileSize(reserve->path_));
    KVFS_ASSIGN_OR_RETURN(reserve->file_, base->OpenWritable(reserve->path_, Create::kKeep));
    // In a copy of the directory the file may be sparse.
    KVFS_RETURN_IF_ERROR(UnlessFull(reserve->file_->Reserve(reserve->held_)));
  }
  return reserve;
}

Status HeldReserve::Hold(uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  wanted_ = bytes;
  return UnlessFull(held_ > wanted_ ? Resize(wanted_) : Grow());
}

Status HeldReserve::Grow() {
  if (held_ >= wanted_) {
    return Status::Ok();
  }
  // The last step or two stay free, for the daemon's files beside the store.
  KVFS_ASSIGN_OR_RETURN(const env::SpaceInfo disk, base_->Space(directory_));
  const uint64_t steps = disk.available_bytes / kStepBytes;
  if (steps < 2) {
    return Status::Ok();
  }
  if (file_ == nullptr) {
    KVFS_ASSIGN_OR_RETURN(file_, base_->OpenWritable(path_, Create::kKeep));
  }
  const uint64_t size = std::min(wanted_, held_ + (steps - 1) * kStepBytes);
  KVFS_RETURN_IF_ERROR(file_->Reserve(size));
  return Resize(size);
}

Status HeldReserve::Resize(uint64_t size) {
  KVFS_RETURN_IF_ERROR(file_->Truncate(size));
  held_ = size;
  return Status::Ok();
}

bool HeldReserve::ReleaseStep() {
  const std::lock_guard lock(mutex_);
  return held_ > 0 && Resize(held_ - std::min(held_, kStepBytes)).ok();
}

bool HeldReserve::IsInStore(const std::string& path) const {
  return path.starts_with(directory_) && path.rfind('/') == directory_.size();
}

Result<std::unique_ptr<env::WritableFile>> HeldReserve::OpenWritable(const std::string& path,
                                                                     Create create) {
  const auto open = [&] { return base_->OpenWritable(path, create); };
  if (!IsInStore(path)) {
    return open();
  }
  KVFS_ASSIGN_OR_RETURN(auto file, WithRoom(open));
  return std::unique_ptr<env::WritableFile>(
      std::make_unique<FileWithReserve>(std::move(file), this));
}

Status HeldReserve::Rename(const std::string& from, const std::string& to) {
  const auto rename = [&] { return base_->Rename(from, to); };
  return IsInStore(to) ? WithRoom(rename) : rename();
}

// Refills at once, before another program takes the space.
Status HeldReserve::Unlink(const std::string& path) {
  KVFS_RETURN_IF_ERROR(base_->Unlink(path));
  const std::lock_guard lock(mutex_);
  (void)Grow();  // the next Hold() tries again, and reports a failure
  return Status::Ok();
}

}  // namespace kvfs::engine
