#include "tests/sim/sim_files.h"

#include <fcntl.h>

#include "fs/files/content_reader.h"

namespace kvfs::sim {
namespace {

const fs::Credentials kFileOwner{.uid = 1000, .gid = 1000, .umask = 022, .pid = 1};
constexpr uint64_t kLargestFileBytes = 32U << 20;

std::string ParentOf(const std::string& path) {
  const size_t slash = path.rfind('/');
  return slash == std::string::npos ? "" : path.substr(0, slash);
}

std::string NameOf(const std::string& path) { return path.substr(path.rfind('/') + 1); }

}  // namespace

Task<fs::FsResult<fs::Ino>> SimFiles::Find(std::string path) {
  fs::Ino ino = fs::kRootIno;
  for (size_t begin = 0; begin < path.size();) {
    const size_t end = std::min(path.find('/', begin), path.size());
    const auto found = co_await vfs_->Lookup(ino, path.substr(begin, end - begin));
    if (!found.ok()) {
      co_return found.error();
    }
    ino = found->attr.ino;
    begin = end + 1;
  }
  co_return ino;
}

Task<fs::FsResult<Bytes>> SimFiles::Read(std::string path) {
  auto ino = co_await Find(path);
  if (!ino.ok()) {
    co_return ino.error();
  }
  auto opened = co_await vfs_->Open(*ino, O_RDONLY);
  // The file was replaced since the lookup. The kernel then walks the path once more.
  if (!opened.ok() && opened.error() == fs::Errno(ESTALE)) {
    ino = co_await Find(std::move(path));
    if (!ino.ok()) {
      co_return ino.error();
    }
    opened = co_await vfs_->Open(*ino, O_RDONLY, fs::PathAttempt::kRepeated);
  }
  if (!opened.ok()) {
    co_return opened.error();
  }
  const auto pieces = co_await vfs_->Read(*ino, opened->handle, 0, kLargestFileBytes);
  (void)(co_await vfs_->Release(*ino, opened->handle)).ok();
  if (!pieces.ok()) {
    co_return pieces.error();
  }
  co_return fs::JoinPieces(*pieces);
}

Task<fs::FsResult<std::set<std::string>>> SimFiles::List(std::string path) {
  const auto ino = co_await Find(std::move(path));
  if (!ino.ok()) {
    co_return ino.error();
  }
  const auto handle = co_await vfs_->OpenDirectory(*ino);
  if (!handle.ok()) {
    co_return handle.error();
  }
  std::set<std::string> names;
  const fs::DirSink add = [&names](const fs::DirEntry& entry, const fs::Attr*) {
    if (entry.name != "." && entry.name != "..") {
      names.emplace(entry.name);
    }
    return true;
  };
  const fs::Errno listed = co_await vfs_->ReadDirectory(*ino, *handle, 0, false, add);
  (void)(co_await vfs_->ReleaseDirectory(*ino, *handle)).ok();
  if (!listed.ok()) {
    co_return listed;
  }
  co_return names;
}

Task<fs::Errno> SimFiles::WriteWith(std::string path, int flags, uint64_t offset, Bytes data) {
  const auto parent = co_await Find(ParentOf(path));
  if (!parent.ok()) {
    co_return parent.error();
  }
  const auto opened = co_await vfs_->CreateFile(*parent, NameOf(path), 0644, flags, kFileOwner);
  if (!opened.ok()) {
    co_return opened.error();
  }
  const fs::Ino ino = opened->attr.ino;
  const fs::WriteOptions options{.append = (flags & O_APPEND) != 0};
  const auto written =
      co_await vfs_->Write(ino, opened->open.handle, offset, std::move(data), options);
  const fs::Errno flushed = co_await vfs_->Flush(ino, opened->open.handle);
  (void)(co_await vfs_->Release(ino, opened->open.handle)).ok();
  co_return written.ok() ? flushed : written.error();
}

Task<fs::Errno> SimFiles::Write(std::string path, Bytes content) {
  return WriteWith(std::move(path), O_RDWR | O_TRUNC, 0, std::move(content));
}

Task<fs::Errno> SimFiles::WriteAt(std::string path, uint64_t offset, Bytes data) {
  return WriteWith(std::move(path), O_RDWR, offset, std::move(data));
}

Task<fs::Errno> SimFiles::Append(std::string path, Bytes data) {
  return WriteWith(std::move(path), O_RDWR | O_APPEND, 0, std::move(data));
}

Task<fs::Errno> SimFiles::MakeDirectory(std::string path) {
  const auto parent = co_await Find(ParentOf(path));
  if (!parent.ok()) {
    co_return parent.error();
  }
  const auto made = co_await vfs_->MakeDirectory(*parent, NameOf(path), 0755, kFileOwner);
  co_return made.ok() ? fs::Errno() : made.error();
}

Task<fs::Errno> SimFiles::RemoveDirectory(std::string path) {
  const auto parent = co_await Find(ParentOf(path));
  if (!parent.ok()) {
    co_return parent.error();
  }
  co_return co_await vfs_->RemoveDirectory(*parent, NameOf(path), fs::PathAttempt::kRepeated);
}

Task<fs::Errno> SimFiles::Unlink(std::string path) {
  const auto parent = co_await Find(ParentOf(path));
  if (!parent.ok()) {
    co_return parent.error();
  }
  co_return co_await vfs_->Unlink(*parent, NameOf(path), fs::PathAttempt::kRepeated);
}

Task<fs::Errno> SimFiles::Rename(std::string from, std::string to) {
  const auto source = co_await Find(ParentOf(from));
  const auto target = co_await Find(ParentOf(to));
  if (!source.ok() || !target.ok()) {
    co_return source.ok() ? target.error() : source.error();
  }
  co_return co_await vfs_->Rename(*source, NameOf(from), *target, NameOf(to),
                                  fs::RenameMode::kReplace, fs::PathAttempt::kRepeated);
}

Task<fs::Errno> SimFiles::Link(std::string from, std::string to) {
  KVFS_CO_ASSIGN_OR_RETURN(const fs::Ino file, co_await Find(std::move(from)));
  KVFS_CO_ASSIGN_OR_RETURN(const fs::Ino parent, co_await Find(ParentOf(to)));
  const auto linked = co_await vfs_->Link(file, parent, NameOf(to));
  co_return linked.ok() ? fs::Errno() : linked.error();
}

Task<fs::Errno> SimFiles::Chmod(std::string path, uint32_t mode) {
  KVFS_CO_ASSIGN_OR_RETURN(const fs::Ino ino, co_await Find(std::move(path)));
  fs::SetAttrRequest request;
  request.set_mode = true;
  request.mode = mode;
  const auto changed = co_await vfs_->SetAttr(ino, request, kFileOwner);
  co_return changed.ok() ? fs::Errno() : changed.error();
}

Task<fs::Errno> SimFiles::Sync() { return vfs_->FsyncDirectory(fs::kRootIno); }

}  // namespace kvfs::sim
