#include "kvcore/node/access/access_keeper.h"

#include <utility>

#include "kvcore/base/hash.h"
#include "kvcore/model/keys.h"

namespace kvfs::node {
namespace {

using replication::Method;

constexpr int64_t kTellMicros = 2'000'000;
constexpr int64_t kNanosPerMilli = 1'000'000;

Bytes AccessNoteKey() { return replication::NodeLocalKey("access"); }

// What mounts ask for. All else is between nodes, or for who administrates.
bool IsForClients(Method method) {
  switch (method) {
    case Method::kSubmit:
    case Method::kRead:
    case Method::kPutChunk:
    case Method::kDropChunk:
    case Method::kReadChunk:
    case Method::kChunkInfo:
    case Method::kSync:
    case Method::kDueWork:
    case Method::kSpace:
    case Method::kListChunks:
    case Method::kMembers:
    case Method::kMergeNow:
    case Method::kRelay:  // what is in it is looked at too
    case Method::kWatch:
    case Method::kTreeRead:
    case Method::kTreeCommit:
      return true;
    default:
      return false;
  }
}

// Of those for clients. (kMergeNow and kSync have nodes do what they would do anyway.)
bool Changes(Method method) {
  return method == Method::kSubmit || method == Method::kPutChunk || method == Method::kDropChunk ||
         method == Method::kTreeCommit;
}

}  // namespace

AccessKeeper::AccessKeeper(AccessOptions options, Parts parts)
    : options_(std::move(options)),
      parts_(std::move(parts)),
      changing_(parts_.scheduler),
      list_(options_.own),
      tasks_(parts_.scheduler) {}

Result<std::unique_ptr<AccessKeeper>> AccessKeeper::Open(AccessOptions options, Parts parts) {
  std::unique_ptr<AccessKeeper> keeper(new AccessKeeper(std::move(options), std::move(parts)));
  const Result<Bytes> note = keeper->parts_.store->Get(AccessNoteKey());
  if (note.ok()) {
    const auto kept = DecodeGrants(*note);
    if (!kept.ok()) {
      return Status::Corruption("malformed local record of the cluster's keys");
    }
    keeper->list_.Merge(kept->grants);
  } else if (note.status().code() != Code::kNotFound) {
    return note.status();
  }
  keeper->Publish(keeper->list_);
  return keeper;
}

Task<void> AccessKeeper::Close() {
  closing_.Set();
  co_await tasks_.Drain();
}

std::vector<Grant> AccessKeeper::Allowed() const {
  const std::lock_guard lock(mutex_);
  std::vector<Grant> allowed = list_.Allowed();
  std::erase_if(allowed, [](const Grant& grant) { return grant.is_guest; });
  return allowed;
}

std::map<env::NodeId, std::string> AccessKeeper::NodeNames() const {
  std::map<env::NodeId, std::string> names;
  for (const Grant& grant : Allowed()) {
    if (grant.role == Role::kNode) {
      names[grant.node] = grant.name;
    }
  }
  return names;
}

void AccessKeeper::Publish(const AccessList& list) {
  const std::vector<Grant> allowed = list.Allowed();
  auto clients = std::make_shared<Clients>();
  for (const Grant& grant : allowed) {
    clients->emplace(options_.client_number(grant.key), grant);
  }
  {
    const std::lock_guard lock(mutex_);
    list_ = list;
    clients_ = std::move(clients);
  }
  if (options_.changed) {
    options_.changed(allowed);
  }
}

Task<Status> AccessKeeper::Take(AccessList next) {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = AccessNoteKey();
  writes[0].value = EncodeGrants(next.Digest(), next.Shared());
  KVFS_CO_ASSIGN_OR_RETURN(const replication::Position position,
                           parts_.store->Apply(std::move(writes), {.will_sync = true}));
  Status synced = co_await parts_.store->Sync(position);
  KVFS_CO_RETURN_IF_ERROR(synced);
  env::Wake(parts_.jobs);
  Publish(next);
  co_return Status::Ok();
}

Task<Result<std::vector<env::NodeId>>> AccessKeeper::Change(
    const std::function<Status(AccessList*)>& change) {
  {
    auto guard = co_await changing_.Lock();
    AccessList next;
    {
      const std::lock_guard lock(mutex_);
      next = list_;
    }
    KVFS_CO_RETURN_IF_ERROR(change(&next));
    Status taken = co_await Take(std::move(next));
    KVFS_CO_RETURN_IF_ERROR(taken);
  }
  const std::vector<env::NodeId> others = parts_.others();
  std::vector<Task<Status>> told;  // all at once
  for (const env::NodeId node : others) {
    told.push_back(Exchange(node));
  }
  std::vector<env::NodeId> silent;
  for (size_t i = 0; i < others.size(); ++i) {
    Task<Status>& one = told[i];
    const Status heard = co_await one;
    if (!heard.ok()) {
      silent.push_back(others[i]);
    }
  }
  co_return silent;
}

Task<Result<std::vector<env::NodeId>>> AccessKeeper::Add(Grant grant) {
  const int64_t now = parts_.clock->WallNanos() / kNanosPerMilli;
  auto silent =
      co_await Change([&grant, now](AccessList* list) { return list->Add(grant, now).status(); });
  co_return silent;
}

Task<Result<std::vector<env::NodeId>>> AccessKeeper::Remove(AccessKey key) {
  const int64_t now = parts_.clock->WallNanos() / kNanosPerMilli;
  auto silent =
      co_await Change([&key, now](AccessList* list) { return list->Remove(key, now).status(); });
  co_return silent;
}

Task<void> AccessKeeper::SetGuests(std::vector<Grant> guests) {
  auto guard = co_await changing_.Lock();
  AccessList next;
  {
    const std::lock_guard lock(mutex_);
    next = list_;
  }
  next.SetGuests(guests);
  Publish(next);
}

// Both say what they have; who has it all already is told no more than a digest.
Task<Result<Bytes>> AccessKeeper::Handle(Bytes body) {
  KVFS_CO_ASSIGN_OR_RETURN(const ToldGrants told, DecodeGrants(body));
  auto guard = co_await changing_.Lock();
  AccessList next;
  {
    const std::lock_guard lock(mutex_);
    next = list_;
  }
  if (next.Merge(told.grants)) {
    Status taken = co_await Take(next);
    KVFS_CO_RETURN_IF_ERROR(taken);
  }
  const uint64_t digest = next.Digest();
  co_return EncodeGrants(digest, digest == told.digest ? std::vector<Grant>() : next.Shared());
}

Task<Status> AccessKeeper::Exchange(env::NodeId with) {
  Bytes own;
  {
    const std::lock_guard lock(mutex_);
    own = EncodeGrants(list_.Digest(), list_.Shared());
  }
  const auto answer =
      co_await parts_.peers->Call(with, Method::kAccess, std::move(own), kTellMicros);
  KVFS_CO_RETURN_IF_ERROR(answer.status());
  KVFS_CO_ASSIGN_OR_RETURN(const ToldGrants told, DecodeGrants(*answer));
  auto guard = co_await changing_.Lock();
  AccessList next;
  {
    const std::lock_guard lock(mutex_);
    next = list_;
  }
  if (next.Merge(told.grants)) {
    Status taken = co_await Take(std::move(next));
    co_return taken;
  }
  co_return Status::Ok();
}

Task<void> AccessKeeper::Compare() {
  const env::Job job(parts_.jobs, {"keys", "exchange access keys"});
  while (true) {
    const bool goes_on =
        co_await job.AwaitTurn(parts_.scheduler, &closing_, options_.compare_micros);
    if (!goes_on) {
      co_return;
    }
    const std::vector<env::NodeId> others = parts_.others();
    Status exchanged;
    // The node may be idle again before the turn of the one member that is on.
    for (size_t left = others.size(); left > 0 && !closing_; --left) {
      exchanged = co_await Exchange(others[next_++ % others.size()]);
      if (!env::IsUnanswered(exchanged)) {
        break;
      }
    }
    if (others.empty() || env::IsUnanswered(exchanged)) {
      job.ReportIdle();
    } else {
      job.Report(exchanged, options_.compare_micros);
    }
  }
}

Status AccessKeeper::Refuse(const Grant& grant, Status refusal) const {
  if (options_.warn &&
      refusals_.Allow(Bytes(AsBytes(grant.key)), parts_.clock->MonotonicMicros())) {
    options_.warn("refused a request with key " + ToHex(AsBytes(grant.key)) +
                  (grant.name.empty() ? "" : " (" + grant.name + ")") + ": " + refusal.message());
  }
  return refusal;
}

Result<replication::Realm> AccessKeeper::Check(env::NodeId from, Method method) const {
  if (!IsClient(from)) {
    return replication::Realm();  // the bus has seen the node's key
  }
  std::shared_ptr<const Clients> clients;
  {
    const std::lock_guard lock(mutex_);
    clients = clients_;
  }
  const auto client = clients->find(from & ~uint64_t{UINT32_MAX});
  if (client == clients->end()) {
    return Status::InvalidArgument(
        "the client's key is no longer allowed; add it again with `kvfs-admin keys add`");
  }
  const Grant& grant = client->second;
  if (grant.is_guest) {
    return method == Method::kRedeem
               ? Result<replication::Realm>(grant.realm)
               : Refuse(grant, Status::InvalidArgument("a token only allows `kvfs join`"));
  }
  if (grant.is_read_only && Changes(method)) {
    return Refuse(grant,
                  Status::ReadOnly("the client's key is read-only; use a key with write access"));
  }
  if (IsForClients(method) || (method == Method::kAdmin && grant.role != Role::kClient)) {
    return grant.realm;
  }
  return Refuse(
      grant, Status::InvalidArgument(
                 method == Method::kAdmin
                     ? "a client key cannot administer the cluster; use an admin key or a node key"
                     : "only nodes may send this request"));
}

}  // namespace kvfs::node
