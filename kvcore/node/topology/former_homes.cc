#include "kvcore/node/topology/former_homes.h"

#include <algorithm>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/ring/forced_layout.h"

namespace kvfs::node {
namespace {

constexpr int64_t kLookMicros = 500'000;
constexpr int64_t kCallMicros = 1'000'000;

// So that a node which starts while another is away need not ask it again. Without it, it does.
Bytes NoteKey() { return replication::NodeLocalKey("former-homes"); }

// Those that a forced layout leaves out are refused, so their branches never arrive.
bool IsForced(uint64_t number) { return number % ring::kLayoutsPerGeneration == 0; }

}  // namespace

FormerHomes::FormerHomes(const FormerHomesOptions& options, Parts parts)
    : options_(options), parts_(std::move(parts)) {
  if (const auto note = parts_.store->Get(NoteKey());
      note.ok() && note->size() == sizeof(uint64_t)) {
    all_since_ = DecodeFixed64(note->data());
  }
}

std::vector<env::NodeId> FormerHomes::Unheard(const ring::RingView& layouts) const {
  const uint64_t number = layouts.current().id().number;
  std::vector<env::NodeId> unheard;
  const bool has_heard_all = all_since_ >= number;
  if (!has_heard_all && outsiders_given_up_ < number && !IsForced(number)) {
    unheard = parts_.others();
  }
  const int64_t now = parts_.clock->MonotonicMicros();
  std::lock_guard lock(mutex_);
  for (const auto& [node, micros] : contact_micros_) {
    if (now - micros < options_.outsiders_micros && std::ranges::count(unheard, node) == 0) {
      unheard.push_back(node);
    }
  }
  std::erase_if(unheard,
                [&](env::NodeId node) { return layouts.current().FindMember(node) != nullptr; });
  for (const ring::Member& member : layouts.current().members()) {
    if (!has_heard_all) {
      unheard.push_back(member.node);
    }
  }
  // No person has given these up, so their branches may still come.
  for (const ring::Member& absentee : layouts.current().spec().absentees) {
    if (!has_heard_all && std::ranges::count(unheard, absentee.node) == 0) {
      unheard.push_back(absentee.node);
    }
  }
  std::erase_if(unheard, [&](env::NodeId node) {
    return lost_.contains(node) || (since_.contains(node) && since_.at(node) >= number);
  });
  return unheard;
}

bool FormerHomes::MayHoldBranch(uint32_t partition) const {
  const auto layouts = parts_.placement->view();
  return std::ranges::any_of(Unheard(*layouts), [&](env::NodeId node) {
    return !layouts->current().Keeps(node, partition);
  });
}

void FormerHomes::NoteContact(env::NodeId node) {
  const auto layouts = parts_.placement->view();
  // No node was removed before the second layout.
  if (layouts->current().id().number > 1 && layouts->current().FindMember(node) == nullptr) {
    std::lock_guard lock(mutex_);
    contact_micros_[node] = parts_.clock->MonotonicMicros();
  }
}

bool FormerHomes::HasContactedMembers() const {
  const auto layouts = parts_.placement->view();
  const uint64_t number = layouts->current().id().number;
  std::lock_guard lock(mutex_);
  return all_since_ >= number || outsiders_given_up_ >= number ||
         std::ranges::all_of(layouts->current().members(), [&](const ring::Member& member) {
           return answered_in_.contains(member.node) && answered_in_.at(member.node) >= number;
         });
}

Task<void> FormerHomes::Ask(env::NodeId node, uint64_t layout) {
  const auto answer =
      co_await parts_.peers->Call(node, replication::Method::kTransfers, Bytes(), kCallMicros);
  replication::pb::TransfersReply reply;
  if (answer.ok() && reply.ParseFromString(*answer)) {
    NoteContact(node);
    std::lock_guard lock(mutex_);
    since_[node] = reply.branchless_layout();
    answered_in_[node] = layout;
    if (reply.branchless_layout() >= layout) {
      contact_micros_.erase(node);  // it has nothing left to bring, in later layouts either
    }
  }
}

void FormerHomes::Start() {
  // A forced layout may be replaced between two looks, or before the first.
  number_ = parts_.placement->view()->current().id().number;
  changed_micros_ = parts_.clock->MonotonicMicros();
  if (IsForced(number_)) {
    known_ = parts_.others();
  }
  job_.Start();
}

env::BackgroundJob::Spec FormerHomes::JobSpec() {
  return {.kind = {"former-replicas", "ask former replicas for their writes"},
          .pass = [this] { return Look(); },
          .pause_micros = kLookMicros,
          .idle_micros =
              [this] {
                return outsiders_given_up_ < number_ ? options_.outsiders_micros : env::kUntilWoken;
              }};
}

Task<env::PassResult> FormerHomes::Look() {
  const auto layouts = parts_.placement->view();
  const int64_t now = parts_.clock->MonotonicMicros();
  if (number_ != layouts->current().id().number) {
    const uint64_t before = std::exchange(number_, layouts->current().id().number);
    if (number_ / ring::kLayoutsPerGeneration != before / ring::kLayoutsPerGeneration) {
      known_ = parts_.others();
    }
    changed_micros_ = now;
  }
  {
    std::lock_guard lock(mutex_);
    lost_.insert(known_.begin(), known_.end());
    known_.clear();
    std::erase_if(lost_, [&](env::NodeId node) {
      return layouts->current().FindMember(node) != nullptr ||
             layouts->newest().FindMember(node) != nullptr;
    });
  }
  if (now - changed_micros_ >= options_.outsiders_micros) {
    outsiders_given_up_ = number_;
  }
  std::vector<Task<void>> asked;
  for (const env::NodeId node : Unheard(*layouts)) {
    asked.push_back(Ask(node, number_));
  }
  for (Task<void>& one : asked) {
    co_await one;
  }
  if (all_since_ < number_ && Unheard(*layouts).empty()) {
    all_since_ = number_;
    std::vector<replication::StoreWrite> note(1);
    note[0].key = NoteKey();
    PutFixed64(&note[0].value, all_since_);
    (void)parts_.store->Apply(std::move(note), {}).ok();
  }
  co_return env::PassEnd::kUnreported;
}

}  // namespace kvfs::node
