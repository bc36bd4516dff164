#include "tools/admin/commands/files/mount_source.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <utility>

#include "fs/local/local_numbers.h"
#include "fs/local/spool_name.h"
#include "fs/model/groups.h"
#include "fs/model/own_names.h"
#include "fs/model/types.h"
#include "tools/admin/commands/files/copy_commands.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/backup/frames.h"
#include "tools/backup/free_name.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using admin::StillTreeRequest;

Result<Source::File> ParseSourceFile(const admin::StillTreeResponse::Entry& listed) {
  Source::File file{.ino = listed.ino(), .home = listed.home(), .links = listed.links()};
  if (!file.entry.ParseFromString(listed.entry())) {
    return Status::IoError("the daemon sent a malformed entry");
  }
  if (geteuid() != 0) {  // the kernel shows these to root alone
    auto& xattrs = *file.entry.mutable_xattrs();
    const auto is_trusted = [](const backup::Xattr& one) {
      return one.name().starts_with("trusted.");
    };
    xattrs.erase(std::remove_if(xattrs.begin(), xattrs.end(), is_trusted), xattrs.end());
  }
  return file;
}

struct SharedAncestor {
  std::string path;
  fs::Ino ino = 0;
};

// Returns `path` itself unless that is machine-local.
Result<SharedAncestor> FindSharedAncestor(std::string path) {
  while (true) {
    struct stat attr{};
    if (stat(path.c_str(), &attr) != 0) {
      return ErrnoStatus("cannot read " + path, errno);
    }
    if (!fs::IsLocalIno(attr.st_ino)) {
      return SharedAncestor{std::move(path), attr.st_ino};
    }
    path.resize(path.rfind('/'));
  }
}

// Renames the shared files that the `local` names hide. A database keeps its companions, since
// SQLite would apply them to the local one.
void RenameHidden(const std::set<Bytes>& local, std::vector<Source::File>* shared) {
  std::set<Bytes> taken = local;
  std::set<Bytes> hidden;
  for (const Source::File& file : *shared) {
    if (!taken.insert(file.entry.name()).second) {
      hidden.insert(file.entry.name());
    }
  }
  std::map<Bytes, Bytes> renamed;
  const auto new_name_of = [&](const Bytes& name) {
    return renamed.contains(name) ? renamed[name] : renamed[name] = ClaimName(name, &taken);
  };
  for (Source::File& file : *shared) {
    const Bytes name = file.entry.name();
    if (const auto main = fs::groups::MainFileOf(name); main && hidden.contains(*main)) {
      file.entry.set_name(ClaimName(new_name_of(*main) + name.substr(main->size()), &taken));
    } else if (hidden.contains(name)) {
      file.entry.set_name(new_name_of(name));
    }
  }
}

}  // namespace

Result<std::unique_ptr<MountSource>> MountSource::Hold(const std::string& data,
                                                       const std::string& path) {
  std::unique_ptr<MountSource> source(new MountSource(data, path));
  StillTreeRequest question;
  question.set_action(StillTreeRequest::TAKE_MOMENT);
  KVFS_ASSIGN_OR_RETURN(const SharedAncestor shared, FindSharedAncestor(path));
  question.set_path(PathInMount(shared.path));
  KVFS_ASSIGN_OR_RETURN(const auto held, source->AskAbout({}, question));
  source->moment_ = held.moment();
  source->left_out_.insert(held.left_out().begin(), held.left_out().end());
  if (held.moment() != 0) {
    KVFS_RETURN_IF_ERROR(source->HoldLocalFiles());
  }
  if (shared.path != path) {
    if (source->local_moment_ == 0) {
      return Status::InvalidArgument(
          path +
          " is machine-local, and so can be backed up only from history; turn that on with "
          "`kvfs history --keep 7d`, or free some space");
    }
    source->local_top_ = "/" + std::to_string(shared.ino) + path.substr(shared.path.size());
  } else if (held.moment() == 0) {
    KVFS_RETURN_IF_ERROR(source->TakeSnapshot());
  }
  return source;
}

Result<std::unique_ptr<MountSource>> MountSource::OfPast(const std::string& data,
                                                         const std::string& path,
                                                         const admin::PastLocation& location) {
  std::unique_ptr<MountSource> source(new MountSource(data, path));
  source->past_ = location;
  source->moment_ = location.moment();
  source->local_moment_ = location.is_local() ? location.moment() : location.local_moment();
  if (location.local_moment() != 0) {
    KVFS_RETURN_IF_ERROR(source->ListShadows());
  }
  return source;
}

MountSource::~MountSource() {
  (void)Release();  // the error that has ended the backup is the one to report
}

Status MountSource::TakeSnapshot() {
  const std::string name =
      "backup-" + TimeName(std::time(nullptr)) + "-" + std::to_string(getpid());
  ops::AdminRequest request;
  request.mutable_snapshots()->set_action(admin::SnapshotsRequest::TAKE);
  request.mutable_snapshots()->set_of(PathInMount(path_));
  request.mutable_snapshots()->set_name(name);
  KVFS_ASSIGN_OR_RETURN(const auto response, Ask(data_, request));
  is_torn_ = response.snapshots().copied().is_torn();
  snapshot_ = name;
  top_ = MountPointOf(path_) + "/.snapshots/" + name;
  return Status::Ok();
}

Status MountSource::HoldLocalFiles() {
  const File root{.ino = fs::kRootIno, .home = fs::kRootIno, .is_local = true};
  StillTreeRequest question;
  question.set_action(StillTreeRequest::TAKE_MOMENT);
  KVFS_ASSIGN_OR_RETURN(const auto held, AskAbout(root, question));
  local_moment_ = held.moment();
  return local_moment_ != 0 ? ListShadows() : Status::Ok();
}

Status MountSource::ListShadows() {
  const File root{.ino = fs::kRootIno, .home = fs::kRootIno, .is_local = true};
  KVFS_ASSIGN_OR_RETURN(const std::vector<File> shadows, ListStored(root));
  for (const File& shadow : shadows) {
    shadows_[shadow.entry.name()] = shadow;
  }
  return Status::Ok();
}

Status MountSource::Release() {
  const std::string name = std::exchange(snapshot_, {});
  if (name.empty()) {
    return Status::Ok();
  }
  ops::AdminRequest request;
  request.mutable_snapshots()->set_action(admin::SnapshotsRequest::REMOVE);
  request.mutable_snapshots()->set_name(name);
  const Status removed = Ask(data_, request).status();
  if (removed.ok()) {
    return Status::Ok();
  }
  return {removed.code(), "cannot remove the temporary snapshot: " + removed.message() +
                              "; run `kvfs snapshot --remove " + MountPointOf(path_) + " " + name +
                              "`"};
}

Result<admin::StillTreeResponse> MountSource::AskAbout(const File& file,
                                                       StillTreeRequest question) {
  question.set_is_local(file.is_local);
  question.set_moment(file.is_local ? local_moment_ : moment_);
  if (past_.has_value() && file.is_local == past_->is_local()) {
    question.set_node(past_->node());
    question.set_sweep(past_->sweep());
  }
  question.set_ino(file.ino);
  question.set_home(file.home);
  ops::AdminRequest request;
  *request.mutable_still_tree() = std::move(question);
  Result<ops::AdminResponse> response = Ask(data_, request);
  if (!response.ok()) {
    return response.error().Annotate("cannot read " + path_ + file.path);
  }
  return std::move(*response->mutable_still_tree());
}

// The daemon reads everything, but a backup must not give a user the files of another.
Status MountSource::CheckAccess(const File& file) const {
  if (geteuid() == 0 || geteuid() == file.entry.uid()) {
    return Status::Ok();
  }
  if (past_.has_value()) {  // the kernel knows nothing of it
    const bool is_of_group = getegid() == file.entry.gid();
    const uint32_t bits = (S_IROTH | (S_ISDIR(file.entry.mode()) ? S_IXOTH : 0))
                          << (is_of_group ? 3 : 0);
    const bool has_acl =
        std::ranges::contains(file.entry.xattrs(), "system.posix_acl_access", &backup::Xattr::name);
    return (file.entry.mode() & bits) == bits && !has_acl
               ? Status::Ok()
               : ErrnoStatus("cannot read " + path_ + file.path, EACCES);
  }
  const int needed = S_ISDIR(file.entry.mode()) ? R_OK | X_OK : R_OK;
  if (faccessat(AT_FDCWD, (top_ + file.path).c_str(), needed, AT_EACCESS) != 0) {
    return ErrnoStatus("cannot read " + path_ + file.path, errno);
  }
  return Status::Ok();
}

Result<Source::File> MountSource::Top() {
  StillTreeRequest question;
  question.set_action(StillTreeRequest::FIND);
  const admin::PastLocation past = past_.value_or(admin::PastLocation());
  const bool is_local = !local_top_.empty() || past.is_local();
  if (!past_.has_value()) {
    question.set_path(is_local ? local_top_ : PathInMount(top_));
  }
  KVFS_ASSIGN_OR_RETURN(
      const auto found,
      AskAbout({.ino = past.ino(), .home = past.home(), .is_local = is_local}, question));
  if (found.entries_size() != 1) {
    return Status::IoError("the daemon sent no entry for " + path_);
  }
  KVFS_ASSIGN_OR_RETURN(File top, ParseSourceFile(found.entries(0)));
  if (!S_ISDIR(top.entry.mode()) && !past_.has_value()) {
    return ErrnoStatus("cannot back up " + path_, ENOTDIR);
  }
  top.is_local = is_local;
  if (is_local) {
    local_names_.insert(top.path);
  }
  return top;
}

Result<std::vector<Source::File>> MountSource::ListStored(const File& directory) {
  std::vector<File> files;
  StillTreeRequest question;
  question.set_action(StillTreeRequest::LIST);
  for (bool is_more = true; is_more;) {
    KVFS_ASSIGN_OR_RETURN(const auto page, AskAbout(directory, question));
    for (const admin::StillTreeResponse::Entry& listed : page.entries()) {
      KVFS_ASSIGN_OR_RETURN(File file, ParseSourceFile(listed));
      file.is_local = directory.is_local;
      const bool is_outside_of_history =
          past_.has_value() && directory.ino == fs::kRootIno &&
          (file.entry.name() == fs::kTrashName || file.entry.name() == fs::kSnapshotsName);
      if (file.is_local || !(left_out_.contains(file.ino) || is_outside_of_history)) {
        files.push_back(std::move(file));
      }
    }
    question.set_offset(page.offset());
    is_more = page.has_offset();
  }
  return files;
}

void MountSource::TakeSpoolOf(File* file) const {
  const Bytes start = fs::SpoolNameStart(file->ino);
  const auto spool = shadows_.lower_bound(start);
  if (spool == shadows_.end() || !spool->first.starts_with(start) || file->entry.size() > 0) {
    return;
  }
  const File& content = spool->second;
  file->ino = content.ino;
  file->home = content.home;
  file->is_local = true;
  file->entry.set_is_local(true);  // it may be the next version of a local file
  file->entry.set_size(content.entry.size());
  *file->entry.mutable_mtime() = content.entry.mtime();
  *file->entry.mutable_ctime() = content.entry.ctime();
}

Result<std::vector<Source::File>> MountSource::List(const File& directory) {
  KVFS_RETURN_IF_ERROR(CheckAccess(directory));
  KVFS_ASSIGN_OR_RETURN(std::vector<File> files, ListStored(directory));
  if (!directory.is_local) {
    std::ranges::for_each(files, [this](File& file) { TakeSpoolOf(&file); });
  }
  const auto shadow = shadows_.find(std::to_string(directory.ino));
  if (!directory.is_local && shadow != shadows_.end()) {
    shadow->second.path = directory.path;
    KVFS_ASSIGN_OR_RETURN(std::vector<File> local, ListStored(shadow->second));
    std::set<Bytes> names;
    for (File& file : local) {
      file.entry.set_is_local(true);
      names.insert(file.entry.name());
      local_names_.insert(directory.path + "/" + file.entry.name());
    }
    RenameHidden(names, &files);
    std::ranges::move(local, std::back_inserter(files));
  }
  for (File& file : files) {
    file.path = directory.path + "/" + file.entry.name();
    if (directory.is_local && directory.path.empty()) {  // the target of a restore may be shared
      file.entry.set_is_local(true);
    }
  }
  return files;
}

Result<Source::Piece> MountSource::Read(const File& file, uint64_t offset) {
  KVFS_RETURN_IF_ERROR(CheckAccess(file));
  StillTreeRequest question;
  question.set_action(StillTreeRequest::READ);
  question.set_offset(offset);
  question.set_alignment(kBackupChunkBytes);
  KVFS_ASSIGN_OR_RETURN(auto piece, AskAbout(file, question));
  return Piece{.offset = piece.offset(), .bytes = std::move(*piece.mutable_data())};
}

Result<uint64_t> MountSource::Measure() {
  uint64_t bytes = 0;
  std::vector<File> directories(1);
  KVFS_ASSIGN_OR_RETURN(directories[0], Top());
  while (!directories.empty()) {
    KVFS_ASSIGN_OR_RETURN(std::vector<File> files, List(directories.back()));
    directories.pop_back();
    for (File& file : files) {
      bytes += file.entry.size();
      if (S_ISDIR(file.entry.mode())) {
        directories.push_back(std::move(file));
      }
    }
  }
  return bytes;
}

}  // namespace kvfs::tools
