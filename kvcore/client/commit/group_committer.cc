#include "kvcore/client/commit/group_committer.h"

#include <algorithm>
#include <optional>
#include <set>
#include <vector>

#include "kvcore/env/completion.h"

namespace kvfs::client {
namespace {

// Well below the 1 MiB up to which a replica can adopt a transaction in flight (rule 20).
constexpr size_t kMaxGroupBytes = 256U << 10;

size_t EstimateBytes(const Txn& txn) {
  constexpr size_t kBytesPerPart = 128;
  size_t bytes = kBytesPerPart * (1 + txn.asserts.size() + txn.work_erases.size());
  for (const Write& write : txn.writes) {
    bytes += kBytesPerPart + write.ck.size() + write.value.size();
  }
  for (const auto& [key, value] : txn.work_puts) {
    bytes += kBytesPerPart + value.size();
  }
  return bytes;
}

bool ConcernsOnlySingleItems(const Txn& txn) {
  return !txn.set_strong.has_value() && !txn.is_new_pk &&
         !std::ranges::contains(txn.asserts, Assert::Kind::kPrefixEmpty, &Assert::kind);
}

// Whether nothing has happened, for a reason that may concern only some members.
bool IsRefusal(const Status& status) {
  return status.code() == Code::kConflict || status.code() == Code::kInvalidArgument ||
         status.code() == Code::kNoSpace;
}

template <typename T>
void AppendAll(const std::vector<T>& more, std::vector<T>* all) {
  all->insert(all->end(), more.begin(), more.end());
}

}  // namespace

struct GroupCommitter::Group {
  // Gets the result, or nullopt if the member must send its transaction itself.
  using Member = env::Completion<std::optional<CommitResult>>;

  Group(const Txn& first, env::Scheduler* scheduler) : start(scheduler) {
    joined.pk = first.pk;
    joined.may_use_reserve = first.may_use_reserve;
    joined.needs_majority = first.needs_majority;
  }

  // Whether running `txn` with the group equals running it after the group.
  bool Accepts(const Txn& txn) const {
    const auto is_written = [this](const auto& part) { return written.contains(part.ck); };
    const auto is_put = [this](const WorkKey& job) {
      return std::ranges::contains(joined.work_puts, job, &std::pair<WorkKey, Bytes>::first);
    };
    return txn.may_use_reserve == joined.may_use_reserve &&
           txn.needs_majority == joined.needs_majority &&
           bytes + EstimateBytes(txn) <= kMaxGroupBytes &&
           std::ranges::none_of(txn.asserts, is_written) &&
           std::ranges::none_of(txn.writes, is_written) &&
           std::ranges::none_of(txn.work_erases, is_put);
  }

  void Add(const Txn& txn, bool needs_sync, const Member& member) {
    AppendAll(txn.asserts, &joined.asserts);
    AppendAll(txn.writes, &joined.writes);
    AppendAll(txn.work_puts, &joined.work_puts);
    AppendAll(txn.work_erases, &joined.work_erases);
    for (const Write& write : txn.writes) {
      written.insert(write.ck);
    }
    bytes += EstimateBytes(txn);
    sync = sync || needs_sync;
    members.push_back(member);
  }

  Txn joined;
  bool sync = false;
  size_t bytes = 0;
  std::set<Bytes> written;
  std::vector<Member> members;
  const env::Completion<bool> start;
};

Task<CommitResult> GroupCommitter::Submit(Txn txn, bool sync, env::Deadline deadline) {
  std::optional<Group::Member> member;
  std::shared_ptr<Group> founded;
  {
    const std::lock_guard lock(mutex_);
    Key& key = keys_[txn.pk];
    if (key.in_flight > 0 && ConcernsOnlySingleItems(txn) &&
        (key.open == nullptr || key.open->Accepts(txn))) {
      if (key.open == nullptr) {
        key.open = founded = std::make_shared<Group>(txn, scheduler_);
        ++key.in_flight;
      }
      key.open->Add(txn, sync, member.emplace(scheduler_));
    } else {
      ++key.in_flight;
    }
  }
  if (!member.has_value()) {
    co_return co_await Send(std::move(txn), sync, deadline);
  }
  if (founded != nullptr) {
    co_await Lead(founded, deadline);
  }
  std::optional<CommitResult> result = co_await member->Get();
  if (!result.has_value()) {
    result = co_await sender_(std::move(txn), sync, deadline);
  }
  co_return std::move(*result);
}

Task<void> GroupCommitter::Lead(std::shared_ptr<Group> group, env::Deadline deadline) {
  const auto timer = scheduler_->PostAfter(kGatherMicros, env::Priority::kForeground,
                                           [start = group->start] { start.SetNext(true); });
  co_await group->start.Get();
  scheduler_->Cancel(timer);
  {
    const std::lock_guard lock(mutex_);
    keys_.at(group->joined.pk).open = nullptr;
  }
  std::optional<CommitResult> result =
      co_await Send(std::move(group->joined), group->sync, deadline);
  if (group->members.size() > 1 && IsRefusal(result->status)) {
    result.reset();
  }
  for (const Group::Member& member : group->members) {
    member.Set(result);
  }
}

Task<CommitResult> GroupCommitter::Send(Txn txn, bool sync, env::Deadline deadline) {
  const Bytes pk = txn.pk;
  CommitResult result = co_await sender_(std::move(txn), sync, deadline);
  const std::lock_guard lock(mutex_);
  const auto key = keys_.find(pk);
  if (--key->second.in_flight == 0) {
    keys_.erase(key);
  } else if (key->second.in_flight == 1 && key->second.open != nullptr) {
    key->second.open->start.Set(true);
  }
  co_return result;
}

}  // namespace kvfs::client
