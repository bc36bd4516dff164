#include "kvcore/node/rpc/rpc.h"

#include <algorithm>
#include <string>
#include <utility>

#include "kvcore/base/hash.h"
#include "kvcore/env/request_number.h"
#include "kvcore/env/request_scope.h"
#include "kvcore/model/ping.h"
#include "kvcore/model/wire_compression.h"
#include "kvcore/node/rpc/lanes.h"

namespace kvfs::node {
namespace {

Status TimedOut(env::NodeId to) {
  return {Code::kOutcomeUnknown, "node " + std::to_string(to) + " did not answer in time"};
}
Status StartedAnew(env::NodeId to) {
  return {Code::kOutcomeUnknown, "node " + std::to_string(to) + " restarted during the request"};
}

// What anybody may ask, whatever he takes the cluster for.
bool NeedsLayout(Rpc::Method method) {
  switch (method) {
    case Rpc::Method::kMembers:
    case Rpc::Method::kAdmin:
    case Rpc::Method::kTransfers:
    case Rpc::Method::kAccess:
    case Rpc::Method::kSpace:
      return false;
    default:
      return true;
  }
}

ring::LayoutStage StageOf(const pb::RpcHeader& header) {
  return {{header.layout_number(), header.layout_hash()}, header.in_transition()};
}

// How far beyond a life that a peer has seen there is none that another may have.
constexpr uint64_t kBeyondLives = uint64_t{1} << 32;

// A request to a known incarnation is hardly ever sent again, so a large one is not copied for
// that.
constexpr size_t kMaxKeptBytes = 64u << 10;

// Metadata in bulk. A single transaction is not worth the time, and chunks seldom gain.
bool IsWorthCompressing(Rpc::Method method, const Bytes& body) {
  using enum replication::Method;
  const bool is_listing =
      method == kPage || method == kList || method == kListChunks || method == kPlaces;
  return (is_listing && body.size() >= 512) || (method == kApply && body.size() >= (8u << 10));
}
constexpr size_t kMaxBodyBytes = 32u << 20;
bool IsClientNumber(env::NodeId sender) { return sender >> 63 != 0; }
// A client could exceed its limit of bytes in flight that way.
bool MayCompress(env::NodeId sender) { return !IsClientNumber(sender); }

Status Stopping() { return {Code::kOutcomeUnknown, "the node is stopping"}; }

}  // namespace

Rpc::Rpc(env::Env env, env::NodeId self, uint64_t life)
    : env_(env),
      self_(self),
      life_(life),
      numbers_(SipHash24({self, life}, "requests")),
      calls_ended_(env.scheduler),
      tasks_(env.scheduler) {}

Rpc::~Rpc() = default;

void Rpc::Start(Handler handler, Notices notices) {
  handler_ = std::move(handler);
  notices_ = std::move(notices);
  env_.bus->SetHandler(self_, [this](env::Message message) { Receive(std::move(message)); });
}

void Rpc::SetLayout(const ring::LayoutStage& layout) {
  std::lock_guard lock(mutex_);
  layout_ = layout;
}

Status Rpc::CheckLayout(env::NodeId from, const pb::RpcHeader& header) const {
  const ring::LayoutStage theirs = StageOf(header);
  if (theirs.id.hash == 0 || layout_.id.hash == 0 || theirs == layout_) {
    return Status::Ok();
  }
  if (theirs.version() != layout_.version()) {
    return Status::Busy("the cluster layout has changed");
  }
  return Status::InvalidArgument("node " + std::to_string(self_) + " and node " +
                                 std::to_string(from) +
                                 " were started with different members, zones, weights or "
                                 "replicas; use the same settings on every node");
}

void Rpc::Stamp(env::NodeId to, pb::RpcHeader* header) const {
  header->set_derives_tree(derives_tree_);
  for (Inspector* const inspector : inspectors_) {
    inspector->OnSend(to, header);
  }
}

bool Rpc::HasMetSame() {
  std::lock_guard lock(mutex_);
  return has_met_same_;
}

void Rpc::SayLayout(pb::RpcHeader* header) const {
  header->set_layout_number(layout_.id.number);
  header->set_layout_hash(layout_.id.hash);
  header->set_in_transition(layout_.in_transition);
}

bool Rpc::IsNewer(const pb::RpcHeader& header) const {
  return newer_ && header.layout_hash() != 0 && layout_.id.hash != 0 &&
         StageOf(header).version() > layout_.version();
}

Task<void> Rpc::Close() {
  env_.bus->SetHandler(self_, {});
  {
    std::lock_guard lock(mutex_);
    closing_ = true;
    for (const auto& [number, call] : pending_) {
      env_.scheduler->Cancel(call.timer);
      call.done.Set(Stopping());
    }
    if (calls_ == 0) {
      calls_ended_.Set(true);
    }
  }
  (void)co_await calls_ended_.Get();
  co_await tasks_.Drain();
  // Whoever left last may only just be giving this up.
  std::lock_guard lock(mutex_);
}

void Rpc::Leave() {
  if (--calls_ == 0 && closing_) {
    calls_ended_.Set(true);
  }
}

env::Scheduler::TimerId Rpc::StartTimer(env::NodeId to, env::Completion<Result<Bytes>> done,
                                        int64_t micros) {
  return env_.scheduler->PostAfter(micros, env::Priority::kForeground,
                                   [to, done] { done.Set(TimedOut(to)); });
}

Task<void> Rpc::CallSelf(Task<Result<Bytes>> task, env::Completion<Result<Bytes>> done) {
  Result<Bytes> answer = co_await task;
  done.SetNext(std::move(answer));
}

uint64_t Rpc::RequestOfCaller() {
  const uint64_t request = env::RequestScope::Current();
  return request != 0 ? request : env::RequestNumber(numbers_, ++begun_);
}

Task<Result<Bytes>> Rpc::CallHandler(Method method, Bytes body) {
  const env::RequestScope scope(RequestOfCaller());
  return handler_(self_, method, std::move(body));
}

Task<Result<Bytes>> Rpc::Call(env::NodeId to, Method method, Bytes body, int64_t timeout_micros) {
  env::Completion<Result<Bytes>> done(env_.scheduler);
  if (to == self_) {
    {
      std::lock_guard lock(mutex_);
      if (closing_) {
        co_return Status::Unavailable("the node is stopping");
      }
      timeout_micros += round_trips_.Allowance(to, method);
      ++calls_;
    }
    Task<Result<Bytes>> task = CallHandler(method, std::move(body));
    if (task.IsDone()) {
      std::lock_guard lock(mutex_);
      Leave();
      co_return task.TakeValue();
    }
    const auto timer = StartTimer(to, done, timeout_micros);
    tasks_.Start(CallSelf(std::move(task), done));
    Result<Bytes> answer = co_await done.Get();
    env_.scheduler->Cancel(timer);
    std::lock_guard lock(mutex_);
    Leave();
    co_return answer;
  }
  for (const Inspector* const inspector : inspectors_) {
    KVFS_CO_RETURN_IF_ERROR(inspector->CheckCall(to, method, body));
  }
  uint64_t number = 0;
  const bool is_ping = replication::IsPing(method, body);
  const bool is_compressed = MayCompress(self_) && IsWorthCompressing(method, body);
  if (is_compressed) {
    body = replication::Compress(body);
  }
  const int64_t began = env_.clock->MonotonicMicros();
  {
    std::lock_guard lock(mutex_);
    if (closing_) {
      co_return Status::Unavailable("the node is stopping");
    }
    timeout_micros += is_ping ? 0 : round_trips_.Allowance(to, method);
    number = ++last_number_;
    Pending& call = pending_
                        .emplace(number, Pending{to, method, std::move(body), done, 0, lives_[to],
                                                 began + timeout_micros, 0, RequestOfCaller()})
                        .first->second;
    call.timer = StartTimer(to, done, timeout_micros);
    call.is_compressed = is_compressed;
    const Status sent = Send(number, &call);
    if (!sent.ok()) {
      env_.scheduler->Cancel(call.timer);
      pending_.erase(number);
      co_return Status::Unavailable(sent.message());
    }
    ++calls_;
  }
  Result<Bytes> answer = co_await done.Get();
  std::lock_guard lock(mutex_);
  // Under whatever number it was sent last.
  std::erase_if(pending_, [&](const auto& entry) { return entry.second.done == done; });
  const int64_t took = env_.clock->MonotonicMicros() - began;
  if (answer.ok()) {
    round_trips_.NoteReply(to, took, is_ping);
  }
  if (IsPage(method) && (answer.ok() || took >= timeout_micros)) {
    round_trips_.NotePage(to, took);
  }
  Leave();
  co_return answer;
}

int64_t Rpc::RoundTripTo(env::NodeId node) {
  std::lock_guard lock(mutex_);
  return round_trips_.To(node);
}

int64_t Rpc::LongestRoundTrip() {
  std::lock_guard lock(mutex_);
  return round_trips_.Longest();
}

void Rpc::GiveUp(env::NodeId to) {
  std::lock_guard lock(mutex_);
  for (const auto& [number, call] : pending_) {
    if (call.to == to) {
      env_.scheduler->Cancel(call.timer);
      call.done.Set(TimedOut(to));
    }
  }
}

Status Rpc::Tell(env::NodeId to, Method method, Bytes body) {
  pb::RpcHeader header;
  header.set_is_notice(true);
  header.set_sender_life(life_);
  header.set_method(static_cast<uint32_t>(method));
  env::Message message;
  message.from = self_;
  message.to = to;
  message.lane = LaneOf(method);
  message.header = header.SerializeAsString();
  message.data.push_back(std::move(body));
  return env_.bus->Send(std::move(message));
}

Status Rpc::Send(uint64_t number, Pending* call) {
  Pending& pending = *call;
  pb::RpcHeader header;
  header.set_number(number);
  header.set_sender_life(life_);
  header.set_receiver_life(pending.life);
  header.set_request(pending.request);
  header.set_is_compressed(pending.is_compressed);
  header.set_method(static_cast<uint32_t>(pending.method));
  if (NeedsLayout(pending.method)) {
    SayLayout(&header);
    pending.layout = layout_.id.hash == 0 ? 0 : layout_.version();
  }
  Stamp(pending.to, &header);
  env::Message message;
  message.from = self_;
  message.to = pending.to;
  const int64_t remaining_micros = pending.deadline_micros - env_.clock->MonotonicMicros();
  message.lane = LaneOfRequest(pending.method, pending.body.size(), remaining_micros);
  // Nobody waits for it any more after that; 0 would mean no deadline.
  message.remaining_millis =
      static_cast<uint32_t>(std::clamp<int64_t>(remaining_micros / 1000, 1, UINT32_MAX));
  message.header = header.SerializeAsString();
  pending.can_resend = pending.life == 0 || pending.body.size() <= kMaxKeptBytes;
  message.data.push_back(pending.can_resend ? pending.body : std::move(pending.body));
  return env_.bus->Send(std::move(message));
}

void Rpc::Receive(env::Message message) {
  pb::RpcHeader header;
  if (message.data.size() != 1 || !header.ParseFromString(message.header)) {
    return;
  }
  for (const Inspector* const inspector : inspectors_) {
    inspector->Restrict(message.from, &header);
  }
  if (header.is_compressed()) {
    Result<Bytes> plain =
        replication::Decompress(message.data[0], MayCompress(message.from) ? kMaxBodyBytes : 0);
    if (!plain.ok()) {
      return;
    }
    message.data[0] = std::move(*plain);
  }
  if (header.is_notice()) {
    if (notices_) {
      notices_(message.from, static_cast<Method>(header.method()), std::move(message.data[0]));
    }
    return;
  }
  for (Inspector* const inspector : inspectors_) {
    if (!inspector->OnReceive(message.from, header)) {
      return;
    }
  }
  bool is_newer = false;
  {
    std::lock_guard lock(mutex_);
    is_newer = !closing_ && IsNewer(header);
    has_met_same_ = has_met_same_ || (layout_.id.hash != 0 && StageOf(header) == layout_);
    // A node with another layout may have founded another cluster of the same name.
    if (header.derives_tree() && !IsClientNumber(message.from) && layout_.id.hash != 0 &&
        header.layout_hash() == layout_.id.hash) {
      derives_tree_ = true;
    }
  }
  if (is_newer) {
    newer_(message.from);
  }
  if (header.is_reply()) {
    ReceiveReply(message.from, header, std::move(message.data[0]));
    return;
  }
  Status refused;
  uint64_t latest_life = 0;
  {
    std::lock_guard lock(mutex_);
    if (closing_) {
      return;
    }
    refused = CheckLayout(message.from, header);
    latest_life = once_.LatestLife(message.from);
    if (header.receiver_life() == life_ && header.sender_life() >= latest_life &&
        !once_.IsFirst(message.from, header.sender_life(), header.number())) {
      return;
    }
  }
  if (header.receiver_life() != life_) {
    pb::RpcHeader reply;
    reply.set_wrong_life(true);
    Reply(message.from, header, std::move(reply), {});
    return;
  }
  if (header.sender_life() < latest_life) {
    pb::RpcHeader reply;
    reply.set_outlived_by(latest_life);
    // For a caller that cannot take a later incarnation.
    reply.set_code(static_cast<uint32_t>(Code::kUnavailable));
    reply.set_message("a newer process with this node id is known");
    Reply(message.from, header, std::move(reply), {});
    return;
  }
  if (!refused.ok()) {
    pb::RpcHeader reply;
    reply.set_code(static_cast<uint32_t>(refused.code()));
    reply.set_message(refused.message());
    Reply(message.from, header, std::move(reply), {});
    return;
  }
  if (replication::IsPing(static_cast<Method>(header.method()), message.data[0])) {
    // Answered here, so that it waits behind no request of its sender.
    Reply(message.from, header, {}, {});
    return;
  }
  const env::RequestScope scope(header.request());
  tasks_.Start(Serve(message.from, std::move(header), std::move(message.data[0])));
}

void Rpc::ReceiveReply(env::NodeId from, const pb::RpcHeader& header, Bytes body) {
  if (header.receiver_life() != life_) {
    return;
  }
  std::lock_guard lock(mutex_);
  uint64_t& life = lives_[from];
  const uint64_t known = life;
  const auto found = pending_.find(header.number());
  const bool is_awaited = found != pending_.end() && found->second.to == from;
  if (inspectors_.empty() && is_awaited && header.derives_tree()) {  // this is a client
    derives_tree_ = true;
  }
  // Of an answer to what was just asked: also where it is lower.
  life = is_awaited && header.wrong_life() ? header.sender_life()
                                           : std::max(life, header.sender_life());
  if (known != 0 && life != known) {
    for (const auto& [number, call] : pending_) {
      if (call.to == from && call.life == known) {  // nobody will answer these
        env_.scheduler->Cancel(call.timer);
        call.done.Set(StartedAnew(from));
      }
    }
  }
  if (!is_awaited) {
    return;
  }
  if (header.wrong_life() && found->second.life != 0) {
    // The life it was for may have carried it out and died, and this be about a copy of it.
    env_.scheduler->Cancel(found->second.timer);
    found->second.done.SetNext(StartedAnew(from));
    return;
  }
  if (header.outlived_by() >= life_ && header.outlived_by() <= UINT64_MAX - kBeyondLives) {
    life_ = header.outlived_by() + kBeyondLives;
  }
  const bool is_outlived = header.outlived_by() != 0 && header.outlived_by() < life_;
  if (is_outlived && !found->second.can_resend) {
    env_.scheduler->Cancel(found->second.timer);
    found->second.done.SetNext(Status::Unavailable("node " + std::to_string(from) +
                                                   " refused the request; send it again"));
    return;
  }
  if (header.wrong_life() || is_outlived) {
    // Nobody has carried it out, so this is no repetition.
    const uint64_t number = ++last_number_;
    auto node = pending_.extract(found);
    node.key() = number;
    node.mapped().life = life;
    const auto again = pending_.insert(std::move(node)).position;
    (void)Send(number, &again->second).ok();  // else the time-out tells
    return;
  }
  env_.scheduler->Cancel(found->second.timer);
  const auto code = static_cast<Code>(header.code());
  if (header.code() > static_cast<uint32_t>(Code::kOutcomeUnknown)) {
    found->second.done.SetNext(
        Status::InvalidArgument("invalid reply from a peer: unknown status code"));
  } else if (code != Code::kOk) {
    found->second.done.SetNext(Status(code, header.message(), ReasonFromWire(header.reason())));
  } else if (found->second.layout != 0 && header.layout_hash() != 0 &&
             StageOf(header).version() != found->second.layout) {
    // What it did it may have done after it had gone over to other layouts, by which others count.
    found->second.done.SetNext(
        Status(Code::kOutcomeUnknown, "the cluster layout changed during the request"));
  } else {
    found->second.done.SetNext(std::move(body));
  }
}

Task<void> Rpc::Serve(env::NodeId from, pb::RpcHeader header, Bytes body) {
  Result<Bytes> answer =
      co_await handler_(from, static_cast<Method>(header.method()), std::move(body));
  pb::RpcHeader reply;
  if (!answer.ok()) {
    reply.set_code(static_cast<uint32_t>(answer.status().code()));
    reply.set_message(answer.status().message());
    reply.set_reason(static_cast<uint32_t>(answer.status().reason()));
  }
  Reply(from, header, std::move(reply), answer.ok() ? std::move(*answer) : Bytes());
}

void Rpc::Reply(env::NodeId to, const pb::RpcHeader& request, pb::RpcHeader reply, Bytes body) {
  if (IsWorthCompressing(static_cast<Method>(request.method()), body)) {
    body = replication::Compress(body);
    reply.set_is_compressed(true);
  }
  reply.set_is_reply(true);
  reply.set_number(request.number());
  reply.set_sender_life(life_);
  reply.set_receiver_life(request.sender_life());
  {
    std::lock_guard lock(mutex_);
    SayLayout(&reply);
  }
  Stamp(to, &reply);
  env::Message message;
  message.from = self_;
  message.to = to;
  message.lane = LaneOfReply(static_cast<Method>(request.method()), body.size());
  message.header = reply.SerializeAsString();
  message.data.push_back(std::move(body));
  (void)env_.bus->Send(std::move(message)).ok();  // whoever asked has a time-out
}

}  // namespace kvfs::node
