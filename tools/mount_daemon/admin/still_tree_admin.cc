#include "tools/mount_daemon/admin/still_tree_admin.h"

#include <sys/stat.h>

#include "tools/backup/backup.pb.h"
#include "tools/mount_daemon/admin/filesystem_admin.h"

namespace kvfs::tools {
namespace {

void SetBackupTime(fs::TimeSpec from, backup::Time* to) {
  to->set_seconds(from.seconds);
  to->set_nanos(from.nanos);
}

}  // namespace

Task<ops::AdminResponse> StillTreeAdmin::Handle(ops::AdminRequest request) {
  ops::AdminResponse response;
  const fs::Errno served = co_await Serve(&request.still_tree(), response.mutable_still_tree());
  if (!served.ok()) {
    response = ops::ErrorResponse(FromErrno(served));
  }
  co_return response;
}

Task<fs::Errno> StillTreeAdmin::Serve(const admin::StillTreeRequest* request,
                                      admin::StillTreeResponse* response) {
  using Request = admin::StillTreeRequest;
  if (request->is_local() && parts_.local == nullptr) {
    co_return request->action() == Request::TAKE_MOMENT ? 0 : EINVAL;
  }
  if (request->action() == Request::TAKE_MOMENT && request->is_local()) {
    KVFS_CO_ASSIGN_OR_RETURN(const int64_t tag, co_await parts_.local->HoldPresent());
    response->set_moment(tag);
    co_return fs::Errno();
  }
  if (request->action() == Request::TAKE_MOMENT) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto moment,
                             co_await parts_.copies->TakeMoment(request->path()));
    response->set_moment(moment.tag);
    response->mutable_left_out()->Assign(moment.left_out.begin(), moment.left_out.end());
    if (const std::lock_guard lock(mutex_); moment.tag != 0 && !moment.stand_ins.empty()) {
      constexpr size_t kMaxMoments = 256;  // far more backups than run at once
      stand_ins_[moment.tag] = moment.stand_ins;
      if (stand_ins_.size() > kMaxMoments) {
        stand_ins_.erase(stand_ins_.begin());
      }
    }
    co_return fs::Errno();
  }
  client::Client* const store = request->is_local() ? parts_.local->client() : parts_.client;
  if (store == nullptr) {
    co_return ENOENT;
  }
  fs::StandIns stand_ins;
  if (const std::lock_guard lock(mutex_);
      !request->is_local() && stand_ins_.contains(request->moment())) {
    stand_ins = stand_ins_.at(request->moment());
  }
  fs::pb::MomentView moment;
  moment.set_tag(request->moment());
  moment.set_sweep(request->sweep());
  fs::StillTree tree(store, parts_.env, request->node(), moment, &stand_ins);
  const fs::InodeRef ref{.ino = request->ino(), .home = request->home()};
  if (request->action() == Request::FIND) {
    auto finding = ref.ino != 0 ? tree.Load(ref) : tree.Find(request->path());
    KVFS_CO_ASSIGN_OR_RETURN(const auto entry, co_await finding);
    AddEntry(entry, response);
  } else if (request->action() == Request::LIST) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto page, co_await tree.List(ref, request->offset()));
    for (const fs::StillTree::Entry& entry : page.entries) {
      AddEntry(entry, response);
    }
    if (page.next_cookie.has_value()) {
      response->set_offset(*page.next_cookie);
    }
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(auto piece,
                             co_await tree.Read(ref, request->offset(), request->alignment()));
    response->set_offset(piece.offset);
    response->set_data(std::move(piece.bytes));
  }
  co_return fs::Errno();
}

void StillTreeAdmin::AddEntry(const fs::StillTree::Entry& from,
                              admin::StillTreeResponse* response) const {
  const fs::Attr& attr = from.attr;
  backup::Entry entry;
  entry.set_name(from.name);
  entry.set_mode(attr.mode);
  entry.set_uid(ids_.user.ToLocal(attr.uid));
  entry.set_gid(ids_.group.ToLocal(attr.gid));
  entry.set_rdev(attr.rdev);
  entry.set_size(S_ISREG(attr.mode) ? attr.size : 0);
  SetBackupTime(attr.atime, entry.mutable_atime());
  SetBackupTime(attr.mtime, entry.mutable_mtime());
  SetBackupTime(attr.ctime, entry.mutable_ctime());
  entry.set_target(from.target);
  for (const auto& [name, value] : from.xattrs) {
    backup::Xattr* const xattr = entry.add_xattrs();
    xattr->set_name(name);
    xattr->set_value(ids_.XattrToLocal(name, value));
  }
  admin::StillTreeResponse::Entry* const added = response->add_entries();
  added->set_entry(entry.SerializeAsString());
  added->set_ino(from.ref.ino);
  added->set_home(from.ref.home);
  added->set_links(attr.nlink);
}

}  // namespace kvfs::tools
