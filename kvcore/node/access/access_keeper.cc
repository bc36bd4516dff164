#include "kvcore/node/access/access_keeper.h"

#include <algorithm>
#include <utility>

#include "kvcore/base/hash.h"
#include "kvcore/journal/state/shared.h"
#include "kvcore/model/keys.h"
#include "kvcore/node/access/kv_key_rule.h"
#include "kvcore/node/access/read_only_rule.h"
#include "kvcore/proto/rpc.pb.h"

namespace kvfs::node {
namespace {

using replication::Method;

constexpr env::JobKind kKeysJob{"keys", "exchange access keys"};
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
    case Method::kRepair:  // read repair
    case Method::kRelay:  // what is in it is looked at too
    case Method::kWatch:
    case Method::kTreeRead:
    case Method::kTreeCommit:
      return true;
    default:
      return false;
  }
}

// Of those for clients. (kMergeNow, kRepair and kSync have nodes do what they would do anyway.)
bool Changes(Method method) {
  return method == Method::kSubmit || method == Method::kPutChunk || method == Method::kDropChunk ||
         method == Method::kTreeCommit;
}

}  // namespace

Result<std::vector<Grant>> LoadGrants(replication::LocalStore* store) {
  const Result<Bytes> note = store->Get(AccessNoteKey());
  if (note.status().code() == Code::kNotFound) {
    return std::vector<Grant>();
  }
  KVFS_RETURN_IF_ERROR(note.status());
  auto kept = DecodeGrants(*note);
  if (!kept.ok()) {
    return Status::Corruption("malformed local record of the cluster's keys");
  }
  return std::move(kept->grants);
}

AccessKeeper::AccessKeeper(AccessOptions options, Parts parts)
    : options_(std::move(options)),
      parts_(std::move(parts)),
      changing_(parts_.scheduler),
      list_(options_.own, parts_.self) {}

Result<std::unique_ptr<AccessKeeper>> AccessKeeper::Open(AccessOptions options, Parts parts) {
  std::unique_ptr<AccessKeeper> keeper(new AccessKeeper(std::move(options), std::move(parts)));
  KVFS_ASSIGN_OR_RETURN(const std::vector<Grant> stored, LoadGrants(keeper->parts_.store));
  keeper->list_.Merge(stored);
  keeper->Publish(keeper->list_);
  return keeper;
}

std::vector<Grant> AccessKeeper::Allowed() const {
  const std::lock_guard lock(mutex_);
  std::vector<Grant> allowed = list_.Allowed();
  std::erase_if(allowed, [](const Grant& grant) { return grant.is_guest; });
  return allowed;
}

std::vector<Grant> AccessKeeper::Leaving() const {
  const std::lock_guard lock(mutex_);
  return list_.Leaving();
}

std::vector<Grant> AccessKeeper::Suspended() const {
  const std::lock_guard lock(mutex_);
  return list_.Suspended();
}

journal::Roster AccessKeeper::roster() const {
  const std::lock_guard lock(mutex_);
  return roster_.roster;
}

bool AccessKeeper::IsReadOnly(env::NodeId node) const {
  const std::lock_guard lock(mutex_);
  return read_only_.contains(node);
}

Result<ToldGrants> AccessKeeper::DecodeFrom(env::NodeId from, ByteView bytes) const {
  KVFS_ASSIGN_OR_RETURN(ToldGrants told, DecodeGrants(bytes));
  if (IsReadOnly(from)) {
    told.grants = read_only::AcceptedKeys(list(), from, told.grants);
  }
  return told;
}

AccessList AccessKeeper::list() const {
  const std::lock_guard lock(mutex_);
  return list_;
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
  RosterKeys roster{.encoded = {}, .roster = list.ToRoster()};
  if (const std::vector<Grant> keys = list.RosterKeys(); !keys.empty()) {
    roster.encoded = EncodeGrants(0, keys);
    roster.digest = SipHash24({}, roster.encoded) | 1;
  }
  {
    const std::lock_guard lock(mutex_);
    read_only_ = roster.roster.read_only;
  }
  // First, so that the connections are closed when anybody is told that this node has the list.
  if (options_.changed) {
    options_.changed(allowed);
  }
  if (options_.leaving_changed) {
    std::vector<AccessKey> keys;
    std::ranges::transform(list.Leaving(), std::back_inserter(keys), &Grant::key);
    options_.leaving_changed(keys);
  }
  if (parts_.roster_changed) {
    parts_.roster_changed(roster.roster);
  }
  const std::lock_guard lock(mutex_);
  list_ = list;
  clients_ = std::move(clients);
  roster_ = std::move(roster);
}

Result<bool> AccessKeeper::Merge(const std::vector<Grant>& told, Effect effect) {
  const std::lock_guard lock(publishing_);
  AccessList next = list();
  if (!next.Merge(told)) {
    return false;
  }
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = AccessNoteKey();
  writes[0].value = EncodeGrants(next.Digest(), next.Shared());
  KVFS_RETURN_IF_ERROR(parts_.store->Apply(std::move(writes), {.will_sync = true}).status());
  if (effect == Effect::kInForce) {
    env::Wake(parts_.jobs);
    Publish(next);
  }
  return true;
}

// The second step stores it again, because a change may have come with a message meanwhile.
Task<Status> AccessKeeper::Take(std::vector<Grant> told) {
  static constexpr std::array kSteps{Effect::kStored, Effect::kInForce};
  for (const Effect effect : kSteps) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_changed, Merge(told, effect));
    if (has_unsynced_.exchange(false) || has_changed) {
      const Status synced = co_await parts_.store->Sync(parts_.store->LastPosition());
      KVFS_CO_RETURN_IF_ERROR(synced);
    }
  }
  co_return Status::Ok();
}

Status AccessKeeper::CheckCall(env::NodeId to, Method method, ByteView body) const {
  if (IsReadOnly(to) && !read_only::MayBeAsked(method, body)) {
    return Status::Unavailable("node " + std::to_string(to) +
                               " is read-only, so its answer would not count; ask on that machine");
  }
  return Status::Ok();
}

void AccessKeeper::Restrict(env::NodeId from, pb::RpcHeader* header) const {
  if (IsReadOnly(from)) {
    *header = read_only::AcceptedHeader(*header);
  }
}

void AccessKeeper::OnSend(env::NodeId to, pb::RpcHeader* header) {
  const std::lock_guard lock(mutex_);
  if (IsClient(to) || roster_.digest == 0) {
    return;
  }
  header->set_roster_digest(roster_.digest);
  if (reported_[to] != std::pair(header->receiver_life(), roster_.digest)) {
    header->set_roster(roster_.encoded);
  }
}

bool AccessKeeper::OnReceive(env::NodeId from, const pb::RpcHeader& header) {
  // Such a message was on its way. Of two nodes that remove each other, the first one heard wins.
  if (const std::lock_guard lock(mutex_); roster_.roster.removed.contains(from)) {
    return false;
  }
  // Publish() is under way, so the journal may not know of the mark yet.
  if (const std::lock_guard lock(mutex_);
      read_only_.contains(from) != roster_.roster.IsReadOnly(from)) {
    return false;
  }
  if (IsClient(from) || header.roster_digest() == 0) {
    return true;
  }
  if (!header.roster().empty()) {
    const Result<ToldGrants> told = DecodeFrom(from, header.roster());
    const Result<bool> merged = told.ok() ? Merge(told->grants, Effect::kInForce) : told.status();
    if (!merged.ok()) {
      env::Job(parts_.jobs, kKeysJob).Report(merged.status(), options_.compare_micros);
      return false;
    }
    has_unsynced_ = has_unsynced_ || *merged;
  }
  const std::lock_guard lock(mutex_);
  reported_[from] = {header.sender_life(), header.roster_digest()};
  return true;
}

Task<Status> AccessKeeper::ChangeHere(const std::function<Status(AccessList*)>& change) {
  auto guard = co_await changing_.Lock();
  AccessList next = list();
  KVFS_CO_RETURN_IF_ERROR(change(&next));
  co_return co_await Take(next.Shared());
}

Task<Result<std::vector<env::NodeId>>> AccessKeeper::Change(
    const std::function<Status(AccessList*)>& change) {
  if (IsReadOnly(parts_.self)) {
    co_return journal::ReadOnlyMemberError();
  }
  const Status changed = co_await ChangeHere(change);
  KVFS_CO_RETURN_IF_ERROR(changed);
  std::vector<env::NodeId> others = parts_.others();
  std::erase_if(others, [names = NodeNames()](env::NodeId node) { return !names.contains(node); });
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
  grant.added_by = parts_.self;
  const std::function<Status(AccessList*)> add = [this, &grant, now](AccessList* list) {
    KVFS_RETURN_IF_ERROR(list->Add(grant, now).status());
    return list->SetOwnMachine(options_.machine);
  };
  auto silent = co_await Change(add);
  co_return silent;
}

Task<Result<std::vector<env::NodeId>>> AccessKeeper::Remove(AccessKey key, bool is_leaving) {
  const int64_t now = parts_.clock->WallNanos() / kNanosPerMilli;
  auto silent = co_await Change(
      [&](AccessList* list) { return list->Remove(key, now, is_leaving).status(); });
  co_return silent;
}

Task<Status> AccessKeeper::SetStorage(env::NodeId node, journal::Storage storage) {
  const std::function<Status(AccessList*)> set = [node, storage](AccessList* list) {
    return list->SetStorage(node, storage);
  };
  co_return co_await ChangeHere(set);
}

Task<Status> AccessKeeper::RecordMachine() {
  const std::function<Status(AccessList*)> set = [this](AccessList* list) {
    return list->SetOwnMachine(options_.machine);
  };
  co_return co_await ChangeHere(set);
}

Task<void> AccessKeeper::SetGuests(std::vector<Grant> guests) {
  auto guard = co_await changing_.Lock();
  const std::lock_guard lock(publishing_);
  AccessList next = list();
  next.SetGuests(guests);
  Publish(next);
}

// Both say what they have; who has it all already is told no more than a digest.
Task<Result<Bytes>> AccessKeeper::Handle(env::NodeId from, Bytes body) {
  KVFS_CO_ASSIGN_OR_RETURN(const ToldGrants told, DecodeFrom(from, body));
  Status taken = co_await Take(told.grants);
  KVFS_CO_RETURN_IF_ERROR(taken);
  const AccessList next = list();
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
  KVFS_CO_ASSIGN_OR_RETURN(const ToldGrants told, DecodeFrom(with, *answer));
  co_return co_await Take(told.grants);
}

env::BackgroundJob::Spec AccessKeeper::JobSpec() {
  return {.kind = kKeysJob,
          .pass = [this] { return Compare(); },
          .pause_micros = options_.compare_micros};
}

Task<env::PassResult> AccessKeeper::Compare() {
  const std::vector<env::NodeId> others = parts_.others();
  Status exchanged;
  // The node may be idle again before the turn of the one member that is on.
  for (size_t left = others.size(); left > 0 && !job_.is_stopping(); --left) {
    exchanged = co_await Exchange(others[next_++ % others.size()]);
    if (!env::IsUnanswered(exchanged)) {
      break;
    }
  }
  if (others.empty() || env::IsUnanswered(exchanged)) {
    co_return env::PassEnd::kNoWork;
  }
  co_return env::CheckedUnless(exchanged);
}

Status AccessKeeper::Refuse(const Grant& grant, Status refusal) const {
  if (options_.warn &&
      refusals_.Allow(Bytes(AsBytes(grant.key)), parts_.clock->MonotonicMicros())) {
    options_.warn("refused a request with key " + ToHex(AsBytes(grant.key)) +
                  (grant.name.empty() ? "" : " (" + grant.name + ")") + ": " + refusal.message());
  }
  return refusal;
}

int64_t AccessKeeper::JoinedAt(env::NodeId node) const {
  if (IsClient(node)) {
    return 0;
  }
  const std::lock_guard lock(mutex_);
  for (const Grant& grant : list_.Allowed()) {
    if (grant.role == Role::kNode && grant.node == node) {
      return static_cast<int64_t>(grant.first_stamp);
    }
  }
  return 0;
}

Result<replication::Realm> AccessKeeper::Check(env::NodeId from, Method method,
                                               ByteView body) const {
  if (!IsClient(from)) {  // the bus has seen the node's key
    if (from != parts_.self && IsReadOnly(from) && !read_only::MayRequest(method, body)) {
      return Status::ReadOnly("node " + std::to_string(from) +
                              " was invited with --read-only, so it may only read");
    }
    return replication::Realm();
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
  if (grant.role == Role::kKv) {
    Status allowed = CheckKvKeyRequest(
        {.is_read_only = grant.is_read_only, .derives_tree = parts_.peers->derives_tree()}, method,
        body);
    if (!allowed.ok()) {
      return Refuse(grant, std::move(allowed));
    }
    return grant.realm;
  }
  if (grant.role == Role::kNode && grant.is_read_only && !read_only::MayRequestAsClient(method)) {
    return Refuse(grant, Status::ReadOnly("the key of a machine that was invited with --read-only "
                                          "serves only that machine's own folder"));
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
