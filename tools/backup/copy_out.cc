#include "tools/backup/copy_out.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <map>
#include <utility>

#include "tools/backup/posix_sink.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

Status CopyError(int error, const std::string& verb) {
  if (error == EEXIST) {
    return Status::AlreadyExists("another file is in the way");
  }
  return error == 0 ? Status::Ok() : ErrnoStatus("cannot " + verb + " it", error);
}

class OutwardCopier {
 public:
  OutwardCopier(const CopyOutRequest* request, Source* source)
      : request_(*request), source_(source) {}

  // `directory` is -1 in a dry run if it does not exist.
  void Copy(const Source::File& file, int directory, const std::string& name) {
    struct stat there{};
    const bool exists = fstatat(directory, name.c_str(), &there, AT_SYMLINK_NOFOLLOW) == 0;
    const bool is_directory = S_ISDIR(file.entry.mode());
    Status done;
    if (exists && !(is_directory && S_ISDIR(there.st_mode))) {
      done = CopyError(EEXIST, "create");
    } else if (is_directory) {
      done = CopyDirectory(file, directory, name, exists);
    } else if (!request_.is_dry_run) {
      done = CopyFile(file, directory, name);
    }
    if (!done.ok() || !is_directory) {
      request_.report(file, request_.target + file.path, done);
    }
  }

 private:
  // Returns the name under which the entry has been made.
  std::string FirstName(const Source::File& file, const std::string& name) const {
    const bool is_local_name = file.entry.is_local() || (file.is_local && file.path.empty());
    return is_local_name ? request_.local_staging_name : name;
  }

  static Status GiveName(int directory, const std::string& first, const std::string& name) {
    if (first == name || renameat(directory, first.c_str(), directory, name.c_str()) == 0) {
      return Status::Ok();
    }
    return CopyError(errno, "create");
  }

  static Status SetAttributes(const Source::File& file, int directory, const std::string& name) {
    posix_sink::Refusals refusals;
    KVFS_RETURN_IF_ERROR(CopyError(
        posix_sink::SetRights(directory, name, file.entry, posix_sink::Xattrs::kExact, &refusals),
        "set the attributes of"));
    KVFS_RETURN_IF_ERROR(CopyError(posix_sink::SetTimes(directory, name, file.entry, &refusals),
                                   "set the times of"));
    return refusals.ToStatus("it");
  }

  Status CopyDirectory(const Source::File& file, int directory, const std::string& name,
                       bool exists) {
    KVFS_ASSIGN_OR_RETURN(const std::vector<Source::File> children, source_->List(file));
    const bool makes = !exists && !request_.is_dry_run;
    if (makes) {
      const std::string first = FirstName(file, name);
      UniqueFd unused;
      KVFS_RETURN_IF_ERROR(
          CopyError(posix_sink::Create(directory, first, file.entry, &unused), "create"));
      KVFS_RETURN_IF_ERROR(GiveName(directory, first, name));
    }
    const UniqueFd opened(
        openat(directory, name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (opened.get() < 0 && (exists || makes)) {
      return CopyError(errno, "open");
    }
    if (!exists) {
      request_.report(file, request_.target + file.path, Status::Ok());
    }
    for (const Source::File& child : children) {
      Copy(child, opened.get(), child.entry.name());
    }
    return makes ? SetAttributes(file, directory, name) : Status::Ok();
  }

  Status WriteContent(const Source::File& file, UniqueFd out) {
    for (uint64_t offset = 0; offset < file.entry.size();) {
      KVFS_ASSIGN_OR_RETURN(const Source::Piece piece, source_->Read(file, offset));
      if (piece.bytes.empty()) {
        break;
      }
      KVFS_RETURN_IF_ERROR(
          CopyError(posix_sink::Write(out.get(), piece.offset, piece.bytes), "write"));
      offset = piece.offset + piece.bytes.size();
    }
    return CopyError(posix_sink::Close(std::move(out), file.entry.size()), "write");
  }

  Status CopyFile(const Source::File& file, int directory, const std::string& name) {
    const std::pair identity(file.is_local, file.ino);
    if (const auto link = linked_.find(identity);
        link != linked_.end() &&
        linkat(AT_FDCWD, link->second.c_str(), directory, name.c_str(), 0) == 0) {
      return Status::Ok();  // else the name gets a copy of its own
    }
    const std::string first = FirstName(file, name);
    UniqueFd out;
    KVFS_RETURN_IF_ERROR(
        CopyError(posix_sink::Create(directory, first, file.entry, &out), "create"));
    Status written = S_ISREG(file.entry.mode()) ? WriteContent(file, std::move(out)) : Status::Ok();
    if (written.ok()) {
      written = GiveName(directory, first, name);
    }
    if (!written.ok()) {
      unlinkat(directory, first.c_str(), 0);  // a part of it must not pass for the file
      return written;
    }
    if (file.links > 1) {
      linked_.emplace(identity, request_.target + file.path);
    }
    return SetAttributes(file, directory, name);
  }

  const CopyOutRequest& request_;
  Source* const source_;
  std::map<std::pair<bool, uint64_t>, std::string> linked_;  // the first path of each
};

}  // namespace

Status CopyOut(const CopyOutRequest& request, Source* source) {
  KVFS_ASSIGN_OR_RETURN(const Source::File top, source->Top());
  const std::filesystem::path target(request.target);
  if (!request.is_dry_run) {
    KVFS_RETURN_IF_ERROR(MakeDirectories(target.parent_path()));
  }
  const UniqueFd parent(open(target.parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (parent.get() < 0 && !request.is_dry_run) {
    return ErrnoStatus("cannot open " + target.parent_path().string(), errno);
  }
  OutwardCopier(&request, source).Copy(top, parent.get(), target.filename());
  if (request.is_dry_run) {
    return Status::Ok();
  }
  // The target may be a filesystem of its own.
  const UniqueFd copy(open(target.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  const int error = posix_sink::Sync(copy.get() >= 0 ? copy.get() : parent.get());
  return error == 0 ? Status::Ok() : ErrnoStatus("cannot write " + request.target, error);
}

}  // namespace kvfs::tools
