#include "tools/admin/check/check_cluster.h"

#include <cstring>
#include <string>

#include "fs/meta/fsck/fsck.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/store/store_check.h"
#include "tools/admin/check/fsck_contents.h"
#include "tools/admin/check/subtrees.h"
#include "tools/common/cli/fsck_report.h"

namespace kvfs::tools {

Result<admin::CheckResponse> CheckCluster(const AdminFlags& flags, bool repair) {
  constexpr int kSchedulerThreads = 2;
  env::posix::PosixEnv env(kSchedulerThreads);
  KVFS_ASSIGN_OR_RETURN(const auto store, ConnectAsClient(flags, env.env()));
  client::Client* const client = store->client();
  FsckContents contents(client, env.env().scheduler);
  const auto report =
      env::posix::BlockingWait(repair ? fs::RepairInodeNumbers(client, env.env(), contents.get())
                                      : fs::CheckFilesystem(client, env.env(), {}, false));
  if (!report.ok()) {
    return Status::IoError(std::string("cannot read the directory tree: ") +
                           std::strerror(report.error().value()));
  }
  if (repair) {
    KVFS_RETURN_IF_ERROR(env::posix::BlockingWait(client->Sync()));
  }
  admin::CheckResponse check;
  check.set_next_place(node::kEndOfPlaces);
  AddFsckReport(*report, &check);
  return check;
}

}  // namespace kvfs::tools
