// Answers the requests of echoes, so that none of their changes reaches the Vfs. All other requests
// pass on to the real operations.
#include "fs/fuse/kernel/fuse_convert.h"
#include "fs/fuse/notify/echo_caller.h"
#include "fs/fuse/notify/grow_probe.h"
#include "fs/fuse/requests/fuse_server.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kEchoHandle = UINT64_MAX;

const fuse_lowlevel_ops& RealOps() {
  static const fuse_lowlevel_ops kOps = [] {
    fuse_lowlevel_ops ops{};
    AddNameOps(&ops);
    AddAttrOps(&ops);
    AddFileOps(&ops);
    return ops;
  }();
  return kOps;
}

Request EchoRequest(fuse_req_t req) { return {req, &FuseServer::Of(req)->in_flight()}; }

std::shared_ptr<EchoRun> UnprovenRunOf(fuse_req_t req) {
  return FuseServer::Of(req)->echoes()->RunOf(fuse_req_ctx(req)->pid);
}

std::shared_ptr<EchoRun> ProvenRunOf(fuse_req_t req) {
  std::shared_ptr<EchoRun> run = UnprovenRunOf(req);
  return run != nullptr && run->proven_directory != 0 ? run : nullptr;
}

bool IsPhantom(Ino ino) { return ino > kGrowProbeIno; }

// The entry has no time-out, so every other program looks the name up again.
fuse_entry_param PhantomEntry(Ino ino, bool is_directory) {
  fuse_entry_param entry = GrowProbeEntry();
  entry.ino = entry.attr.st_ino = ino;
  entry.attr.st_mode = (is_directory ? S_IFDIR : S_IFREG) | S_IRWXU;
  return entry;
}

Task<void> ShowName(Request request, FuseServer* server, std::shared_ptr<EchoRun> run, size_t i) {
  const FsResult<Attr> attr = co_await run->echo.show(i);
  run->was_shown[i] = attr.ok();
  if (!attr.ok() || run->echo.names[i].shown == Echo::kAbsent) {
    // Unlike most errors of a revalidation, ENOMEM leaves the cached entry attached.
    request.Error(attr.ok() ? ENOENT : ENOMEM);
  } else if (attr->ino == 0) {
    request.Entry(PhantomEntry(run->first_phantom + i, run->echo.is_directory));
  } else {
    fuse_entry_param entry{};
    entry.ino = server->node_ids().IdOf(attr->ino);
    entry.attr = ToStat(*attr, server->ids());
    if (request.Entry(entry) != 0) {
      server->vfs().Forget(attr->ino, 1);
    }
  }
}

void OnEchoLookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
  if (name == EchoCaller::ProbeName()) {
    if (const auto run = UnprovenRunOf(req)) {
      run->proven_directory = parent;
    }
    return EchoRequest(req).Error(ENOENT);
  }
  const auto run = ProvenRunOf(req);
  for (size_t i = 0; run != nullptr && i < run->echo.names.size(); ++i) {
    const Echo::Name& one = run->echo.names[i];
    if (one.shown != Echo::kPresent && one.entry == EntryName{parent, name}) {
      return ShowName(EchoRequest(req), FuseServer::Of(req), run, i).Detach();
    }
  }
  RealOps().lookup(req, parent, name);
}

// The kernel applies a successful call to its cache, which must not hit an entry that is real.
Errno CheckShown(const EchoRun& run) {
  return run.was_shown[0] && run.was_shown[run.echo.names.size() - 1] ? 0 : EAGAIN;
}

template <auto kOperation, typename... Arguments>
void OnEchoMake(fuse_req_t req, fuse_ino_t parent, const char* name, Arguments... arguments) {
  const auto run = ProvenRunOf(req);
  if (run == nullptr) {
    (RealOps().*kOperation)(req, parent, name, arguments...);
  } else if (run->echo.created != 0) {
    RealOps().lookup(req, parent, name);  // the reply has the same form
  } else {
    EchoRequest(req).Entry(PhantomEntry(run->first_phantom, run->echo.is_directory));
  }
}

template <auto kOperation, typename... Arguments>
void OnEchoUnname(fuse_req_t req, Arguments... arguments) {
  if (const auto run = ProvenRunOf(req)) {
    return EchoRequest(req).Error(CheckShown(*run));
  }
  (RealOps().*kOperation)(req, arguments...);
}

void OnEchoGetAttr(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  if (const auto run = IsPhantom(ino) ? ProvenRunOf(req) : nullptr) {
    return EchoRequest(req).Attr(PhantomEntry(ino, run->echo.is_directory).attr, 0);
  }
  RealOps().getattr(req, ino, file);
}

// The kernel applies this reply even if an invalidation has overtaken it, so it has no time-out.
Task<void> ShowAttributes(Request request, FuseServer* server, Ino ino) {
  const FsResult<Attr> attr = co_await server->vfs().GetAttr(ino);
  if (attr.ok()) {
    request.Attr(ToStat(*attr, server->ids()), 0);
  } else {
    request.Error(attr.error());
  }
}

void OnEchoSetAttr(fuse_req_t req, fuse_ino_t ino, struct stat* attr, int to_set,
                   fuse_file_info* file) {
  if (ProvenRunOf(req) == nullptr) {
    RealOps().setattr(req, ino, attr, to_set, file);
  } else if (IsPhantom(ino)) {
    OnEchoGetAttr(req, ino, nullptr);  // the reply has the same form
  } else {
    ShowAttributes(EchoRequest(req), FuseServer::Of(req), ino).Detach();
  }
}

void OnEchoOpen(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  if (ProvenRunOf(req) == nullptr) {
    return RealOps().open(req, ino, file);
  }
  file->fh = kEchoHandle;
  file->keep_cache = file->noflush = 1;
  EchoRequest(req).Open(*file);
}

// A release names no thread.
template <auto kOperation>
void OnEchoClose(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  if (file->fh == kEchoHandle) {
    return EchoRequest(req).Error(0);
  }
  (RealOps().*kOperation)(req, ino, file);
}

}  // namespace

void AddEchoOps(fuse_lowlevel_ops* ops) {
  ops->lookup = OnEchoLookup;
  ops->mknod = OnEchoMake<&fuse_lowlevel_ops::mknod>;
  ops->mkdir = OnEchoMake<&fuse_lowlevel_ops::mkdir>;
  ops->unlink = OnEchoUnname<&fuse_lowlevel_ops::unlink>;
  ops->rmdir = OnEchoUnname<&fuse_lowlevel_ops::rmdir>;
  ops->rename = OnEchoUnname<&fuse_lowlevel_ops::rename>;
  ops->getattr = OnEchoGetAttr;
  ops->setattr = OnEchoSetAttr;
  ops->open = OnEchoOpen;
  ops->flush = OnEchoClose<&fuse_lowlevel_ops::flush>;
  ops->release = OnEchoClose<&fuse_lowlevel_ops::release>;
}

}  // namespace kvfs::fs
