#include "tools/mount_daemon/admin/filesystem_admin.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <functional>
#include <utility>

#include "fs/resolver/conflict_resolver.h"
#include "fs/fsck/fsck.h"
#include "fs/history/restore/history.h"
#include "fs/history/restore/moment_client.h"
#include "fs/model/keys.h"
#include "fs/names/paths.h"
#include "fs/admin/cluster_check.h"
#include "fs/admin/conflict_count.h"
#include "fs/admin/conflict_list.h"
#include "fs/admin/explain.h"
#include "fs/subtrees/quotas.h"
#include "kvcore/node/store/store_check.h"
#include "kvcore/ops/store_admin.h"
#include "tools/common/cli/fsck_report.h"
#include "tools/mount_daemon/admin/cache_admin.h"

namespace kvfs::tools {
namespace {

using ops::AdminCommand;
using ops::AdminRequest;
using ops::AdminResponse;

const char* TypeName(uint32_t mode) {
  switch (mode & S_IFMT) {
    case S_IFDIR:
      return "directory";
    case S_IFLNK:
      return "symlink";
    case S_IFIFO:
      return "fifo";
    case S_IFSOCK:
      return "socket";
    case S_IFBLK:
      return "block";
    case S_IFCHR:
      return "char";
    default:
      return "file";
  }
}

// Commits buffered writes and marks the present, so that an undo of what follows returns to it.
Task<fs::Errno> MarkBeforeSettling(fs::Vfs* vfs, client::Client* client) {
  const std::function<Task<fs::Errno>()> nothing = []() -> Task<fs::Errno> {
    co_return fs::Errno();
  };
  const fs::Errno published = co_await vfs->WhileStill(nothing);
  KVFS_CO_RETURN_IF_ERROR(published);
  KVFS_CO_ASSIGN_OR_RETURN(const auto setting, co_await vfs->history()->Reach());
  if (!setting.has_value() || setting->keep_micros() == 0 || !setting->uses_moments()) {
    co_return fs::Errno();
  }
  fs::pb::MomentRequest request;
  request.set_mark(true);
  const auto marked = co_await fs::history::AskMoments(client, 0, &request);
  co_return marked.ok() ? fs::Errno() : marked.error();
}

void Fill(const fs::Explanation& found, admin::ExplainResponse* out) {
  constexpr uint32_t kPermissionBits = 07777;
  out->set_ino(found.ref.ino);
  out->set_home(found.ref.home);
  out->set_type(TypeName(found.attr.mode));
  out->set_size(found.attr.size);
  out->set_mode(found.attr.mode & kPermissionBits);
  out->set_nlink(found.attr.nlink);
  out->set_uid(found.attr.uid);
  out->set_gid(found.attr.gid);
  out->set_partition_key(found.partition_key);
  out->set_partition(found.partition);
  for (const client::Sibling& version : found.versions) {
    admin::ItemVersion* item = out->add_versions();
    item->set_epoch(version.dot.epoch);
    item->set_counter(version.dot.counter);
    item->set_time(version.time);
    item->set_tombstone(version.tombstone);
  }
  out->set_content(found.content);
  out->set_tree_depth(found.tree_depth);
  out->set_overlay_blocks(static_cast<uint32_t>(found.overlay_blocks));
  for (const fs::ExplainedChunk& chunk : found.chunks) {
    admin::ExplainChunk* item = out->add_chunks();
    item->set_index(chunk.position);
    item->set_level(chunk.level);
    item->set_hash(Bytes(AsBytes(chunk.id)));
    item->set_raw_bytes(chunk.info.raw_bytes);
    item->set_stored_bytes(chunk.info.stored_bytes);
    item->set_references(chunk.info.references);
    item->set_present(chunk.info.present);
    item->mutable_nodes()->Add(chunk.copies.holders.begin(), chunk.copies.holders.end());
    item->mutable_lacking()->Add(chunk.copies.lacking.begin(), chunk.copies.lacking.end());
    item->mutable_silent()->Add(chunk.copies.silent.begin(), chunk.copies.silent.end());
  }
  out->set_chunk_count(found.chunk_count);
  out->set_raw_bytes(found.raw_bytes);
  out->set_stored_bytes(found.stored_bytes);
  out->set_exclusive_bytes(found.exclusive_bytes);
  for (const std::string& link : found.links) {
    out->add_links(link);
  }
}

void Describe(const fs::ListedConflict& conflict, admin::Conflict* out) {
  out->set_kind(conflict.kind);
  out->set_time(conflict.time);
  out->set_repository(conflict.repository);
  out->set_is_of_import(conflict.is_of_import);
  for (const fs::ListedVersion& version : conflict.versions) {
    admin::ConflictVersion* one = out->add_versions();
    one->set_epoch(version.dot.epoch);
    one->set_counter(version.dot.counter);
    one->set_time(version.time);
    one->set_ino(version.ino);
    one->set_path(version.path);
    one->set_size(version.size);
    one->set_machine(version.machine);
    one->set_is_there(version.is_there);
    for (const fs::ListedCompanion& companion : version.companions) {
      one->add_companions(version.path + companion.suffix);
    }
  }
  if (conflict.ancestor.has_value()) {
    const fs::pb::Inode& record = conflict.ancestor->record;
    out->mutable_ancestor()->set_ino(record.ino());
    out->mutable_ancestor()->set_size(record.size());
    out->mutable_ancestor()->set_mtime_seconds(record.mtime().seconds());
  }
}

// Refuses `conflicts resolve --newest` if removing a copy would lose more than an older version.
Status CheckCopiesRemovable(const fs::ListedConflict& conflict, const fs::Vfs& vfs) {
  if (!conflict.repository.empty() && !conflict.is_settled) {
    return Status::Busy("the git repository " + conflict.repository +
                        " has conflicts, and --newest could drop commits. Nothing was removed. Run "
                        "`kvfs resolve --git` on that repository first.");
  }
  for (size_t i = 1; i < conflict.versions.size(); ++i) {
    const fs::ListedVersion& copy = conflict.versions[i];
    const std::string& file = conflict.versions.front().path;
    const bool is_dirty = copy.is_there && vfs.DirtyBytes(copy.ino) > 0;
    std::string why;
    switch (is_dirty ? fs::KeepReason::kEdited : copy.keep_reason) {
      case fs::KeepReason::kNone:
        continue;
      case fs::KeepReason::kOnlyVersion:
        why = "may be the only version left: " + file + " is gone";
        break;
      case fs::KeepReason::kOtherType:
        why = "cannot be compared with " + file + ": they differ in type or are directories";
        break;
      case fs::KeepReason::kEdited:
        why = "has been edited since the conflict";
        break;
      case fs::KeepReason::kNewer:
        why = "was written later than " + file;
        break;
    }
    return Status::Busy(copy.path + " " + why +
                        ". Nothing was removed. Rename or delete that copy and run the command "
                        "again, or pass --keep-both.");
  }
  return Status::Ok();
}

Status RemovalError(fs::Errno error, const std::string& path) {
  if (error == fs::Errno(EBUSY)) {
    return Status::Busy(path +
                        ": a conflict copy was changed while the command ran, and was kept. Check "
                        "it and run the command again.");
  }
  return FromErrno(error).Annotate(path);
}

Task<AdminResponse> CountConflicts(client::Client* client, size_t limit) {
  const auto count = co_await fs::CountOpenConflicts(client, limit + 1);
  if (!count.ok()) {
    co_return ops::ErrorResponse(FromErrno(count.error()).Annotate("cannot count the conflicts"));
  }
  AdminResponse response;
  response.mutable_conflicts()->set_count(static_cast<uint32_t>(std::min(*count, limit)));
  response.mutable_conflicts()->set_count_is_more(*count > limit);
  co_return response;
}

Task<AdminResponse> DiscardCopy(client::Client* client, env::Env env, fs::Vfs* vfs,
                                admin::ConflictsRequest request) {
  const admin::FileStamp& given = request.discard();
  const fs::FileStamp judged{given.ino(), given.size(), given.mtime(), given.ctime()};
  const fs::Errno removed = co_await fs::RemoveCopy(client, env, vfs, request.path(), judged);
  if (!removed.ok()) {
    co_return ops::ErrorResponse(RemovalError(removed, request.path()));
  }
  AdminResponse response;
  co_return response;
}

Task<AdminResponse> RecordRival(client::Client* client, env::Env env,
                                admin::ConflictsRequest request) {
  const Bytes& path = request.path();
  const size_t slash = path.rfind('/');
  fs::Namespace names({}, client, env, nullptr);
  const auto directory = co_await fs::FindPath(&names, path.substr(0, slash));
  fs::FsResult<Bytes> name = directory.ok() ? fs::Errno(EIO) : directory.error();
  if (directory.ok()) {
    fs::ConflictResolver resolver(client, env, nullptr);
    name = co_await resolver.RecordRival(directory->ino, path.substr(slash + 1), directory->ino,
                                         request.rival());
  }
  if (!name.ok()) {
    co_return ops::ErrorResponse(FromErrno(name.error()).Annotate(path));
  }
  AdminResponse response;
  response.mutable_conflicts()->set_rival_name(*name);
  co_return response;
}

}  // namespace

Status FromErrno(fs::Errno error) {
  const Code code = error == fs::Errno(ENOENT)    ? Code::kNotFound
                    : error == fs::Errno(ENOTDIR) ? Code::kNotFound
                    : error == fs::Errno(EEXIST)  ? Code::kAlreadyExists
                    : error == fs::Errno(EINVAL)  ? Code::kInvalidArgument
                    : error == fs::Errno(ENOSPC)  ? Code::kNoSpace
                    : error == fs::Errno(EROFS)   ? Code::kReadOnly
                                                  : Code::kIoError;
  return {code, std::strerror(error.value())};
}

void FilesystemAdmin::RegisterWith(ops::AdminService* service) {
  service->Register(AdminCommand::kExplain, this);
  service->Register(AdminCommand::kCollect, this);
  service->Register(AdminCommand::kConflicts, this);
  service->Register(AdminCommand::kQuota, this);
  service->Register(AdminCommand::kWalkProgress, this);
  if (service->Serves(AdminCommand::kCheck)) {
    service->Replace(AdminCommand::kCheck, this);
  } else {
    service->Register(AdminCommand::kCheck, this);
  }
}

Task<AdminResponse> FilesystemAdmin::Handle(AdminRequest request) {
  AdminResponse response;
  switch (request.command_case()) {
    case AdminCommand::kExplain:
      response = co_await Explain(request.explain());
      break;
    case AdminCommand::kCheck:
      response = co_await Check(std::move(request));
      break;
    case AdminCommand::kCollect:
      if (request.collect().has_sweep()) {
        response = co_await Sweep(request.collect().sweep());
      } else {
        response = co_await Collect();
      }
      break;
    case AdminCommand::kWalkProgress:
      response.mutable_walk_progress()->set_directories(walk_.directories);
      response.mutable_walk_progress()->set_all(walk_.homes);
      break;
    case AdminCommand::kConflicts:
      response = co_await Conflicts(request.conflicts());
      break;
    case AdminCommand::kQuota:
      response = co_await Quota(request.quota());
      break;
    default:
      response = ops::ErrorResponse(
          Status::InvalidArgument("the filesystem does not handle this command"));
      break;
  }
  co_return response;
}

Task<AdminResponse> FilesystemAdmin::Explain(admin::ExplainRequest request) {
  fs::FsResult<std::optional<fs::LocalPaths::Explanation>> local =
      std::optional<fs::LocalPaths::Explanation>();
  if (local_paths_ != nullptr) {
    local = co_await local_paths_->Explain(request.path());
  }
  const bool is_local = local.ok() && local->has_value();
  fs::FsResult<fs::Explanation> found = fs::Explanation();
  if (is_local) {
    found->attr = (*local)->attr;
    found->ref.ino = found->attr.ino;
  } else {
    found = co_await fs::ExplainPath(client_, env_, request.path());
  }
  if (!found.ok()) {
    co_return ops::ErrorResponse(FromErrno(found.error()).Annotate(request.path()));
  }
  found->attr.uid = ids_.user.ToLocal(found->attr.uid);
  found->attr.gid = ids_.group.ToLocal(found->attr.gid);
  AdminResponse response;
  Fill(*found, response.mutable_explain());
  if (node_ != nullptr) {
    const Status placed = ops::FillPlaces(node_, response.mutable_explain());
    if (!placed.ok()) {
      co_return ops::ErrorResponse(placed);
    }
  }
  if (is_local) {
    response.mutable_explain()->set_local_reason((*local)->reason);
  } else if (client::LocalReplica* const replica = client_->local_replica()) {
    const auto holders = co_await replica->HoldersOf(fs::keys::RecordItem(found->ref));
    if (!holders.ok()) {
      co_return ops::ErrorResponse(holders.status());
    }
    response.mutable_explain()->mutable_holders()->Add(holders->begin(), holders->end());
    if (replica->cache()->is_on()) {
      const std::vector<fs::InodeRef> roots(1, found->ref);
      const auto presence = co_await vfs_->on_demand()->PresenceOf(roots);
      if (!presence.ok()) {
        co_return ops::ErrorResponse(presence.status());
      }
      *response.mutable_explain()->mutable_presence() = ToProto(*presence);
    }
  }
  response.mutable_explain()->set_path(request.path());
  response.mutable_explain()->set_dirty_bytes(vfs_->DirtyBytes(found->ref.ino));
  co_return response;
}

Task<AdminResponse> FilesystemAdmin::Check(AdminRequest request) {
  AdminResponse response;
  fs::FsResult<fs::FsckReport> report = fs::Errno(EINVAL);
  if (store_ == nullptr) {
    const auto repair = static_cast<fs::ClusterRepair>(std::min(
        request.check().cluster_repair(), static_cast<uint32_t>(fs::ClusterRepair::kIdle)));
    report = co_await fs::CheckClusterFilesystem(client_, env_, repair, &walk_);
  } else {
    response = co_await store_->Handle(std::move(request));
    if (response.code() != 0 || response.check().next_place() < node::kEndOfPlaces) {
      co_return response;  // names are looked at with the last piece
    }
    auto pks = node::ListPartitionKeys(node_->store());
    if (!pks.ok()) {
      co_return ops::ErrorResponse(pks.error());
    }
    std::vector<fs::Ino> homes = fs::HomesAmong(*pks);
    report =
        co_await fs::CheckFilesystem(client_, env_, std::move(homes), /*repair=*/false, &walk_);
  }
  walk_.directories = 0;
  if (!report.ok()) {
    co_return ops::ErrorResponse(
        FromErrno(report.error()).Annotate("cannot traverse the filesystem"));
  }
  AddFsckReport(*report, response.mutable_check());
  co_return response;
}

Task<AdminResponse> FilesystemAdmin::Conflicts(admin::ConflictsRequest request) {
  constexpr size_t kMostListed = 1000;
  constexpr uint32_t kMostBytes = 1u << 20;
  if (request.begins_settling()) {
    const fs::Errno marked = co_await MarkBeforeSettling(vfs_, client_);
    if (!marked.ok()) {
      co_return ops::ErrorResponse(
          FromErrno(marked).Annotate("cannot save the present state, so nothing was resolved"));
    }
    AdminResponse ready;
    ready.mutable_conflicts();
    co_return ready;
  }
  if (request.only_count()) {
    co_return co_await CountConflicts(client_, kMostListed);
  }
  if (request.has_discard()) {
    co_return co_await DiscardCopy(client_, env_, vfs_, std::move(request));
  }
  if (!request.rival().empty()) {
    co_return co_await RecordRival(client_, env_, std::move(request));
  }
  const fs::ConflictFilter filter{request.descends(), request.skips_settled(),
                                  request.only_repository()};
  auto found = co_await fs::ListConflicts(client_, env_, request.path(), kMostListed, filter);
  if (!found.ok()) {
    co_return ops::ErrorResponse(FromErrno(found.error()).Annotate(request.path()));
  }
  const bool newest = request.action() == admin::ConflictsRequest::NEWEST;
  for (const fs::ListedConflict& conflict : *found) {
    const Status removable = newest ? CheckCopiesRemovable(conflict, *vfs_) : Status::Ok();
    if (!removable.ok()) {
      co_return ops::ErrorResponse(removable);
    }
  }
  AdminResponse response;
  for (fs::ListedConflict& conflict : *found) {
    Describe(conflict, response.mutable_conflicts()->add_conflicts());
    if (conflict.ancestor.has_value() && conflict.ancestor->ref.ino == request.ancestor()) {
      auto bytes = co_await fs::ReadAncestor(client_, env_, &*conflict.ancestor, request.offset(),
                                             kMostBytes, conflict.kept ? &*conflict.kept : nullptr);
      if (!bytes.ok()) {
        co_return ops::ErrorResponse(
            FromErrno(bytes.error())
                .Annotate("cannot read the common ancestor of " + request.path()));
      }
      response.mutable_conflicts()->set_ancestor_bytes(std::move(*bytes));
    }
    if (request.action() != admin::ConflictsRequest::LIST && !request.is_dry_run()) {
      const fs::Errno settled =
          co_await fs::SettleConflict(client_, env_, std::move(conflict), newest, vfs_);
      if (!settled.ok()) {
        co_return ops::ErrorResponse(RemovalError(settled, request.path()));
      }
    }
  }
  response.mutable_conflicts();
  co_return response;
}

Task<AdminResponse> FilesystemAdmin::Quota(admin::QuotaRequest request) {
  fs::Namespace names({}, client_, env_, nullptr);
  const auto found = co_await fs::FindPath(&names, request.path());
  if (!found.ok() || found->ino != found->home) {
    co_return ops::ErrorResponse(
        FromErrno(found.ok() ? fs::Errno(ENOTDIR) : found.error()).Annotate(request.path()));
  }
  std::optional<fs::QuotaState> state;
  fs::Errno done;
  if (request.action() == admin::QuotaRequest::GET) {
    auto got = co_await vfs_->quotas()->Get(found->ino);
    done = got.ok() ? fs::Errno() : got.error();
    state = got.ok() ? *got : std::nullopt;
  } else {
    std::optional<fs::QuotaState> limits;
    if (request.action() == admin::QuotaRequest::SET) {
      limits = fs::QuotaState{.limit_bytes = request.limit_bytes(),
                              .limit_files = request.limit_files()};
    }
    done = co_await vfs_->WhileStill([&]() -> Task<fs::Errno> {
      // What was counted and not added yet is counted again.
      vfs_->quotas()->Forget(found->ino);
      auto set = co_await fs::SetQuota(client_, found->ino, limits);
      if (set.ok() && limits) {
        state = *set;
      }
      co_return set.ok() ? fs::Errno() : set.error();
    });
  }
  if (!done.ok()) {
    co_return ops::ErrorResponse(FromErrno(done).Annotate(request.path()));
  }
  AdminResponse response;
  admin::QuotaResponse* const answer = response.mutable_quota();
  if (state) {
    answer->set_has_quota(true);
    answer->set_limit_bytes(state->limit_bytes);
    answer->set_limit_files(state->limit_files);
    answer->set_used_bytes(state->used_bytes);
    answer->set_used_files(state->used_files);
  }
  co_return response;
}

Task<AdminResponse> FilesystemAdmin::Sweep(admin::SweepCursor from) {
  const client::ReferenceCursor cursor{from.partition(), from.after()};
  const auto swept = co_await sweeper_.Sweep(cursor);
  if (!swept.ok()) {
    co_return ops::ErrorResponse(swept.status());
  }
  AdminResponse response;
  admin::CollectResponse* answer = response.mutable_collect();
  answer->set_dropped_references(swept->dropped);
  answer->set_skipped_references(swept->skipped);
  if (swept->next.has_value()) {
    answer->mutable_sweep()->set_partition(swept->next->partition);
    answer->mutable_sweep()->set_after(swept->next->after);
    answer->mutable_sweep()->set_partitions(1u << client_->info().partition_bits);
  }
  co_return response;
}

Task<AdminResponse> FilesystemAdmin::Collect() {
  const fs::Errno done = co_await vfs_->RunWorkNow();
  if (!done.ok()) {
    co_return ops::ErrorResponse(FromErrno(done));
  }
  AdminResponse response;
  admin::CollectResponse* answer = response.mutable_collect();
  if (store_ == nullptr) {
    if (client_->info().realm.is_everything()) {
      answer->mutable_sweep();
    }
    co_return response;
  }
  AdminRequest compact;
  compact.mutable_compact();
  AdminResponse compacted = co_await store_->Handle(std::move(compact));
  if (compacted.code() != 0) {
    co_return compacted;
  }
  answer->set_disk_bytes_before(compacted.compact().disk_bytes_before());
  answer->set_disk_bytes_after(compacted.compact().disk_bytes_after());
  co_return response;
}

}  // namespace kvfs::tools
