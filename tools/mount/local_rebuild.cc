#include "tools/mount/local_rebuild.h"

#include <fcntl.h>

#include <cstdio>

#include "fs/rescue/local_rescue.h"
#include "kvcore/base/plural.h"
#include "kvcore/engine/util/file_names.h"
#include "kvcore/env/posix/posix_env.h"
#include "tools/admin/check/offline_access.h"
#include "tools/common/cli/printable.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/mount/folder/folder_swap.h"

namespace kvfs::tools {
namespace {

// In one step, because a mount that found no store would begin an empty one.
Status ExchangeStores(const std::string& fresh, const std::string& local,
                      const std::string& aside) {
  KVFS_RETURN_IF_ERROR(MoveFolder(fresh, aside));
  if (renameat2(AT_FDCWD, aside.c_str(), AT_FDCWD, local.c_str(), RENAME_EXCHANGE) != 0) {
    const Status failure = ErrnoStatus("cannot exchange " + aside + " and " + local, errno);
    KVFS_RETURN_IF_ERROR(RemoveTree(aside).Annotate(failure.message()));
    return failure;
  }
  return SyncParent(local);
}

std::vector<std::string> DescribeRescue(const fs::LocalRescue& rescue, const std::string& aside) {
  std::vector<std::string> lines{"kept " + Plural(rescue.files, "machine-local file")};
  if (rescue.has_lost_changes) {
    lines.emplace_back("a part of the store's log is unreadable, and the changes in it are lost");
  }
  for (const std::string& path : rescue.lost) {
    lines.push_back("lost: " + Printable(path.substr(1)));
  }
  for (const std::string& path : rescue.doubtful) {
    lines.push_back("may lack a change: " + Printable(path.substr(1)));
  }
  if (rescue.displaced > 0) {
    lines.push_back("the machine-local directory " + std::string(fs::kRescuedName) + " has " +
                    Plural(rescue.displaced, "entry", "entries") + " whose place is lost");
  }
  const std::string warning =
      rescue.has_lost_keys ? "other files may be missing or in an earlier state; " : "";
  lines.push_back(warning + "keep " + aside + " until you have checked your files");
  return lines;
}

}  // namespace

Result<std::vector<std::string>> ReplaceLocalStore(const std::string& data_directory,
                                                   std::shared_ptr<const SecretKey> key,
                                                   const fs::Credentials& owner) {
  node::NodeOptions options;
  options.holder = "kvfs rebuild";
  options.encryption_key = std::move(key);
  env::posix::PosixEnv posix(2);
  // The lock of the shared store keeps mounts away.
  KVFS_ASSIGN_OR_RETURN(const auto lock,
                        posix.env().files->LockFile(
                            FilePath(data_directory, engine::FileKind::kLock), options.holder));
  const std::string local = LocalStoreIn(data_directory);
  const std::string work = local + ".rebuilding";
  const std::string aside = UnusedPath(local + ".damaged");
  const fs::LocalRescuePlaces places{
      .from = local, .scratch = work + "/readable", .to = work + "/new"};
  KVFS_RETURN_IF_ERROR(RemoveTree(work));  // of a run that was killed
  KVFS_RETURN_IF_ERROR(MakeDirectories(work));
  const Result<fs::LocalRescue> rescue =
      fs::RescueLocalFiles(options, posix.env(), BlockingWaiter(), places, owner);
  const Status replaced = rescue.ok() ? ExchangeStores(places.to, local, aside) : rescue.status();
  const Status removed = RemoveTree(work);
  if (replaced.code() == Code::kCorruption) {
    return Status::Corruption(replaced.message() + "; no file can be read from " + local +
                              ". Move that directory away, mount again, and restore the "
                              "machine-local files from a backup");
  }
  KVFS_RETURN_IF_ERROR(replaced);
  std::vector<std::string> lines = DescribeRescue(*rescue, aside);
  if (!removed.ok()) {
    lines.push_back(removed.message() + "; delete it");
  }
  return lines;
}

}  // namespace kvfs::tools
