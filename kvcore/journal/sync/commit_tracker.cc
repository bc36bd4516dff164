#include "kvcore/journal/sync/commit_tracker.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"

namespace kvfs::journal {
namespace {

// Returns the operation whose outcome the entry records, or whose intent it removes.
std::optional<replication::OpId> OperationEndedBy(const replication::pb::Entry& entry) {
  const ByteView tag =
      entry.erase() ? ByteView(&replication::kIntentTag, 1) : ByteView(replication::kOutcomeCk);
  ByteView ck = entry.ck();
  if (!ck.starts_with(tag)) {
    return std::nullopt;
  }
  ck.remove_prefix(tag.size());
  replication::OpId op;
  const bool is_valid = GetBigEndian64(&ck, &op.session) && GetBigEndian64(&ck, &op.sequence);
  return is_valid ? std::optional(op) : std::nullopt;
}

bool IsVisibleToMounts(const replication::pb::Entry& entry) {
  return !entry.ck().starts_with(replication::kIntentTag) &&
         replication::CheckUserCk(entry.ck()).ok();
}

}  // namespace

void CommitTracker::AddIntents(const Bytes& pk, const std::vector<client::Intent>& intents) {
  for (const client::Intent& intent : intents) {
    auto commit = std::ranges::find(commits_, intent.op, &Commit::op);
    if (commit == commits_.end()) {
      if (commits_.size() == kMaxCommits) {
        commits_.pop_front();
      }
      commit = commits_.insert(commits_.end(), {.op = intent.op, .awaited = intent.other_pks});
      commit->awaited.insert(intent.deciding_pk);
    }
    commit->awaited.erase(pk);
    commit->prepared.insert(pk);
  }
}

std::set<Bytes> CommitTracker::OnTransaction(const replication::pb::ApplyRequest& transaction,
                                             const std::vector<client::Intent>& intents) {
  AddIntents(transaction.pk(), intents);
  std::set<Bytes> lagging;
  for (const replication::pb::Entry& entry : transaction.entries()) {
    const std::optional<replication::OpId> op = OperationEndedBy(entry);
    const auto commit = op ? std::ranges::find(commits_, *op, &Commit::op) : commits_.end();
    if (commit == commits_.end()) {
      continue;
    }
    commit->awaited.erase(transaction.pk());
    commit->prepared.erase(transaction.pk());
    // An abort or a rollback writes no item.
    if (std::ranges::any_of(transaction.entries(), IsVisibleToMounts)) {
      lagging.merge(std::exchange(commit->awaited, {}));
    }
  }
  return lagging;
}

std::set<Bytes> CommitTracker::OnTransfer(const Bytes& pk,
                                          const std::vector<client::Intent>& intents) {
  AddIntents(pk, intents);
  std::set<Bytes> lagging;
  for (Commit& commit : commits_) {
    // A transfer does not say whether the intent was applied or rolled back.
    if (std::ranges::count(intents, commit.op, &client::Intent::op) == 0 &&
        commit.prepared.erase(pk) > 0) {
      lagging.merge(std::exchange(commit.awaited, {}));
    } else if (!commit.prepared.empty() && commit.awaited.contains(pk)) {
      // The new state is from before the commit or after it, so the keys stay awaited.
      lagging.insert(commit.awaited.begin(), commit.awaited.end());
    }
  }
  lagging.erase(pk);
  return lagging;
}

}  // namespace kvfs::journal
