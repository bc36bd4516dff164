#include "kvcore/node/topology/layout_keeper.h"

#include <utility>

#include "kvcore/journal/state/shared.h"
#include "kvcore/ring/forced_layout.h"

namespace kvfs::node {
namespace {

using Kind = ring::AgreementMessage::Kind;
using replication::Method;

constexpr int64_t kAskMicros = 2'000'000;
constexpr env::JobKind kLayoutJob{"layout", "save the cluster's layout"};

Status Closing() { return Status::Unavailable("the node is stopping"); }

}  // namespace

LayoutKeeper::LayoutKeeper(const ring::LayoutAgreement::Options& options, env::NodeId self,
                           const KeptLayouts& kept, Parts parts)
    : self_(self),
      parts_(std::move(parts)),
      tick_micros_(options.round_micros / 2),
      mutex_(parts_.scheduler),
      agreement_(self, kept.agreement, options),
      durable_(kept.agreement),
      tasks_(parts_.scheduler) {
  agreement_.SetComplete(kept.view.next() == nullptr);
  parts_.rpc->SetLayout(kept.view.stage());
}

Task<void> LayoutKeeper::Close() {
  job_.Interrupt();
  {
    auto guard = co_await mutex_.Lock();
    EndProposal(Closing());
  }
  co_await job_.Stop();
  co_await tasks_.Drain();
}

env::BackgroundJob::Spec LayoutKeeper::JobSpec() {
  return {.kind = kLayoutJob, .pass = [this] { return Tick(); }, .pause_micros = tick_micros_};
}

Task<env::PassResult> LayoutKeeper::Tick() {
  auto guard = co_await mutex_.Lock();
  Output out = agreement_.Tick(parts_.clock->MonotonicMicros());
  (void)(co_await CarryOut(std::move(out))).ok();  // the next round is another attempt
  co_return env::PassEnd::kUnreported;
}

// Before the requests of this node say so: what it counts by the new layouts may then have been
// sent by the old, of which more have to agree; never the reverse.
void LayoutKeeper::GoOver(ring::RingView view) {
  const ring::LayoutStage stage = view.stage();
  if (parts_.placement->Replace(std::move(view))) {
    agreement_.SetComplete(!stage.in_transition);
    parts_.rpc->SetLayout(stage);
    env::Wake(parts_.jobs);
    if (parts_.changed) {
      parts_.changed(stage);
    }
  }
}

void LayoutKeeper::EndProposal(Status outcome) {
  if (proposal_.has_value()) {
    proposal_->Set(std::move(outcome));
    proposal_.reset();
  }
}

// Else a message that comes again would be answered as if it had been saved, and a layout that is
// told again be taken for known.
Status LayoutKeeper::AfterSaving(Status saved) {
  env::Job(parts_.jobs, kLayoutJob).Report(saved, tick_micros_);
  if (saved.ok()) {
    durable_ = agreement_.state();
  } else {
    agreement_.Restart(durable_);
    agreement_.SetComplete(parts_.placement->view()->next() == nullptr);
    EndProposal(saved);
  }
  return saved;
}

Task<Status> LayoutKeeper::CarryOut(Output out) {
  if (proposal_.has_value()) {
    env::Wake(parts_.jobs);
  }
  if (out.decided != nullptr) {
    // What comes next is decided only after the one before was complete, so this node's is, though
    // it has not heard of that.
    const auto previous = parts_.placement->view()->shared_newest();
    Status saved = co_await SaveLayouts(std::move(*out.persist), previous, parts_.store);
    KVFS_CO_RETURN_IF_ERROR(AfterSaving(saved));
    ring::RingView view(previous);
    view.Begin(out.decided);
    GoOver(std::move(view));
  } else if (out.persist.has_value()) {
    Status saved = co_await SaveAgreement(std::move(*out.persist), parts_.store);
    KVFS_CO_RETURN_IF_ERROR(AfterSaving(saved));
  }
  for (const Output::Envelope& envelope : out.messages) {
    (void)parts_.rpc->Tell(envelope.to, Method::kLayout, ring::Encode(envelope.message)).ok();
  }
  if (out.proposal.has_value()) {
    EndProposal(*out.proposal);
  }
  co_return Status::Ok();
}

Status LayoutKeeper::CheckRights(const ring::Layout& next) const {
  if (!parts_.is_read_only) {
    return Status::Ok();
  }
  if (parts_.is_read_only(self_)) {
    return journal::ReadOnlyMemberError();
  }
  for (const ring::Member& member : next.members()) {
    if (parts_.is_read_only(member.node)) {
      return Status::InvalidArgument("node " + std::to_string(member.node) +
                                     " was invited with --read-only, so it cannot vote");
    }
  }
  return Status::Ok();
}

Task<Status> LayoutKeeper::Propose(std::shared_ptr<const ring::Layout> next) {
  KVFS_CO_RETURN_IF_ERROR(CheckRights(*next));
  const env::Completion<Status> done(parts_.scheduler);
  {
    auto guard = co_await mutex_.Lock();
    if (job_.is_stopping()) {
      co_return Closing();
    }
    KVFS_CO_ASSIGN_OR_RETURN(Output out,
                             agreement_.Propose(std::move(next), parts_.clock->MonotonicMicros()));
    proposal_.emplace(done);
    Status carried = co_await CarryOut(std::move(out));
    KVFS_CO_RETURN_IF_ERROR(carried);
  }
  co_return co_await done.Get();
}

Task<Status> LayoutKeeper::Impose(std::shared_ptr<const ring::Layout> next) {
  KVFS_CO_RETURN_IF_ERROR(CheckRights(*next));
  auto guard = co_await mutex_.Lock();
  if (job_.is_stopping() || next->id().number <= agreement_.decided().id().number) {
    co_return Status::Conflict("the layout has changed meanwhile; run the command again");
  }
  co_return co_await Adopt(self_, ring::RingView(std::move(next)));
}

Task<Status> LayoutKeeper::Adopt(env::NodeId from, ring::RingView view) {
  const bool is_forced =
      ring::GenerationOf(view.newest()) > ring::GenerationOf(agreement_.decided());
  if (is_forced && parts_.before_force) {
    const Status prepared = co_await parts_.before_force(view);
    KVFS_CO_RETURN_IF_ERROR(prepared);
  }
  std::shared_ptr<const ring::Layout> previous;
  if (view.next() != nullptr) {
    previous = std::make_shared<const ring::Layout>(view.current());
  }
  ring::AgreementMessage decided;
  decided.kind = Kind::kDecided;
  decided.number = view.newest().id().number;
  decided.layout = view.shared_newest();
  Output out = agreement_.Step(from, decided);
  if (!out.persist.has_value()) {
    co_return Status::InvalidArgument("the layout does not follow the current one");
  }
  Status saved = co_await SaveLayouts(std::move(*out.persist), std::move(previous), parts_.store);
  KVFS_CO_RETURN_IF_ERROR(AfterSaving(saved));
  GoOver(std::move(view));
  if (is_forced && parts_.after_force) {
    parts_.after_force();
  }
  if (out.proposal.has_value()) {
    EndProposal(*out.proposal);
  }
  co_return Status::Ok();
}

void LayoutKeeper::Take(env::NodeId from, Bytes body) {
  if (!job_.is_stopping()) {
    tasks_.Start(TakeNow(from, std::move(body)));
  }
}

Task<void> LayoutKeeper::TakeNow(env::NodeId from, Bytes body) {
  const auto message = ring::DecodeAgreementMessage(body);
  if (!message.ok()) {
    co_return;
  }
  auto guard = co_await mutex_.Lock();
  const uint64_t newest = agreement_.decided().id().number;
  if (message->kind == Kind::kDecided && message->layout->id().number > newest + 1) {
    Seen(from);  // which one was before it, and whether that still counts, is to be asked
    co_return;
  }
  Output out = agreement_.Step(from, *message);
  (void)(co_await CarryOut(std::move(out))).ok();  // what is not durable is not answered
}

void LayoutKeeper::Seen(env::NodeId from) {
  const bool may_learn = may_learn_ || parts_.rpc->HasMetSame();
  if (!job_.is_stopping() && may_learn && !following_.exchange(true)) {
    tasks_.Start(Follow(from));
  }
}

Task<void> LayoutKeeper::Follow(env::NodeId from) {
  const uint64_t before = parts_.placement->Version();
  (void)(co_await LearnFrom(from)).ok();
  // It may have been a client that knows more; then some other node does too.
  const std::vector<env::NodeId> others = parts_.placement->view()->Keepers();
  for (const env::NodeId other : others) {
    if (job_.is_stopping() || parts_.placement->Version() != before) {
      break;
    }
    if (other != self_) {
      (void)(co_await LearnFrom(other)).ok();
    }
  }
  following_ = false;
}

Task<Status> LayoutKeeper::LearnFrom(env::NodeId node) {
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes answer,
                           co_await parts_.rpc->Call(node, Method::kMembers, {}, kAskMicros));
  KVFS_CO_ASSIGN_OR_RETURN(client::ToldLayouts told, client::ParseMembers(answer));
  auto guard = co_await mutex_.Lock();
  const auto own = parts_.placement->view();
  const ring::Layout& newest = told.view.newest();
  if (job_.is_stopping() || told.view.stage().version() <= own->stage().version()) {
    co_return Status::Ok();
  }
  if (newest.partition_count() != own->newest().partition_count()) {
    co_return Status::InvalidArgument("the layout belongs to another cluster");
  }
  if (newest.id().number == own->newest().id().number) {
    guard.Release();
    Status completed = co_await Complete(newest.id());
    co_return completed;
  }
  // Following would erase what only this node may hold.
  const bool is_member =
      own->current().FindMember(self_) != nullptr || own->newest().FindMember(self_) != nullptr;
  if (ring::GenerationOf(newest) > ring::GenerationOf(own->newest()) && is_member &&
      newest.FindMember(self_) == nullptr && !(parts_.is_listed && parts_.is_listed())) {
    is_expelled_ = true;
    co_return Status::InvalidArgument("this node was declared lost");
  }
  co_return co_await Adopt(node, std::move(told.view));
}

Task<Status> LayoutKeeper::Complete(ring::LayoutId layout) {
  auto guard = co_await mutex_.Lock();
  const auto own = parts_.placement->view();
  if (own->next() == nullptr || own->next()->id() != layout) {
    co_return Status::Ok();
  }
  Status forgotten = co_await ForgetPrevious(parts_.store);
  KVFS_CO_RETURN_IF_ERROR(forgotten);
  GoOver(ring::RingView(own->shared_newest()));
  co_return Status::Ok();
}

}  // namespace kvfs::node
