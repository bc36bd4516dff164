#include "fs/fuse/requests/fuse_request.h"

#include <algorithm>
#include <vector>

#include "fs/fuse/requests/fuse_server.h"
#include "fs/fuse/requests/interrupt_monitor.h"

namespace kvfs::fs {

Credentials Request::who() const {
  const fuse_ctx* context = fuse_req_ctx(req_);
  const IdMap& ids = FuseServer::Of(req_)->ids();
  return Credentials{.uid = ids.user.ToStored(context->uid),
                     .gid = ids.group.ToStored(context->gid),
                     .umask = context->umask,
                     .pid = context->pid,
                     .local_uid = context->uid};
}

int Request::Open(fuse_file_info file) {
  // The Vfs believes that the kernel saw every reply, so it may vouch for pages that are stale.
  InterruptMonitor* interrupts = FuseServer::Of(req_)->interrupts();
  if (interrupts != nullptr && interrupts->IsDroppingPages()) {
    file.keep_cache = 0;
  }
  return Reply(0, fuse_reply_open, &file);
}

bool Request::InGroup(uint32_t stored_gid) const {
  const uint32_t gid = FuseServer::Of(req_)->ids().group.ToLocal(stored_gid);
  if (fuse_req_ctx(req_)->gid == gid) {
    return true;
  }
  std::vector<gid_t> groups(64);
  int count = fuse_req_getgroups(req_, static_cast<int>(groups.size()), groups.data());
  if (count > static_cast<int>(groups.size())) {
    groups.resize(static_cast<size_t>(count));
    count = fuse_req_getgroups(req_, count, groups.data());
  }
  if (count < 0) {
    return false;  // the caller has gone
  }
  groups.resize(std::min(groups.size(), static_cast<size_t>(count)));
  return std::find(groups.begin(), groups.end(), gid) != groups.end();
}

}  // namespace kvfs::fs
