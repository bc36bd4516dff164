// The operations on names: lookup, the ones that make a name, the ones that take one away.
#include "fs/fuse/kernel/fuse_convert.h"
#include "fs/fuse/notify/grow_probe.h"
#include "fs/fuse/requests/fuse_server.h"
#include "fs/fuse/requests/privileges.h"

namespace kvfs::fs {
namespace {

void ReplyEntry(Request request, FuseServer* server, Ino parent, const FsResult<NodeReply>& node,
                bool may_cache = true) {
  if (!node.ok()) {
    request.Error(node.error());
    return;
  }
  fuse_entry_param entry = server->EntryOf(node->attr, parent);
  if (!may_cache || node->is_provisional) {
    entry.entry_timeout = 0;
  }
  if (request.Entry(entry) != 0) {
    server->vfs().Forget(node->attr.ino, 1);
  }
}

Task<void> Lookup(Request request, FuseServer* server, Ino parent, Bytes name) {
  const int32_t thread = request.who().pid;
  const PathAttempt attempt = server->path_retries().OfLookup(thread);
  FsResult<NodeReply> node = co_await server->vfs().Lookup(parent, std::move(name), attempt);
  if (attempt == PathAttempt::kRepeated) {
    // The retry may have ended unnoticed. As the entry is not cached, the open that is taken for
    // its end has in any case looked the name up itself.
    server->path_retries().LookedUp(thread, node.ok() ? node->attr.ino : 0);
    ReplyEntry(std::move(request), server, parent, node, /*may_cache=*/false);
    co_return;
  }
  if (!node.ok() && node.error() == Errno(ENOENT) &&
      server->NegativeEntry(parent).entry_timeout > 0 && server->vfs().MayKeepNames(parent)) {
    request.Entry(server->NegativeEntry(parent));
    co_return;
  }
  ReplyEntry(std::move(request), server, parent, node);
}

void OnLookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto* server = FuseServer::Of(req);
  if (parent == kRootIno && name == GrowProbeName()) {
    Request(req, &server->in_flight()).Entry(GrowProbeEntry());
    return;
  }
  Lookup(Request(req, &server->in_flight()), server, parent, name).Detach();
}

void OnForget(fuse_req_t req, fuse_ino_t ino, uint64_t count) {
  auto* server = FuseServer::Of(req);
  Request request(req, &server->in_flight());
  server->vfs().Forget(ino, count);
  request.None();
}

void OnForgetMulti(fuse_req_t req, size_t count, fuse_forget_data* forgets) {
  auto* server = FuseServer::Of(req);
  Request request(req, &server->in_flight());
  for (size_t i = 0; i < count; ++i) {
    server->vfs().Forget(forgets[i].ino, forgets[i].nlookup);
  }
  request.None();
}

Task<void> MakeNode(Request request, FuseServer* server, Ino parent, Bytes name, uint32_t mode,
                    uint64_t rdev) {
  if (const Errno allowed = CheckFileType(server->ids(), mode); !allowed.ok()) {
    request.Error(allowed);
    co_return;
  }
  mode = StorableMode(server->ids(), mode);
  FsResult<NodeReply> node =
      co_await server->vfs().MakeNode(parent, std::move(name), mode, rdev, request.who());
  ReplyEntry(std::move(request), server, parent, node);
}

void OnMakeNode(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, dev_t rdev) {
  auto* server = FuseServer::Of(req);
  MakeNode(Request(req, &server->in_flight()), server, parent, name, mode, rdev).Detach();
}

Task<void> MakeDirectory(Request request, FuseServer* server, Ino parent, Bytes name,
                         uint32_t mode) {
  FsResult<NodeReply> node =
      co_await server->vfs().MakeDirectory(parent, std::move(name), mode, request.who());
  ReplyEntry(std::move(request), server, parent, node);
}

void OnMakeDirectory(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) {
  auto* server = FuseServer::Of(req);
  MakeDirectory(Request(req, &server->in_flight()), server, parent, name, mode).Detach();
}

Task<void> MakeSymlink(Request request, FuseServer* server, Ino parent, Bytes name, Bytes target) {
  FsResult<NodeReply> node =
      co_await server->vfs().MakeSymlink(parent, std::move(name), std::move(target), request.who());
  ReplyEntry(std::move(request), server, parent, node);
}

void OnSymlink(fuse_req_t req, const char* target, fuse_ino_t parent, const char* name) {
  auto* server = FuseServer::Of(req);
  MakeSymlink(Request(req, &server->in_flight()), server, parent, name, target).Detach();
}

Task<void> Link(Request request, FuseServer* server, Ino ino, Ino parent, Bytes name) {
  FsResult<NodeReply> node = co_await server->vfs().Link(ino, parent, std::move(name));
  ReplyEntry(std::move(request), server, parent, node);
}

void OnLink(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent, const char* name) {
  auto* server = FuseServer::Of(req);
  Link(Request(req, &server->in_flight()), server, ino, parent, name).Detach();
}

Task<void> Unlink(Request request, FuseServer* server, Ino parent, Bytes name) {
  const PathAttempt attempt = server->path_retries().End(request.who().pid);
  Errno error = co_await server->vfs().Unlink(parent, std::move(name), attempt);
  server->path_retries().Failed(request.who().pid, attempt, error);
  request.Error(error);
}

void OnUnlink(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto* server = FuseServer::Of(req);
  Unlink(Request(req, &server->in_flight()), server, parent, name).Detach();
}

Task<void> RemoveDirectory(Request request, FuseServer* server, Ino parent, Bytes name) {
  const PathAttempt attempt = server->path_retries().End(request.who().pid);
  Errno error = co_await server->vfs().RemoveDirectory(parent, std::move(name), attempt);
  server->path_retries().Failed(request.who().pid, attempt, error);
  request.Error(error);
}

void OnRemoveDirectory(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto* server = FuseServer::Of(req);
  RemoveDirectory(Request(req, &server->in_flight()), server, parent, name).Detach();
}

Task<void> Rename(Request request, FuseServer* server, Ino parent, Bytes name, Ino new_parent,
                  Bytes new_name, RenameMode mode) {
  const PathAttempt attempt = server->path_retries().End(request.who().pid);
  Errno error = co_await server->vfs().Rename(parent, std::move(name), new_parent,
                                              std::move(new_name), mode, attempt);
  server->path_retries().Failed(request.who().pid, attempt, error);
  request.Error(error);
}

void OnRename(fuse_req_t req, fuse_ino_t parent, const char* name, fuse_ino_t new_parent,
              const char* new_name, unsigned flags) {
  auto* server = FuseServer::Of(req);
  Request request(req, &server->in_flight());
  std::optional<RenameMode> mode = ToRenameMode(flags);
  if (!mode.has_value()) {
    request.Error(EINVAL);
    return;
  }
  Rename(std::move(request), server, parent, name, new_parent, new_name, *mode).Detach();
}

}  // namespace

void AddNameOps(fuse_lowlevel_ops* ops) {
  ops->lookup = OnLookup;
  ops->forget = OnForget;
  ops->forget_multi = OnForgetMulti;
  ops->mknod = OnMakeNode;
  ops->mkdir = OnMakeDirectory;
  ops->symlink = OnSymlink;
  ops->link = OnLink;
  ops->unlink = OnUnlink;
  ops->rmdir = OnRemoveDirectory;
  ops->rename = OnRename;
}

}  // namespace kvfs::fs
