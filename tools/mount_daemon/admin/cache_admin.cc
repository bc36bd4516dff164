#include "tools/mount_daemon/admin/cache_admin.h"

#include <fcntl.h>

#include "fs/names/paths.h"
#include "kvcore/env/posix/unique_fd.h"
#include "kvcore/ops/take_part.h"
#include "tools/common/cli/size.h"
#include "tools/mount_daemon/admin/filesystem_admin.h"
#include "tools/mount_daemon/options/settings.h"

namespace kvfs::tools {
namespace {

std::vector<fs::InodeRef> InodesOf(const std::vector<fs::pb::Pin>& pins) {
  std::vector<fs::InodeRef> refs;
  refs.reserve(pins.size());
  for (const fs::pb::Pin& pin : pins) {
    refs.push_back({pin.ino(), pin.home()});
  }
  return refs;
}

// The size as mount.conf has it, without rounding.
std::string SizeSetting(uint64_t bytes) {
  return bytes == 0                ? ""
         : bytes % (1U << 30) == 0 ? std::to_string(bytes >> 30) + "G"
         : bytes % (1U << 20) == 0 ? std::to_string(bytes >> 20) + "M"
                                   : std::to_string(bytes);
}

}  // namespace

admin::Presence ToProto(const fs::OnDemand::Presence& presence) {
  admin::Presence out;
  out.set_bytes(presence.bytes);
  out.set_absent_bytes(presence.absent_bytes);
  out.set_unsent_bytes(presence.unsent_bytes);
  out.set_is_pinned(presence.is_pinned);
  return out;
}

Task<ops::AdminResponse> CacheAdmin::Handle(ops::AdminRequest request) {
  ops::AdminResponse response;
  const Status served = co_await Serve(&request.cache(), response.mutable_cache());
  Describe(response.mutable_cache());
  if (!served.ok()) {
    response = ops::ErrorResponse(served);
  }
  co_return response;
}

Task<Status> CacheAdmin::Serve(const Request* request, admin::CacheStatus* status) {
  if (request->action() == Request::SEED) {
    co_return co_await Seed(request);
  }
  KVFS_CO_ASSIGN_OR_RETURN(Pins pins, co_await Resolve(request));
  switch (request->action()) {
    case Request::STATUS:
      co_return co_await Measure(status);
    case Request::FETCH:
      if (cache()->is_on()) {
        // A report that was held up, as by a pause, may be older than the others' latest changes.
        (void)co_await parts_.node->journal()->ExchangeProgress();
        status->set_awaited_pass(parts_.files->prefetcher()->Hurry());
      }
      co_return Status::Ok();
    case Request::PIN:
      co_return co_await Pin(std::move(pins), status);
    case Request::UNPIN:
      co_return co_await Unpin(request, std::move(pins));
    case Request::EVICT:
      co_return co_await Evict(request, std::move(pins), status);
    case Request::RESIZE:
      co_return co_await Resize(request->limit_bytes());
    case Request::MISSING: {
      KVFS_CO_ASSIGN_OR_RETURN(fs::LossCheck::Listing lost,
                               co_await parts_.files->losses()->List());
      status->mutable_missing()->Assign(lost.paths.begin(), lost.paths.end());
      status->set_has_more_missing(lost.has_more);
      co_return Status::Ok();
    }
    default:
      co_return Status::Ok();
  }
}

Task<Status> CacheAdmin::Seed(const Request* request) {
  fs::Namespace names({}, parts_.client, parts_.node->env(), nullptr);
  for (const Bytes& path : request->paths()) {
    const auto found = co_await fs::FindPath(&names, path);
    const env::posix::UniqueFd copy(
        open((request->source() + path).c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    const std::function<Bytes(uint64_t, uint32_t)> read = [&copy](uint64_t offset, uint32_t size) {
      Bytes bytes(size, '\0');
      bytes.resize(
          std::max<ssize_t>(pread(copy.get(), bytes.data(), size, static_cast<off_t>(offset)), 0));
      return bytes;
    };
    if (found.ok() && copy.valid()) {
      const Status seeded = co_await parts_.files->Seed(*found, read);
      KVFS_CO_RETURN_IF_ERROR(seeded.Annotate(path));
    }
  }
  co_return Status::Ok();
}

Task<Result<CacheAdmin::Pins>> CacheAdmin::Resolve(const Request* request) {
  fs::Namespace names({}, parts_.client, parts_.node->env(), nullptr);
  Pins pins;
  for (const Bytes& path : request->paths()) {
    const size_t slash = path.rfind('/');
    const auto parent = co_await fs::FindPath(&names, path.substr(0, slash));
    const auto found = co_await fs::FindPath(&names, path);
    if (!parent.ok() || (!found.ok() && request->action() != Request::UNPIN)) {
      const fs::Errno error = parent.ok() ? found.error() : parent.error();
      co_return error == fs::Errno(ENOENT)
          ? Status::NotFound(path + " does not exist, or is machine-local")
          : FromErrno(error).Annotate(path);
    }
    fs::pb::Pin& pin = pins.emplace_back();
    pin.set_ino(found.ok() ? found->ino : 0);
    pin.set_home(found.ok() ? found->home : 0);
    pin.set_parent(parent->ino);
    pin.set_name(path.substr(slash + 1));
  }
  co_return pins;
}

Task<Result<fs::OnDemand::Presence>> CacheAdmin::CheckFits(std::vector<fs::InodeRef> roots) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto presence,
                           co_await parts_.files->PresenceOf(std::move(roots)));
  KVFS_CO_ASSIGN_OR_RETURN(const auto space, parts_.node->store()->GetSpace());
  if (presence.absent_bytes > space.available_bytes) {
    co_return Status::NoSpace("this machine would have to fetch " +
                              FormatSize(presence.absent_bytes) + ", but has only " +
                              FormatSize(space.available_bytes) +
                              " free; keep less, or make room with `kvfs evict`");
  }
  co_return presence;
}

Task<Status> CacheAdmin::Pin(Pins pins, admin::CacheStatus* status) {
  std::vector<fs::InodeRef> roots = InodesOf(pins);
  KVFS_CO_ASSIGN_OR_RETURN(const auto presence, co_await CheckFits(roots));
  *status->mutable_presence() = ToProto(presence);
  const fs::pb::Pins all = co_await parts_.files->CurrentPins();
  if (presence.absent_bytes > 0 && !all.pins().empty()) {
    const std::vector<fs::InodeRef> earlier = parts_.files->prefetcher()->Roots();
    roots.insert(roots.end(), earlier.begin(), earlier.end());
    const auto together = co_await CheckFits(roots);
    KVFS_CO_RETURN_IF_ERROR(together.status().Annotate("with the earlier pins"));
  }
  co_return co_await parts_.files->Pin(std::move(pins));
}

Task<Status> CacheAdmin::Unpin(const Request* request, Pins pins) {
  const fs::pb::Pins all = co_await parts_.files->CurrentPins();
  for (int i = 0; i < request->paths_size(); ++i) {
    if (std::ranges::none_of(all.pins(), std::bind_front(fs::IsSamePin, pins[i]))) {
      co_return Status::NotFound(request->paths(i) +
                                 " has no pin of its own; `kvfs cache` lists the pins");
    }
  }
  co_return co_await parts_.files->Unpin(std::move(pins));
}

Task<Status> CacheAdmin::Evict(const Request* request, Pins targets, admin::CacheStatus* status) {
  // A machine that becomes thin counts as full until the layout change has ended.
  constexpr int kLooks = 200;
  Describe(status);
  for (int look = 0; status->is_thin() && !cache()->is_on(); ++look) {
    if (look == kLooks) {
      co_return Status::Unavailable(
          "this machine is still becoming thin; connect the others and try again");
    }
    co_await env::SleepFor(parts_.node->env().scheduler, 100'000);
  }
  if (!cache()->is_on()) {
    co_return Status::InvalidArgument(
        "this machine holds all content; `kvfs cache --size 20G` makes it thin");
  }
  const std::vector<fs::InodeRef> roots = InodesOf(targets);
  for (int i = 0; i < request->paths_size(); ++i) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned, co_await parts_.files->IsPinned(roots[i]));
    if (is_pinned) {
      co_return Status::InvalidArgument(request->paths(i) +
                                        " is pinned; remove the pin with `kvfs unpin` first");
    }
  }
  if (cache()->full_members()->Reachable().empty()) {
    co_return Status::Unavailable(
        "no machine with all content is reachable to confirm its copy; connect one and try again");
  }
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t evicted, co_await parts_.files->Evict(roots));
  KVFS_CO_ASSIGN_OR_RETURN(const auto presence, co_await parts_.files->PresenceOf(roots));
  status->set_evicted_bytes(evicted);
  *status->mutable_presence() = ToProto(presence);
  co_return Status::Ok();
}

Task<Status> CacheAdmin::Resize(uint64_t limit_bytes) {
  if (limit_bytes == 0 && cache()->is_on()) {
    const std::vector<fs::InodeRef> everything(1, fs::RootOf(parts_.client));
    const auto fits = co_await CheckFits(everything);
    KVFS_CO_RETURN_IF_ERROR(fits.status());
  }
  const Status changed = co_await ops::SetThin(parts_.node, limit_bytes != 0);
  KVFS_CO_RETURN_IF_ERROR(changed);
  if (limit_bytes != 0) {
    cache()->keeper()->SetLimit(limit_bytes);
  }
  co_return ChangeSetting(parts_.data_directory, "cache", SizeSetting(limit_bytes))
      .Annotate("the size has changed, but only until the next mount");
}

Task<Status> CacheAdmin::Measure(admin::CacheStatus* status) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto usage, co_await cache()->Measure());
  status->set_cached_bytes(usage.cached_bytes);
  status->set_pinned_bytes(usage.pinned_bytes);
  status->set_unsent_bytes(usage.unsent_bytes);
  const fs::pb::Pins all = co_await parts_.files->CurrentPins();
  const Pins pins = fs::ListedPins(all);
  for (const fs::pb::Pin& pin : pins) {
    const auto path = co_await fs::PathOfDirectory(parts_.client, pin.parent());
    if (path.ok() && !path->starts_with('?')) {
      status->add_pins(*path + "/" + pin.name());
    }
  }
  co_return Status::Ok();
}

void CacheAdmin::Describe(admin::CacheStatus* status) const {
  const auto members = parts_.node->journal()->shared().members->Get();
  const env::NodeId self = parts_.node->self();
  const std::vector<env::NodeId>& full = members->content.sets.back();
  const bool will_be_full = std::ranges::contains(full, self);
  status->set_is_thin(members->thin.contains(self) && !will_be_full);
  status->set_is_filling(will_be_full && !members->HoldsAllContent(self));
  const auto whole = [&](const std::vector<env::NodeId>& nodes) {
    return std::ranges::count_if(nodes, [&](env::NodeId node) {
      const journal::Progress& progress = *parts_.node->journal()->shared().progress;
      return !members->filling.contains(node) && (node == self || !progress.LacksContent(node));
    });
  };
  status->set_full_copies(std::min(whole(members->content.sets.front()), whole(full)));
  status->mutable_thin_nodes()->Assign(members->thin.begin(), members->thin.end());
  status->set_limit_bytes(status->is_thin() ? cache()->keeper()->limit_bytes() : 0);
  const fs::Prefetcher::Progress progress = parts_.files->prefetcher()->progress();
  status->set_passes(progress.passes);
  status->set_missing_bytes(progress.missing_bytes);
  status->set_fetch_error(progress.outcome.message());
}

}  // namespace kvfs::tools
