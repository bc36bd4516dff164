#include "kvcore/node/former_homes.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/replication/keys.h"

namespace kvfs::node {
namespace {

constexpr int64_t kLookMicros = 500'000;
constexpr int64_t kCallMicros = 1'000'000;

// So that a node which starts while another is away need not ask it again. Without it, it does.
Bytes NoteKey() { return replication::NodeLocalKey("former-homes"); }

}  // namespace

FormerHomes::FormerHomes(const client::RingPlacement* placement, replication::Peers* peers,
                         replication::LocalStore* store, env::Scheduler* scheduler)
    : placement_(placement),
      peers_(peers),
      store_(store),
      scheduler_(scheduler),
      tasks_(scheduler) {
  if (const auto note = store->Get(NoteKey()); note.ok() && note->size() == sizeof(uint64_t)) {
    all_since_ = DecodeFixed64(note->data());
  }
}

Task<void> FormerHomes::Close() {
  closing_ = true;
  co_await tasks_.Drain();
}

std::vector<env::NodeId> FormerHomes::Unheard(const ring::RingView& layouts) const {
  const uint64_t number = layouts.current().id().number;
  std::vector<env::NodeId> unheard;
  if (all_since_ < number) {
    std::lock_guard lock(mutex_);
    for (const ring::Member& member : layouts.current().members()) {
      const auto said = since_.find(member.node);
      if (said == since_.end() || said->second < number) {
        unheard.push_back(member.node);
      }
    }
  }
  return unheard;
}

bool FormerHomes::MayHoldBranch(uint32_t partition) const {
  const auto layouts = placement_->view();
  return std::ranges::any_of(Unheard(*layouts), [&](env::NodeId member) {
    return !layouts->current().Keeps(member, partition);
  });
}

Task<void> FormerHomes::Ask(env::NodeId member) {
  const auto answer =
      co_await peers_->Call(member, replication::Method::kTransfers, Bytes(), kCallMicros);
  replication::pb::TransfersReply reply;
  if (answer.ok() && reply.ParseFromString(*answer)) {
    std::lock_guard lock(mutex_);
    since_[member] = reply.branchless_layout();
  }
}

Task<void> FormerHomes::Run() {
  while (true) {
    const bool goes_on = co_await env::SleepUnless(scheduler_, kLookMicros, &closing_);
    if (!goes_on) {
      co_return;
    }
    const auto layouts = placement_->view();
    std::vector<Task<void>> asked;
    for (const env::NodeId member : Unheard(*layouts)) {
      asked.push_back(Ask(member));
    }
    for (Task<void>& one : asked) {
      co_await one;
    }
    if (!asked.empty() && Unheard(*layouts).empty()) {
      all_since_ = layouts->current().id().number;
      std::vector<replication::StoreWrite> note(1);
      note[0].key = NoteKey();
      PutFixed64(&note[0].value, all_since_);
      (void)store_->Apply(std::move(note), {}).ok();
    }
  }
}

}  // namespace kvfs::node
