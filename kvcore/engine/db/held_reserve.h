// HeldReserve: disk space that the store keeps allocated in the file RESERVE, where other programs
// cannot take it. It is also the FileSystem through which the engine works: an operation in the
// store's directory that finds the disk full gets a part of that space, and is repeated.
//
// Borrows `base`, and must outlive the files that it opens. Thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "kvcore/env/file_system.h"

namespace kvfs::engine {

class HeldReserve final : public env::FileSystem {
 public:
  // The reserve grows and shrinks by this much. Small, because a program that is still filling the
  // disk takes what the engine has not used.
  static constexpr uint64_t kStepBytes = 4U << 20;

  // Takes over what an earlier process has held. Requires the directory's lock.
  static Result<std::unique_ptr<HeldReserve>> Open(env::FileSystem* base, std::string directory);

  // Holds `bytes` from now on. What the disk has no room for is taken when files are deleted, or
  // at the next call; that is no error.
  Status Hold(uint64_t bytes);
  // Calls `attempt`, which returns a Status or a Result, until it has room or nothing is held.
  template <typename Attempt>
  auto WithRoom(const Attempt& attempt) {
    auto outcome = attempt();
    while (CodeOf(outcome) == Code::kNoSpace && ReleaseStep()) {
      outcome = attempt();
    }
    return outcome;
  }

  Result<std::unique_ptr<env::WritableFile>> OpenWritable(const std::string& path,
                                                          Create create) override;
  Status Rename(const std::string& from, const std::string& to) override;
  Status Unlink(const std::string& path) override;

  Result<std::unique_ptr<env::RandomAccessFile>> OpenRandomAccess(
      const std::string& path) override {
    return base_->OpenRandomAccess(path);
  }
  Status CreateDirectory(const std::string& path) override { return base_->CreateDirectory(path); }
  Status SyncDirectory(const std::string& path) override { return base_->SyncDirectory(path); }
  Result<std::vector<std::string>> List(const std::string& path) override {
    return base_->List(path);
  }
  Status Link(const std::string& from, const std::string& to) override {
    return base_->Link(from, to);
  }
  Status RemoveDirectory(const std::string& path) override { return base_->RemoveDirectory(path); }
  Result<bool> Exists(const std::string& path) override { return base_->Exists(path); }
  Result<uint64_t> FileSize(const std::string& path) override { return base_->FileSize(path); }
  Result<Bytes> FileIdentity(const std::string& path) override { return base_->FileIdentity(path); }
  Result<env::SpaceInfo> Space(const std::string& path) override { return base_->Space(path); }
  Result<std::unique_ptr<env::FileLock>> LockFile(const std::string& path,
                                                  ByteView holder) override {
    return base_->LockFile(path, holder);
  }

 private:
  HeldReserve(env::FileSystem* base, std::string directory)
      : base_(base), directory_(std::move(directory)), path_(directory_ + "/RESERVE") {}

  static Code CodeOf(const Status& status) { return status.code(); }
  template <typename T>
  static Code CodeOf(const Result<T>& result) {
    return result.status().code();
  }

  // False for the files of a checkpoint, which are not worth the reserve.
  bool IsInStore(const std::string& path) const;
  // Returns false if nothing could be released.
  bool ReleaseStep();
  Status Grow();                 // requires mutex_
  Status Resize(uint64_t size);  // requires mutex_

  env::FileSystem* const base_;
  const std::string directory_;
  const std::string path_;
  std::mutex mutex_;                         // guards the rest
  std::unique_ptr<env::WritableFile> file_;  // null until it exists
  uint64_t held_ = 0;                        // its size
  uint64_t wanted_ = 0;
};

}  // namespace kvfs::engine
