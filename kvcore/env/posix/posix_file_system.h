// PosixFileSystem: the machine's file system. Thread-safe. Files
// are created with mode 0600 and directories with 0700, because what the store
// holds is subject to permissions that the host cannot enforce.
#pragma once

#include "kvcore/env/file_system.h"
#include "kvcore/env/posix/direct_reader.h"

namespace kvfs::env::posix {

class PosixFileSystem final : public FileSystem {
 public:
  Result<std::unique_ptr<WritableFile>> OpenWritable(const std::string& path,
                                                     Create create) override;
  Result<std::unique_ptr<RandomAccessFile>> OpenRandomAccess(const std::string& path) override;
  Status CreateDirectory(const std::string& path) override;
  Status SyncDirectory(const std::string& path) override;
  Result<std::vector<std::string>> List(const std::string& path) override;
  Status Rename(const std::string& from, const std::string& to) override;
  Status Link(const std::string& from, const std::string& to) override;
  Status Unlink(const std::string& path) override;
  Status RemoveDirectory(const std::string& path) override;
  Result<bool> Exists(const std::string& path) override;
  Result<uint64_t> FileSize(const std::string& path) override;
  Result<Bytes> FileIdentity(const std::string& path) override;
  Result<SpaceInfo> Space(const std::string& path) override;
  Result<std::unique_ptr<FileLock>> LockFile(const std::string& path, ByteView holder) override;

 private:
  const std::shared_ptr<DirectReader> direct_ = std::make_shared<DirectReader>();
};

}  // namespace kvfs::env::posix
