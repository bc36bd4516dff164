#include "tools/mount_daemon/admin/unfinished_clones.h"

#include <sstream>

#include "fs/names/paths.h"
#include "fs/subtrees/unfinished_name.h"
#include "kvcore/env/posix/held_directory.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

// The inode of the directory and the stem of the unfinished name follow.
constexpr std::string_view kCloneMarkerPrefix = "kvfs.clone-";

}  // namespace

UnfinishedClones::UnfinishedClones(client::Client* client, env::Env env, fs::Vfs* vfs,
                                   const fs::VfsOptions& options, std::string data_directory)
    : files_(env.files),
      vfs_(vfs),
      data_directory_(std::move(data_directory)),
      names_({.orphan_grace_micros = options.orphan_grace_micros,
              .policy = fs::PolicyOf(options.is_shared, client),
              .may_remove_frozen = true},
             client, env, nullptr) {}

Task<Result<std::string>> UnfinishedClones::Mark(Bytes from, Bytes to) {
  const size_t slash = to.rfind('/');
  const auto source = co_await fs::FindPath(&names_, std::move(from));
  const auto directory = co_await fs::FindPath(&names_, to.substr(0, slash));
  // The clone reports a bad path itself, and copies a single file in one commit.
  if (!source.ok() || !directory.ok() || source->ino != source->home) {
    co_return std::string();
  }
  const std::string marker = env::posix::HeldDirectory::Locate(data_directory_) + "/" +
                             std::string(kCloneMarkerPrefix) + std::to_string(directory->ino) +
                             fs::UnfinishedCopyStem(ByteView(to).substr(slash + 1));
  KVFS_CO_RETURN_IF_ERROR(ReplaceFile(marker, "", 0600));
  co_return marker;
}

Task<Status> UnfinishedClones::RemoveLeftovers() {
  KVFS_CO_ASSIGN_OR_RETURN(const auto names, files_->List(data_directory_));
  for (const std::string& name : names) {
    if (!name.starts_with(kCloneMarkerPrefix)) {
      continue;
    }
    fs::Ino directory = 0;
    Bytes stem;
    std::istringstream(name.substr(kCloneMarkerPrefix.size())) >> directory >> stem;
    if (stem.starts_with(fs::kUnfinishedCopyPrefix)) {
      const fs::Errno removed = co_await RemoveCopies({.ino = directory, .home = directory}, stem);
      if (!removed.ok() && removed != fs::Errno(ENOENT)) {
        co_return ErrnoStatus("cannot remove the unfinished clone " + stem + "*", removed.value());
      }
    }
    KVFS_CO_RETURN_IF_ERROR(RemoveFile(data_directory_ + "/" + name));
  }
  co_return Status::Ok();
}

Task<fs::Errno> UnfinishedClones::RemoveCopies(fs::InodeRef directory, Bytes stem) {
  constexpr uint32_t kPageEntries = 256;
  uint64_t cookie = 0;
  for (bool is_more = true; is_more;) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto page,
                             co_await names_.ReadDirectory(directory, cookie, kPageEntries, false));
    for (const fs::DirEntry& entry : page.entries) {
      if (entry.name.starts_with(stem) && entry.ref.ino == entry.ref.home) {
        const fs::Errno removed = co_await fs::RemoveTree(&names_, directory, entry.name);
        co_await vfs_->ForgetName(directory.ino, entry.name);
        KVFS_CO_RETURN_IF_ERROR(removed);
      }
    }
    is_more = page.more;
    cookie = page.next_cookie;
  }
  co_return fs::Errno();
}

}  // namespace kvfs::tools
