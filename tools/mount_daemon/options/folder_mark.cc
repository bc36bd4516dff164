#include "tools/mount_daemon/options/folder_mark.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <filesystem>

#include "tools/common/os/durable_files.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

// Without the right to search, the right to write creates nothing. `mv` needs it all the same.
constexpr mode_t kClosedMode = S_IWUSR;
constexpr std::string_view kTieHeading = "# Ties a kvfs folder to its store; see `kvfs mount`.\n";

}  // namespace

Result<std::optional<Tie>> ReadTie(const std::string& file) {
  const Result<std::string> text = ReadWholeFile(file);
  if (text.status().code() == Code::kNotFound) {
    return std::optional<Tie>();
  }
  KVFS_RETURN_IF_ERROR(text.status());
  // The path comes last, because it may contain newlines.
  const size_t id = text->find('\n') + 1;
  const size_t path = text->find("\n/", id) + 1;
  if (id == 0 || path == 0 || !text->ends_with('\n')) {
    return Status::Corruption("it is not as kvfs has written it");
  }
  return std::optional(
      Tie{text->substr(id, path - id - 1), text->substr(path, text->size() - path - 1)});
}

Status WriteTie(const std::string& file, const Tie& tie) {
  if (const auto present = ReadTie(file); present.ok() && *present == tie) {
    return Status::Ok();
  }
  return ReplaceFile(file, std::string(kTieHeading) + tie.id + "\n" + tie.path + "\n", 0600);
}

BareFolder::Entry::Entry(const BareFolder& folder) : folder_(folder) {
  struct stat attr{};
  has_opened_ = fstat(folder_.directory_.get(), &attr) == 0 &&
                (attr.st_mode & ACCESSPERMS) == kClosedMode &&
                chmod(folder_.Handle().c_str(), S_IRWXU) == 0;
}

BareFolder::Entry::~Entry() {
  if (has_opened_) {
    chmod(folder_.Handle().c_str(), kClosedMode);  // else the next mount closes it
  }
}

BareFolder::BareFolder(std::string path) : path_(std::move(path)) {
  const auto is_covered = [this] {
    const auto mount = MountAt(ReadMounts(), path_);
    return mount.has_value() && mount->is_kvfs();
  };
  if (is_covered()) {  // the mount may not answer
    return;
  }
  env::posix::UniqueFd directory(open(path_.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  if (!is_covered()) {  // or the descriptor may be of a mount that has just come
    directory_ = std::move(directory);
  }
}

std::string BareFolder::Handle() const {
  return "/proc/self/fd/" + std::to_string(directory_.get());
}

Result<std::optional<Tie>> BareFolder::ReadMark() const {
  const Entry entry(*this);
  struct stat attr{};
  if (!is_there() || lstat(MarkFile().c_str(), &attr) != 0) {
    return std::optional<Tie>();
  }
  if (attr.st_uid != geteuid()) {
    return Status::InvalidArgument(path_ + " is a kvfs folder of the user " +
                                   std::to_string(attr.st_uid) + "; run the command as that user");
  }
  auto mark = S_ISREG(attr.st_mode) ? ReadTie(MarkFile()) : Status::Corruption("it is no file");
  if (!mark.ok()) {
    return Status::Corruption("cannot use " + path_ + "/" + kMarkName +
                              ", which names the store: " + mark.status().message() +
                              "; delete it, and pass --data DIR");
  }
  return mark;
}

Status BareFolder::WriteMark(const Tie& mark) const {
  {
    const Entry entry(*this);
    KVFS_RETURN_IF_ERROR(WriteTie(MarkFile(), mark).Annotate("cannot mark " + path_));
  }
  // Only the owner may change the mode, and some filesystems have none.
  const bool is_settled = chmod(Handle().c_str(), kClosedMode) == 0 || errno == EPERM;
  return is_settled ? Status::Ok() : ErrnoStatus("cannot close " + path_, errno);
}

Status BareFolder::RemoveMark() const {
  KVFS_ASSIGN_OR_RETURN(const auto mark, ReadMark());
  if (!mark.has_value()) {
    return Status::Ok();
  }
  chmod(Handle().c_str(), S_IRWXU);  // if it stays closed, the removal reports that
  return RemoveFile(MarkFile()).Annotate(path_);
}

Result<std::vector<std::string>> BareFolder::Strays() const {
  std::vector<std::string> names;
  if (!is_there()) {
    return names;
  }
  const Entry entry(*this);
  std::error_code error;
  for (std::filesystem::directory_iterator found(Handle(), error), end; !error && found != end;
       found.increment(error)) {
    const std::string name = found->path().filename();
    if (!name.starts_with(kMarkName)) {
      names.push_back(name);
    }
  }
  if (error) {
    return Status::IoError("cannot read the mount point " + path_ + ": " + error.message());
  }
  return names;
}

}  // namespace kvfs::tools
