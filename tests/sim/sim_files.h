// SimFiles: file operations by path on a Vfs, as a program would do them. Paths are relative to the
// root, such as "dir/file". Single-threaded.
#pragma once

#include <set>
#include <string>

#include "fs/mount/vfs.h"

namespace kvfs::sim {

class SimFiles {
 public:
  explicit SimFiles(fs::Vfs* vfs) : vfs_(vfs) {}

  Task<fs::FsResult<fs::Ino>> Find(std::string path);
  Task<fs::FsResult<Bytes>> Read(std::string path);
  Task<fs::FsResult<std::set<std::string>>> List(std::string path);

  // Creates or replaces the file's content.
  Task<fs::Errno> Write(std::string path, Bytes content);
  // Creates the file if need be, and keeps the rest of its content.
  Task<fs::Errno> WriteAt(std::string path, uint64_t offset, Bytes data);
  Task<fs::Errno> Append(std::string path, Bytes data);
  Task<fs::Errno> MakeDirectory(std::string path);
  Task<fs::Errno> RemoveDirectory(std::string path);
  Task<fs::Errno> Unlink(std::string path);
  Task<fs::Errno> Rename(std::string from, std::string to);
  Task<fs::Errno> Link(std::string from, std::string to);
  Task<fs::Errno> Chmod(std::string path, uint32_t mode);
  Task<fs::Errno> Sync();

 private:
  Task<fs::Errno> WriteWith(std::string path, int flags, uint64_t offset, Bytes data);

  fs::Vfs* const vfs_;
};

}  // namespace kvfs::sim
